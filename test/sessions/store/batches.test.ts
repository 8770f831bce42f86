import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { StoreFault, type Loaded } from '../../../src/sessions/store/driver.ts';
import { storeLimits } from '../../../src/sessions/store/limits.ts';
import { add, storedSite } from './stored-site.ts';

const names = Array.from({ length: 24 }, (_, at) => `acc${at}`);
const timeout = () => new StoreFault('unreachable', 'the statement has timed out');

describe('A batch', () => {
  it('that fails for its size is repeated in smaller ones, and no request fails', async () => {
    const { act, database, stored, count } = await storedSite(undefined, { peers: 1 });
    const commit = database.tables.commit.bind(database.tables);
    database.tables.commit = (batch, writer) => {
      if (batch.length > 5) throw timeout();
      return commit(batch, writer);
    };
    const results = await Promise.all(names.map((name) => act((it) => add(it, 'n'), name)));
    assert.deepEqual(
      new Set([...results, ...names.map((name) => stored('n', name))]),
      new Set([1]),
    );
    assert.ok(count('failed-operation') > 0);
  });

  it('is bounded in rows, and its reply in characters', async (t) => {
    const { act, database, restartAll } = await storedSite(undefined, { peers: 1 });
    const [commits, loads] = (['commit', 'load'] as const).map((it) =>
      t.mock.method(database.tables, it),
    );
    const some = names.slice(0, 8);
    await Promise.all(
      some.map((name) =>
        act((it) => {
          for (let at = 0; at < 3_000; at++) it.set(`n${at}`, at);
        }, name),
      ),
    );
    await restartAll();
    const found = await Promise.all(some.map((name) => act((it) => it.list().length, name)));
    assert.deepEqual(new Set(found), new Set([3_000]));
    const sizes = [
      commits.mock.calls.map(({ result }) => result!.length),
      loads.mock.calls.map(
        ({ result }) => result!.filter((it: Loaded) => it.snapshot?.version).length,
      ),
    ];
    assert.deepEqual(
      sizes.map((it) => Math.max(...it)),
      [3, 3],
    );
  });

  it('loses a session that never loads once nobody waits for it, so the store comes back', async () => {
    const { act, cluster, database, snapshotOf, restartAll } = await storedSite(undefined, {
      peers: 1,
    });
    await act((it) => add(it, 'n'), 'acchuge');
    await restartAll();
    const { version } = snapshotOf('acchuge');
    const load = database.tables.load.bind(database.tables);
    database.tables.load = (batch) => {
      const results = load(batch);
      if (results.some(({ snapshot }) => snapshot?.version === version)) throw timeout();
      return results;
    };
    assert.equal(await act((it) => it.get('n'), 'acchuge'), '503');
    await cluster.run(3 * storeLimits.retryMs);
    assert.equal(await act((it) => add(it, 'n')), 1);
  });
});

/** Starts a peer at which each batch with a commit of the session `acc` fails after a delay. */
async function stuckSite(failureMs: number, isApplied: boolean) {
  const site = await storedSite(undefined, { peers: 1 });
  const database = site.simulation.running[0]!.core.database!;
  const { driver, clock } = database;
  const commit = driver.commit.bind(driver);
  await site.act((it) => add(it, 'n'));
  driver.commit = async (batch, writer) => {
    if (batch.every(({ key }) => key !== digestOf('acc'))) return commit(batch, writer);
    if (isApplied) await commit(batch, writer);
    await new Promise<void>((resolve) => void clock.after(failureMs, resolve));
    throw timeout();
  };
  return { ...site, status: () => database.status, free: () => void (driver.commit = commit) };
}

describe('A session whose commit always times out', () => {
  for (const failureMs of [10, 1_000, 5_000])
    for (const isApplied of [false, true])
      it(`after ${failureMs} ms spares the others, and keeps its ${isApplied ? 'applied' : 'pending'} write`, async () => {
        const { act, cluster, stored, status, free } = await stuckSite(failureMs, isApplied);
        const addTo = (all: readonly string[]) =>
          Promise.all(all.map((name) => act((it) => add(it, 'n'), name)));
        await addTo(names);
        assert.equal((await addTo([...names, 'acc'])).at(-1), '503');
        await cluster.run(10_000);
        for (let round = 3; round < 30; round++) {
          assert.deepEqual(new Set(await addTo(names)), new Set([round]));
          await cluster.run(700);
        }
        assert.equal(await act((it) => it.get('n')), '503');
        assert.deepEqual([status().outage, status().waiting], [undefined, 1]);
        free();
        await cluster.run(6_000);
        assert.deepEqual([stored('n'), await act((it) => add(it, 'n'))], [2, 3]);
      });

  it('hides no outage, and does not prolong one', async () => {
    const { act, cluster, status } = await stuckSite(5_000, false);
    await act((it) => add(it, 'n'));
    await cluster.run(10_000);
    cluster.stopDatabase();
    await cluster.run(5_000);
    assert.equal(status().outage?.cause, 'connection refused');
    cluster.startDatabase();
    await cluster.run(3_000);
    assert.equal(await act((it) => add(it, 'n'), 'acc1'), 1);
  });
});
