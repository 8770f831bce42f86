import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { EmbeddedApplication } from '../../../src/sessions/module/interface.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { account, add, storedSite } from './stored-site.ts';

/** Starts a module that counts the calls that it accepts, and those that end. */
async function site(more: EmbeddedApplication = {}, seed = 1) {
  const ends: { id: string; cause: string; remoteUri: string }[] = [];
  const started = await storedSite(
    () => ({
      sip(request) {
        request.accept();
        add(request.session, 'begun');
      },
      ended({ session, remoteUri }, { id, cause }) {
        ends.push({ id, cause, remoteUri });
        add(session, 'ended');
      },
      ...more,
    }),
    { seed },
  );
  const { cluster, stored } = started;
  const ann = cluster.phone('sip:ann@192.0.2.1');
  const call = async () => {
    const placed = ann.call(account);
    await cluster.run(200);
    return placed;
  };
  return { ...started, ann, call, ends, counts: () => [stored('begun'), stored('ended')] };
}

describe('The end of a call', () => {
  it('is charged before the next request of its session runs', async () => {
    const { call, act, database } = await site();
    const first = await call();
    database.delayMs = 50;
    assert.equal(await first.hangUp(), 200);
    assert.equal(await act((it) => it.get('ended')), 1);
  });

  it('is charged once, whenever its peer dies after the BYE', async () => {
    for (let delayMs = 0; delayMs <= 50; delayMs += 5) {
      const { cluster, call, database, counts, ends } = await site();
      const first = await call();
      const holder = cluster.holderOf('acc');
      database.delayMs = 10;
      await first.hangUp();
      await cluster.run(delayMs);
      cluster.kill(holder);
      await cluster.run(30_000);
      assert.deepEqual(counts(), [1, 1], `after ${delayMs} ms`);
      assert.deepEqual(new Set(ends.map((it) => JSON.stringify(it))).size, 1);
    }
  });

  it('is charged after an outage that its peer does not survive', async () => {
    const { cluster, call, counts, loaded } = await site();
    const first = await call();
    cluster.stopDatabase();
    await cluster.run(5_000);
    assert.equal(await first.hangUp(), 200);
    cluster.kill(cluster.holderOf('acc'));
    await cluster.run(60_000);
    cluster.startDatabase();
    await cluster.run(2_000);
    assert.deepEqual(counts(), [1, 1]);
    await cluster.run(120_000);
    assert.equal(loaded(), 0);
  });

  it('is charged once if the handler writes after an await', async () => {
    const { cluster, call, writeBehind, stored } = await site({
      ended: ({ session }): unknown => sleep(100).then(() => add(session, 'ended')),
    });
    await (await call()).hangUp();
    await cluster.run(50);
    writeBehind('ended', 10);
    await cluster.run(2_000);
    assert.equal(stored('ended'), 11);
  });

  it('reaches a handler without values once, although the database is down', async () => {
    let runs = 0;
    const { cluster, call } = await site({ ended: () => void (runs += 1) });
    const first = await call();
    cluster.stopDatabase();
    await first.hangUp();
    await cluster.run(3_000);
    assert.equal(runs, 1);
    cluster.startDatabase();
    await cluster.run(5_000);
    assert.equal(runs, 1);
  });

  it('is charged once although both sides of a partition end the call', async () => {
    const { cluster, simulation, call, counts } = await site({
      resumed: (session) => void session.dialogs[0]?.end(),
      alarm: (session) => void session.dialogs[0]?.end(),
    });
    await call();
    const holder = cluster.holderOf('acc');
    const { core } = simulation.peer(holder);
    const dialogs = core.dialogs.size;
    simulation.divide([holder], 400_000, 3_000);
    await cluster.run(500_000);
    assert.deepEqual([dialogs, core.dialogs.size, counts()], [1, 0, [1, 1]]);
  });
});

