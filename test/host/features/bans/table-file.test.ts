import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { loginFile } from '../../../../src/host/features/bans/hosted/index.ts';
import { TableFile } from '../../../../src/host/features/bans/hosted/table-file.ts';
import type { Logins } from '../../../../src/host/features/bans/logins.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';

useIdleClock();

type Saved = ReturnType<Logins['all']>;
const saved: Saved = [['203.0.113.10 anna', [['desk', 1_700_000_000_000]]]];

function folderOf(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-logins-'));
  t.after(() => {
    rmSync(folder, { recursive: true });
  });
  return folder;
}

/** Starts the file of a peer, and returns what it has restored. */
async function started(folder: string, isNeeded = true) {
  const restored: Saved = [];
  const counters = new Counters();
  const logins: Pick<Logins, 'all' | 'restore' | 'onChange'> = {
    all: () => saved,
    restore: (all) => void restored.push(...all),
    onChange: undefined,
  };
  const log = { error: () => undefined };
  const file = new TableFile({
    ...loginFile,
    folder,
    counters,
    log,
    table: logins,
    isNeeded: () => isNeeded,
  });
  await file.start();
  return { file, logins, restored, counters };
}

describe('the login file', () => {
  it('has a new login soon, so that it outlasts a crash', async (t) => {
    const folder = folderOf(t);
    const { logins, counters } = await started(folder);
    const written = Promise.withResolvers();
    t.mock.method(counters, 'count', written.resolve);
    logins.onChange!();
    await written.promise;
    assert.deepEqual((await started(folder)).restored, saved);
  });

  it('is written when the peer stops, but only if bans are on', async (t) => {
    for (const isNeeded of [true, false]) {
      const folder = folderOf(t);
      const { file, logins } = await started(folder, isNeeded);
      logins.onChange!();
      await file.stop();
      assert.deepEqual((await started(folder)).restored, isNeeded ? saved : []);
    }
  });

  it('is set aside if it is damaged', async (t) => {
    for (const text of ['[["203', '[["203.0.113.10 anna",7]]']) {
      const folder = folderOf(t);
      writeFileSync(join(folder, 'logins'), text);
      assert.deepEqual((await started(folder)).restored, []);
      assert.deepEqual(readdirSync(folder), ['logins.bad-1']);
    }
  });
});
