/*
 * Measures the time that a peer takes to become ready, and its idle memory: node bench/idle.ts [MAIN]
 *
 * MAIN is the program's entry point, by default the `dist/main.js` of `npm run build`. Each peer has SIP and HTTP
 * listeners and two healthy remote servers. The peers inherit NODE_COMPILE_CACHE, which costs memory, so unset it to
 * measure an installed package. The benchmark takes about three minutes and needs Linux.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { PeerAddresses } from '../src/host/peer/peer.ts';
import { cpuSeconds } from './cpu.ts';
import { startProgram, type Started } from './processes.ts';
import { median } from './rounds.ts';

const main = process.argv[2] ?? join(import.meta.dirname, '../dist/main.js');
const timedStarts = 5;
/** V8 usually releases the young generation of the start within 30 s, but sometimes takes more than a minute. */
const settleMs = 120_000;
const listen = { address: '127.0.0.1', port: 0 };
const folder = mkdtempSync(join(tmpdir(), 'sailring-bench-'));
process.on('exit', () => rmSync(folder, { recursive: true }));
const servers = await Promise.all(['server-1', 'server-2'].map(startServer));

/** Starts a server that passes health checks, and returns its entry for `instances.list`. */
async function startServer(name: string): Promise<object> {
  const sip = createSocket('udp4', (request, { port, address }) =>
    sip.send(request.toString().replace(/^.*/u, 'SIP/2.0 200 OK'), port, address),
  );
  const http = createServer((_, response) => response.end());
  await once(sip.bind(listen).unref(), 'listening');
  await once(http.listen(0, listen.address).unref(), 'listening');
  return {
    name,
    sip: `${listen.address}:${sip.address().port}`,
    http: `${listen.address}:${(http.address() as AddressInfo).port}`,
  };
}

async function startPeer(name: string, seeds: string[] = []): Promise<Started & PeerAddresses> {
  const file = join(folder, `${name}.yaml`);
  const listeners = ['udp', 'tcp'].map((transport) => ({ transport, ...listen }));
  const config = {
    name,
    gossip: { listen, seeds, insecure: true },
    link: { listen },
    admin: { listen },
    stamps: { keys: [{ id: 'a', secret: 'the-secret-of-the-idle-benchmark' }] },
    sip: { listeners, internal: listen },
    http: { listeners: [listen] },
    instances: { list: servers },
  };
  writeFileSync(file, JSON.stringify(config));
  const peer = startProgram(process.execPath, [main, 'start', '-c', file, '--json'], undefined);
  return { ...peer, ...(JSON.parse(await peer.line('{')) as PeerAddresses) };
}

/** The memory that is not anonymous is mostly Node's executable, which all Node processes of a machine share. */
function reportMemory(what: string, { pid }: Started): void {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  const mebibytes = (field: string): string =>
    (Number(new RegExp(`${field}:\\s*(\\d+)`, 'u').exec(status)?.[1]) / 1_024).toFixed(1);
  console.log(`${what}: ${mebibytes('VmRSS')} MiB resident, ${mebibytes('RssAnon')} MiB anonymous`);
}

const readyMs: number[] = [];
const cpuMs: number[] = [];
for (let run = 0; run < timedStarts; run++) {
  const startMs = performance.now();
  const peer = await startPeer('timed');
  readyMs.push(performance.now() - startMs);
  cpuMs.push(cpuSeconds([peer.pid]) * 1_000);
  await peer.stop();
}
console.log(`until ready: ${median(readyMs).toFixed(0)} ms, ${median(cpuMs).toFixed(0)} CPU ms`);

const alone = await startPeer('alone');
reportMemory('just started', alone);
const scraped = await startPeer('scraped');
const metrics = await fetch(`http://${scraped.admin}/metrics`);
if (!metrics.ok) throw new Error(`/metrics returned status ${metrics.status}`);
await metrics.arrayBuffer();
const first = await startPeer('peer-1');
const second = await startPeer('peer-2', [first.gossip]);
await pause(settleMs);
reportMemory('idle', alone);
reportMemory('idle after a scrape of /metrics', scraped);
reportMemory('idle with a second peer', first);
await Promise.all([alone, scraped, first, second].map((peer) => peer.stop()));
