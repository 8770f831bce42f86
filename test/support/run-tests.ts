/* The program behind `scripts/test`. It runs a suite of `test/suites.ts`, or the given files, with Node's test runner. */
import { spawn, type SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, openSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Suite } from './suite.ts';

const preloads = ['leftovers', 'own-sessions', 'udp-ways', 'property-seed'];
const testTimeoutMs = 600_000;
/** Many tests spend part of their time waiting, so one more file runs than there are processors. */
const jobs = Number(process.env['SAILRING_TEST_JOBS'] ?? availableParallelism() + 1);

const folder = mkdtempSync(join(tmpdir(), 'sailring-tests-'));
/** The targets of `process.kill` for the runners that have not ended. */
const running = new Set<number>();

function runnerArguments(
  files: readonly string[],
  concurrency: number,
  timeoutMs: number,
): string[] {
  return [
    '--test',
    ...preloads.flatMap((name) => ['--import', `./test/support/${name}.ts`]),
    '--test-reporter=./test/support/reporter.ts',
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
  const args = ['-c', script, 'sh', process.execPath, ...runnerArguments(files, jobs, 0)];
  const result = succeeds('sh', args, { detached: true, stdio: ['ignore', output, output] });
  return async () => {
    const hasPassed = await result;
    process.stdout.write(readFileSync(log));
    return hasPassed;
  };
}

/** Writes a test file that imports others, so that they load and compile the source only once. */
function combine(files: readonly string[], number: number): string {
  const file = join(folder, `shared-${number}.test.mjs`);
  const urls = files.map((each) => JSON.stringify(pathToFileURL(resolve(each)).href));
  // The comment makes `property-seed.ts` fix the seed.
  writeFileSync(file, ['// fast-check', ...urls.map((url) => `await import(${url});`)].join('\n'));
  return file;
}

async function runSuite(suite: Suite): Promise<boolean> {
  const { planOf } = await import('../suites.ts');
  const { shared, parallel, serial, background } = planOf(suite);
  process.env['SAILRING_SUITE'] = suite;
  const finishBackground = startInBackground(background);
  const results = [
    await run(serial, 1),
    await run([...shared.map(combine), ...parallel], jobs),
    await finishBackground(),
  ];
  return results.every(Boolean);
}

function patternOf(path: string): string {
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  return isFolder ? join(path, '**/*.test.ts') : path;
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
const suite = (['quick', 'full', 'release'] as const).find((name) => first === `--${name}`);
const hasPassed = await (suite === undefined ? run(args.map(patternOf), jobs) : runSuite(suite));
process.exitCode = hasPassed ? 0 : 1;
