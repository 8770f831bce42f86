/**
 * Measures the heap of an open call at three peers with a rule: node bench/open-calls.ts remote|module
 *
 * The peers proxy the calls to remote servers, or a module bridges them. The calls are placed in two equal steps, because
 * the first step also fills caches. The benchmark takes about two minutes.
 */
import { createSocket } from 'node:dgram';
import { on, once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { inDialog, invite } from './instructions/messages.ts';
import { responseTimeoutMs } from './interfaces/load.ts';
import { Site } from './interfaces/site.ts';
import { settleMs, startPeers } from './peers.ts';
import { sample } from './soak/memory.ts';
import { ingressPorts, interfacesPeers, sitePeers } from './three-peers.ts';

const callsPerStep = 4_000;
const layout = process.argv[2];
if (layout !== 'remote' && layout !== 'module')
  throw new Error('Usage: node bench/open-calls.ts remote|module');

const site = new Site();
site.startCallees();
const files =
  layout === 'remote' ? sitePeers('remote', site.ports) : interfacesPeers(3, site.ports, 'memory');
const NODE_OPTIONS = `--expose-gc --import=${join(import.meta.dirname, 'soak', 'memory-probe.ts')}`;
const peers = await startPeers(
  files.map((file) => ({ ...file, environment: { ...file.environment, NODE_OPTIONS } })),
);
const phone = createSocket('udp4');
await once(phone.bind(0, '127.0.0.1'), 'listening');
const ingress = ingressPorts(site.ports);

async function placeCall(number: number): Promise<void> {
  const id = number.toString(16).padStart(8, '0');
  const proxyPort = ingress[number % ingress.length]!;
  const callerPort = phone.address().port;
  const dialog = {
    callId: `${id}@127.0.0.1`,
    fromTag: id,
    callerPort,
    proxyPort,
    callee: 'bridge',
  };
  phone.send(invite(dialog), proxyPort, '127.0.0.1');
  const signal = AbortSignal.timeout(responseTimeoutMs);
  for await (const [bytes] of on(phone, 'message', { signal })) {
    const response = String(bytes);
    if (!response.startsWith('SIP/2.0 200 ') || !response.includes(dialog.callId)) continue;
    phone.send(inDialog(dialog, 'ACK', response), proxyPort, '127.0.0.1');
    return;
  }
}

/** Returns the heap of all peers together, once they have freed the transactions of the step's calls. */
async function heapBytesAfter(step: number): Promise<number> {
  for (let call = 0; call < callsPerStep; call++) await placeCall(step * callsPerStep + call);
  await delay(settleMs + 5_000);
  const samples = await Promise.all(peers.map(sample));
  return samples.reduce(
    (sum, { heapMiB, buffersMiB }) => sum + (heapMiB + buffersMiB) * 2 ** 20,
    0,
  );
}

const firstBytes = await heapBytesAfter(0);
const bytesPerCall = ((await heapBytesAfter(1)) - firstBytes) / callsPerStep;
console.log(`${Math.round(bytesPerCall)} bytes for each call, at all three peers together`);
// The exit also ends the peers.
process.exit(0);
