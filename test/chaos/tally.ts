import { parseArgs } from 'node:util';
import { nameOfFault, overlappingHistory, singleFaultHistory } from './embedded/histories.ts';
import type { ViolationKind } from './evidence.ts';
import type { History } from './history.ts';
import { installedHistory, nameOfCase } from './installed/histories.ts';
import {
  outcomeOf,
  report,
  seedsOf,
  selectedHistory,
  shrink,
  simulatedChoices,
  withSelectedFaults,
} from './play.ts';

/*
 * Runs many seeds, and prints in how many of them each kind of violation and each exception occurred. Each argument
 * names a kind of violation whose histories are to be shrunk and printed:
 *
 *   SAILRING_CHAOS_SEEDS=2000 node test/chaos/tally.ts [OPTION...] [KIND...]
 *
 *   --single       plays the server layouts of `sailring init`, with one fault for each seed
 *   --embedded     plays the embedded layout, with one fault for each seed
 *   --overlapping  plays that layout with several faults for each seed
 *   --fault NAME   plays only the seeds that have this fault
 *   --seed N       plays one seed, and prints its violations with the trace of the first one
 *   --trace ID     prints the trace of this call, request or routing key instead
 */

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    single: { type: 'boolean', default: false },
    embedded: { type: 'boolean', default: false },
    overlapping: { type: 'boolean', default: false },
    fault: { type: 'string' },
    seed: { type: 'string' },
    trace: { type: 'string' },
  },
});
const examplesMax = 10;
const shown = positionals as ViolationKind[];
const isSingle = options.embedded && !options.overlapping;
const histories = (options.seed === undefined ? seedsOf(200) : [Number(options.seed)])
  .map(historyOfSeed)
  .filter(({ faults }) => !options.fault || faults.some(({ kind }) => kind === options.fault));
const tally = new Map<string, number[]>();
let failedCount = 0;

function historyOfSeed(seed: number): History {
  if (options.single) return installedHistory(seed);
  if (options.overlapping) return withSelectedFaults(overlappingHistory(seed));
  return isSingle ? singleFaultHistory(seed) : selectedHistory(seed, simulatedChoices);
}

function labelOf(history: History): string {
  if (options.single) return `${nameOfCase(history)}: `;
  return isSingle ? `${nameOfFault(history.faults[0]!)}: ` : '';
}

for (const history of histories) {
  const outcome = await outcomeOf(history);
  const kinds = new Set(outcome.violations.map(({ kind }) => kind));
  const fault = labelOf(history);
  const lines = [
    ...[...kinds].map((kind) => `violation ${fault}${kind}`),
    ...[...outcome.excuses].map((name) => `exception ${name}`),
  ];
  for (const line of lines) tally.set(line, [...(tally.get(line) ?? []), history.seed]);
  if (kinds.size > 0) failedCount++;
  const file = history.module === undefined && !options.single ? 'chaos.test.ts' : undefined;
  for (const kind of shown.filter((it) => kinds.has(it)))
    console.log(`${report(await shrink(outcome, kind), file)}\n`);
  if (options.trace !== undefined) console.log(outcome.trace(options.trace));
  else if (options.seed !== undefined && shown.length === 0) console.log(report(outcome, file));
}

for (const [line, all] of [...tally].toSorted(([one], [other]) => one.localeCompare(other)))
  console.log(
    `${String(all.length).padStart(5)} ${line} (${all.slice(0, examplesMax).join(', ')})`,
  );
const { user, system } = process.cpuUsage();
const seconds = Math.round((user + system) / 1e6);
console.log(`${failedCount} of ${histories.length} seeds failed, in ${seconds} s of CPU time`);
process.exitCode = failedCount === 0 ? 0 : 1;