describe('The start of a call', () => {
  it('is answered and charged together, or neither, whenever its peer dies', async () => {
    const outcomes = new Set<string>();
    for (const isReachable of [true, false])
      for (let delayMs = 2; delayMs <= 30; delayMs += 4) {
        const { cluster, ann, act, database, counts } = await site();
        await act((it) => add(it, 'other'));
        const holder = cluster.holderOf('acc');
        database.delayMs = 10;
        if (!isReachable) database.unreachableFrom.add(holder);
        const call = ann.call(account);
        await cluster.run(delayMs);
        cluster.kill(holder);
        await cluster.run(40_000);
        if (call.state === 'established') await call.hangUp();
        await cluster.run(1_000);
        outcomes.add(`${call.status} ${counts().join()}`);
      }
    assert.deepEqual(outcomes, new Set(['200 1,1', '500 ,']));
  });

  it('is refused after a conflict, and its ended handler cannot write', async () => {
    const { act, writeBehind, call, counts, ends } = await site();
    await act((it) => add(it, 'other'));
    writeBehind('other', 5);
    assert.deepEqual([(await call()).status, counts()], [500, [undefined, undefined]]);
    assert.deepEqual(
      ends.map(({ cause }) => cause),
      ['failed'],
    );
  });

  it('is refused in an outage, and its ended handler can undo a write that was kept after all', async () => {
    const { act, cluster, call, counts } = await site();
    await act((it) => add(it, 'other'));
    cluster.stopDatabase();
    const refused = await call();
    await cluster.run(5_000);
    assert.equal(refused.responses.at(-1)?.reason, 'Session Store Unavailable');
    cluster.startDatabase();
    await cluster.run(2_000);
    assert.deepEqual(counts(), [1, 1]);
  });

  it('can write after a drain has left it behind', async (t) => {
    lowerLimits(t, sessionLimits, { handoverPatienceMs: 1_000, ringingPatienceMs: 2_000 });
    const { cluster, call, act, counts } = await site({
      async sip(request) {
        request.respond({ status: 180 });
        await sleep(request.session.get('other') === 1 ? 2_500 : 10_000);
        add(request.session, 'begun');
        request.accept();
      },
      resumed: () => undefined,
    });
    await act((it) => add(it, 'other'));
    const holder = cluster.holderOf('acc');
    await call();
    cluster.drain(holder);
    await cluster.run(1_500);
    await act((it) => add(it, 'other'));
    const late = await call();
    await cluster.run(5_000);
    assert.notEqual(cluster.holderOf('acc'), holder);
    assert.equal(await act((it) => add(it, 'other')), 3);
    await cluster.run(6_000);
    assert.deepEqual([late.status, counts()[0]], [200, 2]);
  });
});

describe('An alarm in a database', () => {
  const ring: EmbeddedApplication = { alarm: (session, name) => void add(session, name) };

  it('is punctual although its session has left memory', async () => {
    const runs: unknown[] = [];
    const { act, cluster, loaded } = await site({
      alarm: (session) => void runs.push([session.name, Date.now()]),
    });
    const atMs = cluster.now() + 600_000;
    await act((it) => {
      it.setAlarm('a', atMs);
    });
    await cluster.run(300_000);
    assert.equal(loaded(), 0);
    await cluster.run(400_000);
    const [[name, ranMs]] = runs as [[string, number]];
    assert.deepEqual([runs.length, name, ranMs >= atMs && ranMs < atMs + 10], [1, 'acc', true]);
  });

  it('fires once after all peers have restarted, for each of many sessions', async () => {
    const { act, cluster, restartAll, stored, count } = await site(ring);
    const names = Array.from({ length: 300 }, (_, at) => `acc${at}`);
    for (const name of names)
      await act((it) => {
        it.setAlarm('a', Date.now() + 4_000);
      }, name);
    await restartAll();
    await cluster.run(20_000);
    assert.deepEqual(new Set(names.map((name) => stored('a', name))), new Set([1]));
    assert.equal(count('fired', 'module_alarms'), names.length);
  });

  it('is woken by another peer if its owner cannot reach the database', async () => {
    const { act, cluster, database, stored } = await site(ring);
    await act((it) => {
      it.setAlarm('a', Date.now() + 200_000);
    });
    database.unreachableFrom.add(cluster.holderOf('acc'));
    await cluster.run(210_000);
    assert.equal(stored('a'), 1);
  });

  it('does not run twice at once while its handler takes long', async () => {
    let runs = 0;
    const { act, cluster, snapshotOf } = await site({ alarm: () => (runs++, sleep(200_000)) });
    await act((it) => {
      it.setAlarm('a', Date.now());
    });
    await cluster.run(210_000);
    assert.deepEqual([runs, snapshotOf('acc').entries], [1, []]);
  });

  it('stores the time of its next attempt before it runs', async () => {
    const seen: unknown[] = [];
    const it = await site({
      alarm() {
        const [atMs] = JSON.parse(new Map(it.snapshotOf('acc').entries).get('w:a')!) as [number];
        seen.push(Math.round((atMs - Date.now()) / 1_000));
        it.cluster.kill(it.cluster.holderOf('acc'));
      },
    });
    await it.act((session) => {
      session.setAlarm('a', Date.now() + 100);
    });
    await it.cluster.run(10_000);
    assert.deepEqual(seen, [1, 2]);
  });

  it('ends a call while the database is down, and others wait for its return', async () => {
    const names: unknown[] = [];
    const { act, cluster, call } = await site({
      alarm: (session) => void (names.push(session.name), session.dialogs[0]?.end()),
    });
    const first = await call();
    for (const name of ['acc', 'accidle'])
      await act((it) => {
        it.setAlarm('a', Date.now() + 10_000);
      }, name);
    cluster.stopDatabase();
    await cluster.run(600_000);
    assert.deepEqual([first.state, names], ['ended', ['acc']]);
    cluster.startDatabase();
    await cluster.run(3_000);
    assert.deepEqual(names, ['acc', 'accidle']);
  });
});

it('resumed sees the values, also if the database was down at the takeover', async () => {
  const seen: unknown[] = [];
  const { cluster, call } = await site({
    resumed: (it) => void seen.push([it.name, it.get('begun')]),
  });
  await call();
  cluster.stopDatabase();
  cluster.kill(cluster.holderOf('acc'));
  await cluster.run(20_000);
  cluster.startDatabase();
  await cluster.run(2_000);
  assert.deepEqual(seen, [['acc', 1]]);
});
