/**
 * Measures a peer beside others. Usage: npm run bench -- sip|ring|http|interfaces|membership|instructions [ROUNDS] [options]
 * See docs/reference/benchmarks.md.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { httpShape, httpSubjects, httpVersions } from './http.ts';
import { selectFigures } from './instructions/figures.ts';
import { runInstructions } from './instructions/instructions.ts';
import { runInterfaces } from './interfaces/interfaces.ts';
import { measureMembership, membershipReport } from './membership.ts';
import { findProgram } from './processes.ts';
import { machineLine, report } from './report.ts';
import { runRounds, type Subject } from './rounds.ts';
import { ringShape, ringSubjects, sipReport, sipShape, sipSubjects, sipVersions } from './sip.ts';
import { systemCallsReport } from './system-calls.ts';

const usage = `Usage: npm run bench -- sip|ring|http [ROUNDS] [--only TEXT] [--seconds N] [--window N] [--rate N] [--system-calls] [--markdown]
       npm run bench -- interfaces [ROUNDS] [--only TEXT] [--seconds N] [--warm-up N] [--checkout DIR] [--install] [--markdown]
       npm run bench -- membership [ROUNDS] [--seconds N] [--markdown]
       npm run bench -- instructions [--only TEXT] [--checkout DIR] [--record] [--markdown]
  ROUNDS       rounds, each with every subject in turn; 5, or 3 for interfaces. Crashes, and leaves; 20
  --only TEXT  only subjects, or rows of interfaces, whose name contains TEXT (may be given again)
  --seconds N  length of one run after its warm-up; 3, or 2 for interfaces. Of processor time of idle peers; 30
  --warm-up N  interfaces: the longest warm-up of one peer, in seconds; 20
  --install    interfaces: first install workerd, @hono/node-server and ioredis into bench/build/tools
  --window N   SIP dialogs, or HTTP connections, open at a time; 48
  --rate N     sip and ring: also measure at N calls per second (may be given again)
  --system-calls  sip and ring: also count system calls and wake-ups; needs perf and root
  --markdown   a line on machine and versions above the tables
  --checkout DIR  measure DIR/src/main.ts instead of this checkout, or for interfaces beside it; DIR needs its node_modules
  --record     save the instruction counts; without it, a count more than 3 % above the saved one exits with 1
The subjects of instructions are ${selectFigures([])
  .map(({ name }) => name)
  .join(', ')}.`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: 'string', multiple: true, default: [] },
    seconds: { type: 'string' },
    window: { type: 'string' },
    rate: { type: 'string', multiple: true, default: [] },
    'warm-up': { type: 'string' },
    install: { type: 'boolean', default: false },
    checkout: { type: 'string' },
    record: { type: 'boolean', default: false },
    'system-calls': { type: 'boolean', default: false },
    markdown: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  },
});
const [what, roundsText] = positionals;
const isInstructions = what === 'instructions';
const isMembership = what === 'membership';
const isInterfaces = what === 'interfaces';
const rounds = Number(roundsText ?? (isMembership ? 20 : isInterfaces ? 3 : 5));
const seconds = Number(values.seconds ?? (isMembership ? 30 : isInterfaces ? 2 : 3));
const warmUpSeconds = Number(values['warm-up'] ?? 20);
const window = Number(values.window ?? 48);
const isUsable =
  rounds >= 1 &&
  seconds > 0 &&
  warmUpSeconds > 0 &&
  window >= 1 &&
  Number.isInteger(rounds * window);
const isSip = what === 'sip' || what === 'ring';
const rates = [...new Set(values.rate.map(Number))].sort((a, b) => a - b);
const countsSystemCalls = values['system-calls'];
const hasWrongSipOption =
  (countsSystemCalls && !isSip) ||
  rates.some((rate) => !isSip || !Number.isInteger(rate) || rate < 1);
// The load of the instruction count is fixed.
const hasWrongOption = isInstructions
  ? (roundsText ?? values.seconds ?? values.window) !== undefined
  : (values.checkout !== undefined && !isInterfaces) || values.record;
const hasWrongInterfacesOption = isInterfaces
  ? values.window !== undefined
  : values.install || values['warm-up'] !== undefined;
const isKnown = isSip || what === 'http' || isInterfaces || isMembership || isInstructions;
if (
  values.help ||
  !isUsable ||
  hasWrongOption ||
  hasWrongSipOption ||
  hasWrongInterfacesOption ||
  !isKnown
) {
  console.error(usage);
  process.exit(values.help ? 0 : 2);
}
if (countsSystemCalls && findProgram('perf') === undefined) {
  console.error(
    'bench: --system-calls needs perf; install it (Debian: apt-get install linux-perf)',
  );
  process.exit(1);
}
const progress = (line: string): void => {
  console.error(line);
};
const measureMs = Math.round(seconds * 1_000);
if (isInstructions || isInterfaces) {
  try {
    const lengths = { rounds, measureMs, warmUpMsMax: warmUpSeconds * 1_000 };
    const { text, exitCode, versions } = isInterfaces
      ? await runInterfaces({ ...values, ...lengths }, progress)
      : { ...(await runInstructions(values, progress)), versions: [] };
    if (values.markdown) console.log(`${machineLine(versions)}\n`);
    console.log(text);
    process.exit(exitCode);
  } catch (error) {
    console.error(`bench: ${(error as Error).message}`);
    process.exit(1);
  }
}
if (isMembership) {
  const figures = await measureMembership(rounds, seconds, progress);
  if (values.markdown) console.log(`${machineLine([])}\n`);
  console.log(membershipReport(figures));
  process.exit(0);
}

const isSelected = ({ name }: Subject): boolean =>
  values.only.length === 0 || values.only.some((text) => name.includes(text));
// Subjects stay warm, and short runs let a busy host affect all of them alike. wrk runs for whole seconds.
const warmupMs = what === 'http' ? 1_000 : Math.min(2_000, Math.ceil((2 * measureMs) / 3));
const load = { warmupMs, measureMs, window, rates, countsSystemCalls };
const measured = {
  sip: () => [sipSubjects(load), sipShape, sipVersions()] as const,
  // Its idle peers have the load's core: others would not get their load.
  ring: () => [ringSubjects(load), ringShape, []] as const,
  http: () => [httpSubjects(load), httpShape, httpVersions()] as const,
};
const [all, shape, versions] = measured[what]();
const subjects = all.filter(isSelected);
const results = await runRounds(subjects, rounds, progress);
const folder = join(import.meta.dirname, 'results');
mkdirSync(folder, { recursive: true });
writeFileSync(
  join(folder, `${what}.json`),
  `${JSON.stringify({ versions, rounds: results.map((round) => Object.fromEntries(round)) }, null, 1)}\n`,
);
if (values.markdown) console.log(`${machineLine(versions)}\n`);
console.log(isSip ? sipReport(subjects, results, shape, rates) : report(subjects, results, shape));
if (countsSystemCalls) console.log(systemCallsReport(results));
// What ran through all rounds ends with this process.
process.exit(0);
