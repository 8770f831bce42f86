import { parseArgs } from 'node:util';
import { withLoad, withScript } from '../scenarios/options.ts';
import { nameOfFault, overlappingHistory, singleFaultHistory } from './embedded/histories.ts';
import type { ViolationKind } from './evidence.ts';
import { allowances, harmsOf, Series, type Allowance } from './gate.ts';
import { withOperations, type History } from './history.ts';
import { installedHistory, nameOfCase } from './installed/histories.ts';
import {
  coreChoices,
  outcomeOf,
  report,
  seedsOf,
  selectedHistory,
  shrink,
  simulatedChoices,
  withSelectedFaults,
} from './play.ts';
import { databaseHistory } from './database/histories.ts';
import type { Safeguard } from './database/safeguards.ts';

/*
 * Runs many seeds, and prints in how many of them each kind of violation and each exception occurred. It exits with 1
 * if the series fails the release gate. By default each seed has overlapping faults and any options. Each argument
 * names a kind of violation whose histories are to be shrunk and printed:
 *
 *   SAILRING_CHAOS_SEEDS=2000 node test/chaos/tally.ts [OPTION...] [KIND...]
 *
 *   --core         plays overlapping faults without opt-in features
 *   --single       plays the server layouts of `sailring init`, with one fault for each seed
 *   --embedded     plays the embedded layout, with one fault for each seed
 *   --overlapping  plays that layout with several faults for each seed
 *   --database     plays that layout with a database, and several faults for each seed
 *   --script       adds a routing script to the sites of any series, and calls that it rejects
 *   --busy         makes the peers share all calls in batches where they may, as they do at high rates
 *   --operations   adds a rotation of the stamp key and manual bans to any series but --single
 *   --without NAME removes a safeguard of the database: fence, gate, callback-gate, ended-receipt or answer-receipt
 *   --fault NAME   plays only the seeds that have this fault
 *   --seed N       plays one seed, and prints its violations with the trace of the first one
 *   --trace ID     prints the trace of this call, request or routing key instead
 */

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    core: { type: 'boolean', default: false },
    single: { type: 'boolean', default: false },
    embedded: { type: 'boolean', default: false },
    overlapping: { type: 'boolean', default: false },
    database: { type: 'boolean', default: false },
    script: { type: 'boolean', default: false },
    busy: { type: 'boolean', default: false },
    operations: { type: 'boolean', default: false },
    without: { type: 'string' },
    fault: { type: 'string' },
    seed: { type: 'string' },
    trace: { type: 'string' },
  },
});
const shown = positionals as ViolationKind[];
const isSingle = options.embedded && !options.overlapping;
const histories = (options.seed === undefined ? seedsOf(200) : [Number(options.seed)])
  .map(historyOfSeed)
  .map((history) => (options.script ? { ...history, row: withScript(history.row) } : history))
  .map((history) => (options.busy ? { ...history, row: withLoad(history.row) } : history))
  .map((history) => (options.operations ? withSelectedFaults(withOperations(history)) : history))
  .filter(({ faults }) => !options.fault || faults.some(({ kind }) => kind === options.fault));
const series = new Series(allowance());

function allowance(): Allowance {
  if (options.database || options.seed !== undefined) return allowances.none;
  if (options.single) return allowances.oneFault;
  const isLimited = options.core || options.embedded || options.overlapping;
  return isLimited ? allowances.overlappingFaults : allowances.any;
}

function historyOfSeed(seed: number): History {
  if (options.single) return installedHistory(seed);
  if (options.database)
    return withSelectedFaults(databaseHistory(seed, options.without as Safeguard | undefined));
  if (options.overlapping) return withSelectedFaults(overlappingHistory(seed));
  if (isSingle) return singleFaultHistory(seed);
  return selectedHistory(seed, options.core ? coreChoices : simulatedChoices);
}

function labelOf(history: History): string {
  if (options.single) return `${nameOfCase(history)}: `;
  return isSingle ? `${nameOfFault(history.faults[0]!)}: ` : '';
}

for (const history of histories) {
  const outcome = await outcomeOf(history);
  const kinds = new Set(outcome.violations.map(({ kind }) => kind));
  series.add(outcome, labelOf(history));
  if (harmsOf(outcome).length > 0)
    console.log(`Seed ${history.seed} has ${[...kinds].join(', ')}.`);
  for (const kind of shown.filter((it) => kinds.has(it)))
    console.log(`${report(await shrink(outcome, kind))}\n`);
  if (options.trace !== undefined) console.log(outcome.trace(options.trace));
  else if (options.seed !== undefined && shown.length === 0) console.log(report(outcome));
}

console.log(series.describe());
process.exitCode = series.passes ? 0 : 1;
