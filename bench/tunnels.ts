/**
 * Measures the memory of an idle WebSocket. It opens tunnels with distinct routing keys through real peers, in two equal
 * steps. The first step also pays for compiled code and for the growth of V8's young generation, so the second step
 * shows what each further tunnel costs.
 *
 *     node bench/tunnels.ts [--tunnels 9000] [--peers 1]
 *
 * With two peers, half of the tunnels are relayed, and the figures are the sums of both processes. This program and the
 * first peer each need two file descriptors for a tunnel.
 */
import { once } from 'node:events';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { WebSocket, WebSocketServer } from 'ws';
import { httpPeer, type PeerFile, startPeers } from './peers.ts';
import { ports } from './ports.ts';
import type { Started } from './processes.ts';

interface Memory {
  /** The JavaScript heap and its buffers after a full garbage collection. */
  readonly heapBytes: number;
  readonly residentBytes: number;
}

const concurrentHandshakes = 50;
/** The size of a browser's request matters, because a tunnel that retains any part of the text retains all of it. */
const browserHeaders = {
  'User-Agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
  'Accept-Language': 'en-US,en;q=0.5',
  Origin: 'http://bench.invalid',
  Cookie: `preferences=${'x'.repeat(400)}`,
};

const { values } = parseArgs({
  options: {
    tunnels: { type: 'string', default: '9000' },
    peers: { type: 'string', default: '1' },
  },
});
const tunnelsPerStep = Math.floor(Number(values.tunnels) / 2);
if (!(tunnelsPerStep > 0) || !['1', '2'].includes(values.peers))
  throw new Error('--tunnels must be at least 2, and --peers must be 1 or 2');

function peerFile(index: 0 | 1): PeerFile {
  const file = httpPeer(`peer-${index}`, index, index);
  const { http, sip } = file.settings as Record<'http' | 'sip', object>;
  const probe = join(import.meta.dirname, 'soak', 'memory-probe.ts');
  const max = 2 * tunnelsPerStep;
  return {
    ...file,
    settings: {
      ...file.settings,
      // A forced garbage collection must not count as overload.
      sip: { ...sip, overload: { eventLoopDelayMs: 0 } },
      http: { ...http, connections: { max } },
    },
    environment: {
      NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --expose-gc --import=${probe}`,
    },
  };
}

async function startEchoServer(port: number): Promise<void> {
  const server = new WebSocketServer({ host: '127.0.0.1', port });
  server.on('connection', (socket) => socket.on('message', (message) => socket.send(message)));
  await once(server, 'listening');
}

async function echo(client: WebSocket): Promise<void> {
  client.send('hello');
  await once(client, 'message', { signal: AbortSignal.timeout(30_000) });
}

async function openUntil(clients: WebSocket[], count: number): Promise<void> {
  const openNext = async (): Promise<void> => {
    while (clients.length < count) {
      const url = `ws://127.0.0.1:${ports.subjectHttp}/call?user=user${clients.length}`;
      // Many source addresses keep the clients below `http.connections.perSourceMax`.
      const localAddress = `127.0.${clients.length % 250}.1`;
      const client = new WebSocket(url, { headers: browserHeaders, localAddress });
      clients.push(client);
      await once(client, 'open');
      await echo(client);
    }
  };
  await Promise.all(Array.from({ length: concurrentHandshakes }, openNext));
}

async function memoryOf(peers: readonly Started[]): Promise<Memory> {
  const sum = { heapBytes: 0, residentBytes: 0 };
  for (const peer of peers) {
    process.kill(peer.pid, 'SIGURG');
    const [, heapBytes, residentBytes] = (await peer.line('memory ')).split(' ');
    sum.heapBytes += Number(heapBytes);
    sum.residentBytes += Number(residentBytes);
  }
  return sum;
}

function report(label: string, from: Memory, to: Memory, tunnels: number): void {
  const each = (kind: keyof Memory): string =>
    `${((to[kind] - from[kind]) / tunnels / 1_024).toFixed(1)} KiB`;
  console.log(`${label} ${tunnels}: heap ${each('heapBytes')}, RSS ${each('residentBytes')} each`);
}

await Promise.all(ports.origins.map(startEchoServer));
const peers = await startPeers(values.peers === '1' ? [peerFile(0)] : [peerFile(0), peerFile(1)]);
const clients: WebSocket[] = [];
const empty = await memoryOf(peers);
await openUntil(clients, tunnelsPerStep);
const half = await memoryOf(peers);
await openUntil(clients, 2 * tunnelsPerStep);
const full = await memoryOf(peers);
// A tunnel that had closed would make the others look cheaper.
for (const client of clients) await echo(client);
report('first', empty, half, tunnelsPerStep);
report('second', half, full, tunnelsPerStep);
report('all', empty, full, clients.length);
console.log(`RSS in total: ${Math.round(full.residentBytes / 2 ** 20)} MiB`);
// The exit also ends the peers.
process.exit(0);
