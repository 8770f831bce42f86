import type { ViolationKind } from './evidence.ts';
import { report, seedsOf, selectedHistory, shrink, simulate, simulatedChoices } from './play.ts';

/*
 * Runs many seeds, and prints in how many of them each kind of violation and each exception occurred. Each argument
 * names a kind of violation whose histories are to be shrunk and printed:
 *
 *   SAILRING_CHAOS_SEEDS=2000 node test/chaos/tally.ts [KIND...]
 */

const examplesMax = 10;
const shown = process.argv.slice(2) as ViolationKind[];
const seeds = seedsOf(200);
const tally = new Map<string, number[]>();
let failedCount = 0;

for (const seed of seeds) {
  const outcome = await simulate(selectedHistory(seed, simulatedChoices));
  const kinds = new Set(outcome.violations.map(({ kind }) => kind));
  const lines = [
    ...[...kinds].map((kind) => `violation ${kind}`),
    ...[...outcome.excuses].map((name) => `exception ${name}`),
  ];
  for (const line of lines) tally.set(line, [...(tally.get(line) ?? []), seed]);
  if (kinds.size > 0) failedCount++;
  for (const kind of shown.filter((it) => kinds.has(it)))
    console.log(`${report(await shrink(outcome, kind), 'chaos.test.ts')}\n`);
}

for (const [line, all] of [...tally].toSorted(([one], [other]) => one.localeCompare(other)))
  console.log(
    `${String(all.length).padStart(5)} ${line} (${all.slice(0, examplesMax).join(', ')})`,
  );
const { user, system } = process.cpuUsage();
const seconds = Math.round((user + system) / 1e6);
console.log(`${failedCount} of ${seeds.length} seeds failed, in ${seconds} s of CPU time`);
process.exitCode = failedCount === 0 ? 0 : 1;
