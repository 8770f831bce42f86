import { resolve } from 'node:path';
import { it } from 'node:test';
import { pathToFileURL } from 'node:url';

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
  for (const file of files)
    await import(pathToFileURL(resolve(file)).href).catch((error: unknown) =>
      errors.set(file, error),
    );
  for (const [file, error] of errors) {
    it(`${file} loads`, () => {
      throw new Error(`${file} cannot be loaded; see "npm test -- ${file}"`, { cause: error });
    });
  }
  it('the test files have run', () => void (isComplete = true));
  loaded.resolve(undefined);
}
