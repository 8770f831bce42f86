/**
 * Runs three peers under call and connection churn, and reports whether their memory stays flat.
 * Usage: npm run soak -- [SECONDS] [LAYOUT]. See internals/measuring.md.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { cpuSeconds } from '../cpu.ts';
import { startPeers } from '../peers.ts';
import { startPostgres } from '../postgres.ts';
import { layouts, peersOf } from './layouts.ts';
import { judge, sample, type Sample } from './memory.ts';
import { Outcomes } from './outcomes.ts';
import { SipServer } from './sip-server.ts';
import { visit } from './traffic.ts';
import { WebServer } from './web.ts';

const usage = `Usage: npm run soak -- [SECONDS] [LAYOUT]
  SECONDS  at least 15; the default is 600
  LAYOUT   one of ${layouts.join(', ')}; the default is sidecar`;

const words = process.argv.slice(2);
const layout = layouts.find((name) => words.includes(name)) ?? 'sidecar';
const [seconds = 600, ...surplus] = words.filter((word) => word !== layout).map(Number);
if (!(seconds >= 15) || surplus.length > 0) {
  console.error(usage);
  process.exit(2);
}
/** A shorter run only shows that the program works, because the tables need three minutes to fill. */
const conclusiveSecondsMin = 600;
/** Each cycle begins with an overload and ends with a sample, so that all samples see the same phase. */
const cycleMs = Math.min(60_000, (1_000 * seconds) / 3);
const overloadMs = cycleMs / 15;
const perSecond = { calm: 10, overloaded: 20 };

const postgres = layout === 'database' ? await startPostgres() : undefined;
const nodes = peersOf(layout, postgres?.url ?? 'memory').map(({ file, ports }) => {
  const samples: Sample[] = [];
  return {
    file,
    ports,
    samples,
    sip: new SipServer(ports.sipServer),
    web: new WebServer(ports.webServer),
  };
});
const allPorts = nodes.map(({ ports }) => ports);
const outcomes = new Outcomes();
const attempts: Promise<void>[] = [];

async function offer(durationMs: number, isOverloaded: boolean): Promise<void> {
  for (const { sip, web } of nodes) {
    sip.serviceMs = isOverloaded ? 100 : 0;
    web.delayMs = isOverloaded ? 1_500 : 0;
  }
  const endMs = performance.now() + durationMs;
  while (performance.now() < endMs) {
    for (const { traffic, intended, outcome } of visit(layout, allPorts))
      attempts.push(outcome.catch(String).then((text) => outcomes.add(traffic, intended, text)));
    await delay(1_000 / (isOverloaded ? perSecond.overloaded : perSecond.calm));
  }
}

const peers = await startPeers(nodes.map(({ file }) => file));
const [startMs, startCpuSeconds] = [performance.now(), cpuSeconds([process.pid])];
const elapsedSeconds = (): number => (performance.now() - startMs) / 1_000;
console.log('seconds, then for each peer: heap (MiB) / buffers (MiB) / RSS (MiB) / descriptors');
for (let cycle = Math.round((1_000 * seconds) / cycleMs); cycle > 0; cycle--) {
  await offer(overloadMs, true);
  await offer(cycleMs - overloadMs, false);
  const cells = [elapsedSeconds().toFixed(0).padStart(5)];
  for (const [index, { samples }] of nodes.entries()) {
    const taken = await sample(peers[index]!);
    samples.push(taken);
    const { heapMiB, buffersMiB, rssMiB, descriptors } = taken;
    cells.push(
      [heapMiB.toFixed(1), buffersMiB.toFixed(1), rssMiB.toFixed(0), descriptors].join(' / '),
    );
  }
  console.log(cells.join('    '));
}

const cpuPercent = (100 * (cpuSeconds([process.pid]) - startCpuSeconds)) / elapsedSeconds();
console.log(`The peers and the load used ${cpuPercent.toFixed(1)} % of one core.`);
await Promise.all(attempts);
const served = outcomes.judge();
for (const { text } of served) console.log(text);
const verdicts = nodes.map(({ file, samples }) => ({ name: file.name, ...judge(samples) }));
for (const { name, text } of verdicts) console.log(`${name}: ${text}`);
for (const started of peers) await started.stop();
await postgres?.stop();

const isServed = served.every((verdict) => verdict.isServed);
const isFlat = verdicts.every((verdict) => verdict.isFlat);
const isConclusive = seconds >= conclusiveSecondsMin;
if (!isServed) console.log('No result: too much of the traffic failed.');
else if (!isConclusive) console.log(`No result: run for at least ${conclusiveSecondsMin} s.`);
else console.log(isFlat ? 'Memory is flat.' : 'Memory grows.');
process.exit(!isServed || (isConclusive && !isFlat) ? 1 : 0);
