/**
 * Runs three peers under call and connection churn, and reports whether their memory stays flat.
 * Usage: npm run soak -- [SECONDS]. See internals/measuring.md.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuSeconds } from '../cpu.ts';
import { peer, portsOf, startPeers, type PeerFile } from '../peers.ts';
import { judge, probeEnvironment, sample, type Sample } from './memory.ts';
import { call, type Ending, type Transport } from './sip-caller.ts';
import { SipServer } from './sip-server.ts';
import { browse, WebServer } from './web.ts';

const seconds = Number(process.argv[2] ?? 600);
if (!(seconds >= 15)) {
  console.error('Usage: npm run soak -- [SECONDS]\n  SECONDS  at least 15; the default is 600');
  process.exit(2);
}
/** A shorter run only shows that the program works, because the tables need three minutes to fill. */
const conclusiveSecondsMin = 600;
/** Each cycle begins with an overload and ends with a sample, so that all samples see the same phase. */
const cycleMs = Math.min(60_000, (1_000 * seconds) / 3);
const overloadMs = cycleMs / 15;
const perSecond = { calm: 10, overloaded: 20 };

const firstPort = 26_000;
const transports: readonly Transport[] = ['UDP', 'TCP', 'WS'];
const endings: readonly Ending[] = [
  'completed',
  'completed',
  'cancelled',
  'abandoned-ringing',
  'abandoned-answered',
];

const nodes = [0, 1, 2].map((index) => {
  const { outside, internal } = portsOf(firstPort, index);
  const ports = { UDP: outside, TCP: outside, WS: outside + 1, HTTP: outside + 2 };
  const [sipPort, httpPort] = [outside + 3, outside + 4];
  const file: PeerFile = peer(`peer-${index + 1}`, index, firstPort, {
    sip: {
      publicAddress: `127.0.0.1:${portsOf(firstPort, 0).outside}`,
      listeners: transports.map((name) => ({ transport: name.toLowerCase(), port: ports[name] })),
      internal: { port: internal },
    },
    http: { listeners: [{ port: ports.HTTP }] },
    rules: { file: join(import.meta.dirname, '..', 'peers', 'user-rules.xml') },
    application: {
      kind: 'upstream',
      sip: { host: '127.0.0.1', port: sipPort },
      http: { host: '127.0.0.1', port: httpPort },
    },
  });
  const samples: Sample[] = [];
  return { file, ports, samples, sip: new SipServer(sipPort), web: new WebServer(httpPort) };
});

const outcomes = new Map<string, number>();
function record(protocol: string, outcome: Promise<string>): void {
  void outcome.catch(String).then((text) => {
    const name = `${protocol} ${text}`;
    outcomes.set(name, (outcomes.get(name) ?? 0) + 1);
  });
}

const anyOf = <Item>(items: readonly Item[]): Item =>
  items[Math.floor(Math.random() * items.length)]!;

async function offer(durationMs: number, isOverloaded: boolean): Promise<void> {
  for (const { sip, web } of nodes) {
    sip.serviceMs = isOverloaded ? 200 : 0;
    web.delayMs = isOverloaded ? 1_500 : 0;
  }
  const endMs = performance.now() + durationMs;
  while (performance.now() < endMs) {
    const { ports } = anyOf(nodes);
    const transport = anyOf(transports);
    record(transport, call(transport, ports[transport], anyOf(endings)));
    record('HTTP', browse(ports.HTTP, Math.random() < 0.2));
    await delay(1_000 / (isOverloaded ? perSecond.overloaded : perSecond.calm));
  }
}

const peers = await startPeers(
  nodes.map(({ file }) => ({ ...file, environment: probeEnvironment })),
);
const [startMs, startCpuSeconds] = [performance.now(), cpuSeconds([process.pid])];
const elapsedSeconds = (): number => (performance.now() - startMs) / 1_000;
console.log('seconds, then for each peer: heap after collection (MiB) / RSS (MiB) / descriptors');
for (let cycle = Math.round((1_000 * seconds) / cycleMs); cycle > 0; cycle--) {
  await offer(overloadMs, true);
  await offer(cycleMs - overloadMs, false);
  const cells = [elapsedSeconds().toFixed(0).padStart(5)];
  for (const [index, { samples }] of nodes.entries()) {
    const taken = await sample(peers[index]!);
    samples.push(taken);
    cells.push(`${taken.heapMiB.toFixed(1)} / ${taken.rssMiB.toFixed(0)} / ${taken.descriptors}`);
  }
  console.log(cells.join('    '));
}

const cpuPercent = (100 * (cpuSeconds([process.pid]) - startCpuSeconds)) / elapsedSeconds();
console.log(`The peers and the load used ${cpuPercent.toFixed(1)} % of one core.`);
for (const name of [...outcomes.keys()].sort()) console.log(`${name}: ${outcomes.get(name) ?? 0}`);
const verdicts = nodes.map(({ file, samples }) => ({ name: file.name, ...judge(samples) }));
for (const { name, text } of verdicts) console.log(`${name}: ${text}`);
for (const started of peers) await started.stop();

// Memory also stays flat in a cluster that serves nothing.
const unserved = [...transports, 'HTTP'].filter((name) => !outcomes.has(`${name} completed`));
const isFlat = verdicts.every((verdict) => verdict.isFlat);
const isConclusive = seconds >= conclusiveSecondsMin;
if (unserved.length > 0)
  console.log(`No result: nothing was completed over ${unserved.join(', ')}.`);
else if (!isConclusive) console.log(`No result: run for at least ${conclusiveSecondsMin} s.`);
else console.log(isFlat ? 'Memory is flat.' : 'Memory grows.');
process.exit(unserved.length > 0 || (isConclusive && !isFlat) ? 1 : 0);
