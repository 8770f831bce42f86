/* The program behind `scripts/test`. It runs a suite of `test/suites.ts`, or the given files, with Node's test runner. */
import { spawn, type SpawnOptions } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import {
  globSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { basename, join, relative } from 'node:path';
import type { FileTime } from './file-times.ts';
import type { Suite } from './suite.ts';

const preloads = ['leftovers', 'own-sessions', 'property-seed', 'file-times', 'state-home'];
const testTimeoutMs = 600_000;
const slowestFilesShown = 20;
/** Many tests spend part of their time waiting, so one more file runs than there are processors. */
const jobs = Number(process.env['SAILRING_TEST_JOBS'] ?? availableParallelism() + 1);
/** The simulations allocate much, and need about a sixth less processor time with fewer garbage collections. */
const largeHeap = [
  '--min-semi-space-size=64',
  '--initial-old-space-size=512',
  '--single-threaded-gc',
];

const folder = mkdtempSync(join(tmpdir(), 'sailring-tests-'));
/** The targets of `process.kill` for the runners that have not ended. */
const running = new Set<number>();
/** Each runner writes the summary of its failures to one of these files. */
const summaries: string[] = [];

/** `scripts/coverage` names the file for the report. */
function coverageArguments(report = process.env['SAILRING_COVERAGE']): string[] {
  if (report === undefined) return [];
  return [
    '--experimental-test-coverage',
    '--test-coverage-include=src/**',
    '--test-reporter=lcov',
    `--test-reporter-destination=${report}`,
  ];
}

function runnerArguments(
  files: readonly string[],
  concurrency: number,
  timeoutMs: number,
): string[] {
  const summary = join(folder, `failures-${summaries.length}.log`);
  writeFileSync(summary, '');
  summaries.push(summary);
  return [
    '--test',
    ...preloads.flatMap((name) => ['--import', `./test/support/${name}.ts`]),
    '--test-reporter=./test/support/reporter.ts',
    '--test-reporter-destination=stdout',
    '--test-reporter=./test/support/failure-summary.ts',
    `--test-reporter-destination=${summary}`,
    ...coverageArguments(),
    `--test-timeout=${timeoutMs}`,
    `--test-concurrency=${concurrency}`,
    ...files,
  ];
}

async function succeeds(program: string, args: string[], options: SpawnOptions): Promise<boolean> {
  const child = spawn(program, args, options);
  const target = options.detached === true ? -child.pid! : child.pid!;
  running.add(target);
  const [code] = (await once(child, 'exit')) as [number | null];
  running.delete(target);
  return code === 0;
}

async function run(files: readonly string[], concurrency: number): Promise<boolean> {
  if (files.length === 0) return true;
  const args = runnerArguments(files, concurrency, testTimeoutMs);
  return succeeds(process.execPath, args, { stdio: 'inherit' });
}

/**
 * Starts files at the lowest priority, and returns a function that waits for them and prints their results. Linux may
 * share the processors between sessions first, so they get a session of their own (see "The autogroup feature" in
 * sched(7)). They have no timeout, because other tests may keep them waiting for minutes.
 */
function startInBackground(files: readonly string[]): () => Promise<boolean> {
  if (files.length === 0) return () => Promise.resolve(true);
  const log = join(folder, 'background.log');
  const output = openSync(log, 'w');
  const script = '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"';
  const runner = [process.execPath, ...largeHeap, ...runnerArguments(files, jobs, 0)];
  const args = ['-c', script, 'sh', ...runner];
  const result = succeeds('sh', args, { detached: true, stdio: ['ignore', output, output] });
  return async () => {
    const hasPassed = await result;
    process.stdout.write(readFileSync(log));
    return hasPassed;
  };
}

/**
 * Returns a test file that runs these files in its process. Its name gives their range, for the report of a crash. It
 * starts with the position in the plan, because Node starts files in the order of their names.
 */
function combine(files: readonly string[], position: number): string {
  if (files.length === 1) return files[0]!;
  const [first, last] = [files[0]!, files.at(-1)!].map((file) =>
    file.replaceAll(/^test\/|\.test\.ts$/gu, '').replaceAll('/', '.'),
  );
  const order = String(position).padStart(2, '0');
  const combined = join(folder, `${order}-from-${first}-to-${last}.test.mjs`);
  const lines = [
    '// property-seed.ts fixes the seed because this line names fast-check.',
    `import { runCombined } from ${JSON.stringify(import.meta.resolve('./combined-files.ts'))};`,
    `await runCombined(${JSON.stringify(files)});`,
  ];
  writeFileSync(combined, lines.join('\n'));
  return combined;
}

/** Prints the files that took the most processor time, because that limits how fast a suite can run. */
function printSlowest(log: string): void {
  const times = readFileSync(log, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as FileTime);
  const files = times
    .flatMap((time) => time.parts ?? time)
    .sort((one, other) => other.processorSeconds - one.processorSeconds);
  const total = times.reduce((sum, { processorSeconds }) => sum + processorSeconds, 0);
  const cell = (seconds: number): string => `${seconds.toFixed(1)} s`.padStart(10);
  console.log('\n      wall processor  slowest files');
  for (const { file, wallSeconds, processorSeconds } of files.slice(0, slowestFilesShown)) {
    const name = file.startsWith(folder) ? basename(file) : relative('.', file);
    console.log(`${cell(wallSeconds)}${cell(processorSeconds)}  ${name}`);
  }
  console.log(`${cell(process.uptime())}${cell(total)}  all ${times.length} test processes\n`);
}

/** Gives the property tests new inputs unless the caller has chosen a seed, and returns how to repeat them. */
function choosePropertySeed(): string {
  const seed = (process.env['SAILRING_PROPERTY_SEED'] ??= String(randomInt(2, 2 ** 31)));
  return `The property tests use seed ${seed}. Repeat a file with: SAILRING_PROPERTY_SEED=${seed} SAILRING_SUITE=release npm test -- FILE`;
}

async function runSuite(suite: Suite): Promise<boolean> {
  const { planOf } = await import('../suites.ts');
  const { shared, parallel, serial, background } = planOf(suite);
  process.env['SAILRING_SUITE'] = suite;
  if (suite === 'release') process.env['SAILRING_REQUIRE_TOOLS'] = '1';
  const seedNotice = suite === 'release' ? choosePropertySeed() : undefined;
  if (seedNotice !== undefined) console.log(seedNotice);
  if (suite === 'full') {
    const { buildBundle } = await import('./bundle.ts');
    process.env['SAILRING_TEST_BUNDLE'] = await buildBundle();
  }
  const timesLog = (process.env['SAILRING_TEST_TIMES'] ??= join(folder, 'times.jsonl'));
  writeFileSync(timesLog, '');
  const finishBackground = startInBackground(background.map(combine));
  const results = {
    'the tests under load': await run(serial, 1),
    'the tests in real time': await run([...shared.map(combine), ...parallel], jobs),
    'the long simulations': await finishBackground(),
  };
  printSlowest(timesLog);
  const failed = Object.entries(results).flatMap(([part, hasPassed]) => (hasPassed ? [] : part));
  // Each part prints its own summary, so the last one may hide an earlier failure.
  if (suite !== 'quick' && failed.length > 0) {
    for (const summary of summaries) process.stdout.write(readFileSync(summary));
    console.log(`FAILED: ${failed.join(' and ')}; for details, search above for "failing tests"`);
  }
  if (seedNotice !== undefined) console.log(seedNotice);
  return failed.length === 0;
}

/** Node's runner would ignore a path that matches nothing. */
function filesAt(path: string): string[] {
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  const files = globSync(isFolder ? join(path, '**/*.test.ts') : path);
  if (files.length > 0) return files;
  const isOption = path.startsWith('--');
  console.error(
    isOption ? 'give either --full, --release, or paths of tests' : `no test file matches ${path}`,
  );
  process.exit(2);
}

process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    for (const target of running) process.kill(target, signal);
    process.exit(1);
  });
}

const args = process.argv.slice(2);
const [first = '--quick'] = args;
const suite = (['quick', 'full', 'release'] as const).find(
  (name) => first === `--${name}` && args.length < 2,
);
const hasPassed = await (suite === undefined ? run(args.flatMap(filesAt), jobs) : runSuite(suite));
process.exitCode = hasPassed ? 0 : 1;
