import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import type { TestContext } from 'node:test';

/**
 * Makes every call that changes the file system fail with the error code, or hang until the disk is repaired.
 *
 * @returns a function that repairs the disk
 */
export function breakDisk(t: TestContext, fault: string): () => void {
  const repaired = Promise.withResolvers<undefined>();
  const mocks = (['link', 'mkdir', 'open', 'rename', 'rm', 'writeFile'] as const).map((name) => {
    const original = fs[name] as (...args: unknown[]) => Promise<unknown>;
    return t.mock.method(fs, name, async (...args: unknown[]) => {
      if (name === 'open' && args.length === 1) return original(...args);
      if (fault === 'hang') return repaired.promise.then(() => original(...args));
      // Creating a folder that exists and removing a file that does not exist change nothing.
      const exists = (await fs.stat(String(args[0])).catch(() => undefined)) !== undefined;
      if (name === (exists ? 'mkdir' : 'rm')) return undefined;
      throw Object.assign(new Error(`${fault}: ${name}`), { code: fault });
    });
  });
  syncBuiltinESMExports();
  const repair = (): void => {
    for (const { mock } of mocks) mock.restore();
    syncBuiltinESMExports();
    repaired.resolve(undefined);
  };
  t.after(() => {
    // The sync also exports mocked timers, which would then stay in place for the later tests of the process.
    t.mock.timers.reset();
    repair();
  });
  return repair;
}
