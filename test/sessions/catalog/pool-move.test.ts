import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { digestOf, digestOfCookie } from '../../../src/cluster/routing/routing-key.ts';
import { digestInPool, tagOfDigest, tagOfPool } from '../../../src/protocol/ring/index.ts';
import { DatabaseCatalog } from '../../../src/sessions/catalog/database-catalog.ts';
import { catalogLimits } from '../../../src/sessions/catalog/limits.ts';
import type { MoveStep } from '../../../src/sessions/catalog/pool-move.ts';
import type { SessionData } from '../../../src/sessions/catalog/session-data.ts';
import type { StoreDriver } from '../../../src/sessions/store/driver.ts';
import { opened } from '../../host/io/store/driver-contract.ts';
import { temporaryTree } from '../../support/file-tree.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { itemsOf } from '../store/stored-site.ts';

/** These routing keys have the same digest in every named pool. */
const twins = ['4915113393653', '4915150745239'];

const account = (name: string, pool = 'default', value: unknown = name): SessionData => ({
  digest: digestInPool(digestOf(name), pool),
  name,
  usedUnixMs: 5,
  values: [{ name: 'balance', value, expiresUnixMs: 9_000 }],
  alarms: [{ name: 'bill', atUnixMs: 2_000, id: `id-${name}`, failures: 1 }],
});

function unnamed(digest: string, more = {}): SessionData {
  const { values = [], alarms = [] } = account(digest);
  return { digest, usedUnixMs: 5, ...more, values, alarms };
}

async function storeWith(t: TestContext, sessions: readonly SessionData[]) {
  const driver = await opened(t, join(temporaryTree(t, {}), 'sessions.db'));
  const time = { unixMs: 1_000 };
  const catalog = new DatabaseCatalog({
    driver,
    idleMs: undefined,
    unixMs: () => time.unixMs,
    random: Math.random,
  });
  await catalog.import(sessions, false);
  const move = async (from: string, to: string): Promise<readonly [number, ...string[]]> => {
    const steps: MoveStep[] = [];
    do steps.push(await catalog.move({ from, to, after: steps.at(-1)?.next }));
    while (steps.at(-1)!.next !== undefined);
    const reasons = steps.flatMap(({ left }) => left.map(({ reason }) => reason));
    return [steps.reduce((sum, { moved }) => sum + moved, 0), ...reasons];
  };
  const all = async (): Promise<SessionData[]> =>
    (await itemsOf(catalog.pages({ prefix: '', hasData: true }))).flat();
  /** Runs a function before the commit with a number, counted from 0. */
  const beforeCommit = (number: number, act: () => Promise<unknown>): void => {
    const commit = driver.commit.bind(driver);
    const delayed: StoreDriver['commit'] = async (batch) => (await act(), commit(batch));
    t.mock.method(driver, 'commit').mock.mockImplementationOnce(delayed, number);
  };
  return { driver, catalog, time, move, all, beforeCommit };
}

describe('A move of stored sessions', () => {
  it('keeps values, alarms, cookies and colliding routing keys on the way through two pools and back', async (t) => {
    lowerLimits(t, catalogLimits, { pageSessions: 4, parallelSessions: 3 });
    const { driver, move, all } = await storeWith(t, [
      ...[...twins, 'a', 'b', 'c'].map((name) => account(name)),
      account('a', 'other'),
      unnamed(digestOfCookie('secret'), { isCookie: true }),
      ...twins.map((name) => unnamed(`x${digestOf(name).slice(1)}`)),
    ]);
    const before = await all();
    assert.deepEqual(await move('default', 'billing'), [8]);
    const due = await driver.due(2_000, undefined, 99);
    assert.equal(due.filter(({ key }) => tagOfDigest(key) === tagOfPool('billing')).length, 8);
    assert.equal(due.length, 9);
    assert.deepEqual(await move('billing', 'shop'), [8]);
    assert.deepEqual(await move('shop', 'default'), [8]);
    assert.deepEqual(await all(), before);
  });

  it('leaves a session whose target has other data, or whose key it cannot know', async (t) => {
    const sessions = [account('a', 'billing'), account('a', 'default', 'other')];
    const { move, all } = await storeWith(t, [
      ...sessions,
      unnamed(account('b', 'billing').digest),
    ]);
    const before = await all();
    assert.deepEqual(await move('billing', 'default'), [0, 'unnamed', 'conflict']);
    assert.deepEqual(await all(), before);
  });

  for (const number of [0, 1])
    it(`can be repeated after it has failed at commit ${number}`, async (t) => {
      const { move, all, beforeCommit } = await storeWith(t, [account('a')]);
      beforeCommit(number, () => Promise.reject(new Error('down')));
      await assert.rejects(move('default', 'billing'), /down/u);
      assert.deepEqual(await move('default', 'billing'), [1]);
      assert.deepEqual(await all(), [account('a', 'billing')]);
    });

  it('keeps a write that follows the copy', async (t) => {
    const { catalog, move, all, beforeCommit } = await storeWith(t, [account('a')]);
    beforeCommit(1, () => catalog.import([account('a', 'default', 'later')], true));
    assert.deepEqual(await move('default', 'billing'), [0, 'busy']);
    assert.deepEqual(
      new Set(await all()),
      new Set([account('a', 'default', 'later'), account('a', 'billing')]),
    );
  });

  it('keeps a session that a second move has taken meanwhile', async (t) => {
    const { move, all, beforeCommit } = await storeWith(t, [account('a')]);
    beforeCommit(1, () => move('default', 'billing'));
    await move('default', 'billing');
    assert.deepEqual(await all(), [account('a', 'billing')]);
  });

  it('empties the rows whose values have expired', async (t) => {
    const { driver, time, move } = await storeWith(t, [{ ...account('a'), alarms: [] }]);
    time.unixMs = 9_000;
    assert.deepEqual(await move('default', 'billing'), [0]);
    assert.deepEqual(await driver.pools(), []);
  });
});
