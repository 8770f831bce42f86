import { flushCompileCache } from 'node:module';
import { resolve } from 'node:path';
import { before, describe, it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { startTiming } from './file-times.ts';
import { suite } from './suite.ts';

/** Short tests run much code a few times each, so V8's usual optimisation costs more processor time than it saves. */
const optimiseLess =
  '--invocation-count-for-turbofan=50000 --invocation-count-for-maglev=1000 --no-maglev-inlining';

/** Runs several test files in this process, so that they load and compile the source only once. */
export async function runCombined(files: readonly string[]): Promise<void> {
  let isComplete = false;
  // A file that calls process.exit(0) would otherwise hide the tests after it.
  process.on('exit', () => {
    if (!isComplete) process.exitCode = 1;
  });
  const errors = new Map<string, unknown>();
  const loaded = Promise.withResolvers<undefined>();
  // Node ends the run once it has no test left, so this one holds all others back until every file is loaded.
  it('the test files load', () => loaded.promise);
  for (const file of files) {
    // This empty suite runs just before the file's tests.
    describe(file, () => {
      before(() => {
        startTiming(file);
      });
    });
    await import(pathToFileURL(resolve(file)).href).catch((error: unknown) =>
      errors.set(file, error),
    );
  }
  // Node would write the cache only at the exit, and the processes that start meanwhile would compile the source again.
  flushCompileCache();
  // The flags change only after the loading, because V8 rejects code that was cached with other flags.
  if (suite === 'quick') setFlagsFromString(optimiseLess);
  for (const [file, error] of errors) {
    it(`${file} loads`, () => {
      throw new Error(`${file} cannot be loaded; see "npm test -- ${file}"`, { cause: error });
    });
  }
  it('the test files have run', () => void (isComplete = true));
  loaded.resolve(undefined);
}
