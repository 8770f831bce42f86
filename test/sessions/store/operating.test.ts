import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { storeNotices } from '../../../src/host/admin/store-status.ts';
import { storeLimits } from '../../../src/sessions/store/limits.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { add, storedSite } from './stored-site.ts';

const minuteMs = 60_000;

type Site = Awaited<ReturnType<typeof storedSite>>;

const siteWith = (idleMs: number | undefined, pool?: string): Promise<Site> =>
  storedSite(undefined, { peers: 1, settings: { pool, application: { idleMs } } });

/** Returns a site that goes on with the database of another, at the time that the other has reached. */
async function restartedWith(
  former: Site,
  ...settings: Parameters<typeof siteWith>
): Promise<Site> {
  await former.cluster.run(100);
  const unixMs = former.cluster.now();
  const site = await siteWith(...settings);
  site.cluster.kill('p1');
  await site.cluster.run(unixMs - site.cluster.now());
  Object.assign(site.database, { tables: former.database.tables });
  await site.cluster.start('p1');
  return site;
}

describe('The present application.idleMs', () => {
  for (const before of [undefined, 43_200 * minuteMs])
    it(`applies to the sessions that were stored with ${before}, and spares one that was read since`, async () => {
      const former = await siteWith(before);
      await former.act((it) => add(it, 'n'));
      await former.cluster.run(5 * minuteMs);
      await former.act((it) => it.get('n'));
      const { cluster, stored } = await restartedWith(former, minuteMs);
      await cluster.run(0.7 * minuteMs);
      assert.equal(stored('n'), 1);
      await cluster.run(0.6 * minuteMs);
      assert.equal(stored('n'), undefined);
    });

  it('counts from the last read before it was set', async (t) => {
    lowerLimits(t, storeLimits, { lastingUseStepMs: 2 * minuteMs });
    const former = await siteWith(undefined);
    for (const name of ['accidle', 'accread']) await former.act((it) => add(it, 'n'), name);
    await former.cluster.run(8 * minuteMs);
    await former.act((it) => it.get('n'), 'accread');
    const { cluster, stored } = await restartedWith(former, 10 * minuteMs);
    await cluster.run(5 * minuteMs);
    assert.deepEqual([stored('n', 'accidle'), stored('n', 'accread')], [undefined, 1]);
  });

  it('takes a session without a recorded use as used when it first finds it', async () => {
    const former = await siteWith(undefined);
    former.writeBehind('n', 1, 'acc', { idleSinceUnixMs: 0 });
    const { cluster, stored } = await restartedWith(former, minuteMs);
    await cluster.run(0.7 * minuteMs);
    assert.equal(stored('n'), 1);
    await cluster.run(0.6 * minuteMs);
    assert.equal(stored('n'), undefined);
  });

  it('deletes nothing once it is removed, or in another pool', async () => {
    const former = await siteWith(minuteMs);
    await former.act((it) => add(it, 'n'));
    for (const settings of [[undefined], [1_000, 'billing']] as const) {
      const { cluster, stored } = await restartedWith(former, ...settings);
      await cluster.run(3 * minuteMs);
      assert.equal(stored('n'), 1);
    }
  });
});

it('Overlapping reads do not keep the last use from being stored', async () => {
  const { act, cluster, database, pathOf, snapshotOf } = await siteWith(10_000);
  await act((it) => add(it, 'n'));
  const before = snapshotOf('acc').version;
  database.delayMs = 50;
  const path = pathOf((it) => it.get('n'));
  const reads: Promise<Response>[] = [];
  for (let step = 0; step < 100; step++) {
    reads.push(cluster.fetch(path));
    await cluster.run(30);
  }
  const after = snapshotOf('acc').version;
  await Promise.all(reads);
  assert.notEqual(after, before);
});

describe('A full database', () => {
  it('serves the first read of a day, and stores that use when it has room', async () => {
    const { act, cluster, database, writeBehind, snapshotOf, count } = await siteWith(undefined);
    writeBehind('n', 1);
    database.isFull = true;
    for (let step = 0; step < 5; step++) {
      assert.equal(await act((it) => it.get('n')), 1);
      await cluster.run(1_000);
    }
    database.isFull = false;
    await cluster.run(2_000);
    assert.deepEqual([count('down'), new Map(snapshotOf('acc').entries).has('u:')], [0, true]);
  });

  it('lets no session expire that is being read', async () => {
    const { act, cluster, database, stored } = await siteWith(5_000);
    await act((it) => add(it, 'n'));
    database.isFull = true;
    assert.equal(await act((it) => add(it, 'n'), 'accother'), '503');
    for (let step = 0; step < 20; step++) {
      assert.equal(await act((it) => it.get('n')), 1);
      await cluster.run(1_000);
    }
    database.isFull = false;
    await cluster.run(3_000);
    assert.equal(stored('n'), 1);
  });
});

describe('A database that goes back in time', () => {
  it('is reported once, although commits go on, and lost replies are not taken for that', async (t) => {
    lowerLimits(t, storeLimits, { rewindNoticeMs: minuteMs });
    const { act, cluster, simulation, database, count, restartAll } = await storedSite(undefined, {
      peers: 1,
    });
    const notices = (): string => {
      const { config, database: sessions } = simulation.peer('p1').core;
      const application = { ...config.application, store: '/sessions.db' };
      return storeNotices({ ...config, application }, sessions!.status)
        .map(({ text }) => text)
        .join();
    };
    const write = async (): Promise<void> => {
      for (let step = 0; step < 20; step++) {
        await act((it) => add(it, 'n'));
        await cluster.run(150);
      }
    };
    Object.assign(database, { lostReplyShare: 0.2, jitterMs: 50 });
    await write();
    await restartAll();
    await write();
    database.lostReplyShare = 0;
    await write();
    assert.deepEqual([count('rewound'), notices()], [0, '']);
    const countOf = database.tables.countOf.bind(database.tables);
    // A commit that overlaps a check makes up for one lost batch.
    database.tables.countOf = (writer) => countOf(writer) - 2;
    await write();
    assert.equal(count('rewound'), 1);
    assert.match(notices(), /go back in time/u);
    await cluster.run(minuteMs);
    assert.equal(notices(), '');
  });
});
