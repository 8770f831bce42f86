/** The command `npm run bench`. internals/measuring.md describes the method. */
import { parseArgs } from 'node:util';
import { runAudio } from './audio.ts';
import { selectFigures } from './instructions/figures.ts';
import { runInstructions } from './instructions/instructions.ts';
import { runInterfaces } from './interfaces/interfaces.ts';
import { measureMembership, membershipReport } from './membership.ts';
import { findProgram } from './processes.ts';
import { machineLine } from './report.ts';

const usage = `Usage: npm run bench -- interfaces [ROUNDS] [--only TEXT] [--seconds N] [--warm-up N] [--checkout DIR] [--install] [--system-calls] [--markdown]
       npm run bench -- audio [ROUNDS] [--seconds N] [--markdown]
       npm run bench -- membership [ROUNDS] [--seconds N] [--markdown]
       npm run bench -- instructions [--only TEXT] [--checkout DIR] [--record] [--markdown]
  ROUNDS       interfaces and audio: rounds, each with every subject in turn; 3. membership: crashes, and leaves; 20
  --only TEXT  only the rows or subjects whose name contains TEXT (may be given again)
  --seconds N  interfaces: the length of a run at saturation; 2. audio: the length of a run; 10. membership: the time for which idle peers are measured; 30
  --warm-up N  the longest warm-up of one peer, in seconds; 15
  --install    first install workerd, @hono/node-server and ioredis into bench/build/tools
  --system-calls  also count system calls and wake-ups; needs perf and root
  --markdown   a line on machine and versions above the tables
  --checkout DIR  measure DIR/src/main.ts instead of this checkout, or for interfaces beside it; DIR needs its node_modules
  --record     save the instruction counts; without it, a count more than 3 % above the saved one exits with 1
The subjects of instructions are ${selectFigures([])
  .map(({ name }) => name)
  .join(', ')}.`;

const optionsOf: Readonly<Record<string, readonly string[]>> = {
  interfaces: ['only', 'seconds', 'warm-up', 'checkout', 'install', 'system-calls', 'markdown'],
  audio: ['seconds', 'markdown'],
  membership: ['seconds', 'markdown'],
  instructions: ['only', 'checkout', 'record', 'markdown'],
};

const { values, positionals, tokens } = parseArgs({
  allowPositionals: true,
  tokens: true,
  options: {
    only: { type: 'string', multiple: true, default: [] },
    seconds: { type: 'string' },
    'warm-up': { type: 'string' },
    install: { type: 'boolean', default: false },
    checkout: { type: 'string' },
    record: { type: 'boolean', default: false },
    'system-calls': { type: 'boolean', default: false },
    markdown: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  },
});
const [what = '', roundsText] = positionals;
const isMembership = what === 'membership';
const rounds = Number(roundsText ?? (isMembership ? 20 : 3));
const seconds = Number(values.seconds ?? { membership: 30, audio: 10 }[what] ?? 2);
const warmUpSeconds = Number(values['warm-up'] ?? 15);
const isUsable =
  Object.hasOwn(optionsOf, what) &&
  tokens.every((token) => token.kind !== 'option' || optionsOf[what]!.includes(token.name)) &&
  (what !== 'instructions' || roundsText === undefined) &&
  Number.isInteger(rounds) &&
  rounds >= 1 &&
  seconds > 0 &&
  warmUpSeconds > 0;
if (!isUsable) {
  console.error(usage);
  process.exit(values.help ? 0 : 2);
}

const progress = (line: string): void => {
  console.error(line);
};

async function run(): Promise<{ text: string; exitCode: number; versions?: readonly string[] }> {
  if (what === 'instructions') return runInstructions(values, progress);
  if (what === 'audio') return runAudio(rounds, Math.round(seconds * 1_000), progress);
  if (isMembership) {
    const figures = await measureMembership(rounds, seconds, progress);
    return { text: membershipReport(figures), exitCode: 0 };
  }
  const countsSystemCalls = values['system-calls'];
  if (countsSystemCalls && findProgram('perf') === undefined)
    throw new Error('--system-calls needs perf; install it (Debian: apt-get install linux-perf)');
  const lengths = { measureMs: Math.round(seconds * 1_000), warmUpMsMax: warmUpSeconds * 1_000 };
  return runInterfaces({ ...values, ...lengths, rounds, countsSystemCalls }, progress);
}

// The exit also ends the programs that are still running.
try {
  const { text, exitCode, versions = [] } = await run();
  if (values.markdown) console.log(`${machineLine(versions)}\n`);
  console.log(text);
  process.exit(exitCode);
} catch (error) {
  console.error(`bench: ${(error as Error).message}`);
  process.exit(1);
}
