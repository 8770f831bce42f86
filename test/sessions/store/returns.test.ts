import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { ownerOf } from '../../../src/cluster/affinity/key-overrides.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { Session } from '../../../src/sessions/module/interface.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { ReplicaPlacement } from '../../../src/sessions/replication/replica-placement.ts';
import type { ClusterOptions } from '../../../src/testing/interface.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { add, storedSite, type Step } from './stored-site.ts';

const names = Array.from({ length: 12 }, (_, at) => `acc${at}`);
const remind = (session: Session): void => session.setAlarm('a', Date.now() + 300);
const begin: Step = (session) => {
  add(session, 'n');
  remind(session);
};

/** Starts one peer with sessions that have frequent alarms, and then a second one. */
async function site(options: ClusterOptions = {}, step: Step = begin) {
  const runs = new Map<string | undefined, number>();
  const started = await storedSite(
    () => ({
      sip: (request) => void request.accept(),
      async alarm(session) {
        await sleep(15);
        runs.set(session.name, (runs.get(session.name) ?? 0) + 1);
        add(session, 'alarms');
        if (session.get('ends') === undefined) remind(session);
      },
    }),
    { peers: 1, ...options },
  );
  const { cluster, simulation, act } = started;
  for (const name of names) await act(step, name);
  const [first] = cluster.instances as [string];
  const second = await cluster.start();
  const owned = () =>
    names.filter((it) => ownerOf(digestOf(it), simulation.peer(first).core.view()) === second);
  const moved = () => names.filter((it) => cluster.holderOf(it) === second);
  return { ...started, runs, first, second, owned, moved };
}

describe('A busy session in a database', () => {
  for (const seed of [1, 2, 3])
    it(`moves to an added peer, and no request or alarm fails or counts twice (seed ${seed})`, async () => {
      const { cluster, database, pathOf, act, stored, count, runs, owned, moved } = await site({
        seed,
        timing: 'erratic',
      });
      database.delayMs = 3 * seed;
      await cluster.run(28_000);
      assert.deepEqual(moved(), []);
      const step: Step = async (it) => (await sleep(30), add(it, 'n'));
      const responses: Promise<Response>[] = [];
      for (let round = 0; round < 300; round++) {
        for (const name of names)
          responses.push(cluster.fetch(pathOf(step, name), { method: 'POST' }));
        await cluster.run(25);
      }
      const statuses = (await Promise.all(responses)).map(({ status }) => status);
      for (const name of names) await act((it) => add(it, 'ends'), name);
      await cluster.run(3_000);
      assert.deepEqual(new Set(statuses), new Set([200]));
      assert.deepEqual([moved(), count('returned', 'sessions')], [owned(), owned().length]);
      assert.notDeepEqual(moved(), []);
      for (const name of names)
        assert.deepEqual([stored('n', name), stored('alarms', name)], [301, runs.get(name)]);
    });

  for (const fault of ['kill', 'leave'] as const)
    it(`returns after a ${fault} and a start, if only requests keep it busy`, async () => {
      const { cluster, act, second, owned, moved } = await site({}, (it) => add(it, 'n'));
      const use = async (rounds: number): Promise<void> => {
        for (let round = 0; round < rounds; round++) {
          for (const name of names) await act((it) => add(it, 'n'), name);
          await cluster.run(5_000);
        }
      };
      await use(10);
      cluster[fault](second);
      await use(12);
      await cluster.start(second);
      await use(12);
      assert.deepEqual(moved(), owned());
    });

  it('moves at a limited rate', async (t) => {
    lowerLimits(t, sessionLimits, { returnBatchSessions: 1 });
    const { cluster, count, owned, moved } = await site();
    let most = 0;
    for (let step = 0, before = 0; step < 200; step++, before = moved().length) {
      await cluster.run(200);
      most = Math.max(most, moved().length - before);
    }
    assert.ok(most <= 2 && owned().length > 2 && count('returns-limit', 'sessions') > 0);
    assert.deepEqual(moved(), owned());
  });

  it('stays while it has a pending timer', async () => {
    const step: Step = (it) => {
      remind(it);
      setTimeout(() => add(it, 'n'), 600_000).unref();
    };
    const { cluster, moved } = await site({}, step);
    await cluster.run(60_000);
    assert.deepEqual(moved(), []);
  });

  it('stays for the work that its timer has begun, and moves a minute later', async () => {
    const work = Promise.withResolvers<undefined>();
    const { cluster, stored, owned, moved } = await site({}, (it) => {
      remind(it);
      setTimeout(() => void work.promise.then(() => add(it, 'n')), 45_000);
    });
    await cluster.run(55_000);
    work.resolve(undefined);
    await cluster.run(1_000);
    for (const name of names) assert.equal(stored('n', name), 1);
    await cluster.run(65_000);
    assert.deepEqual(moved(), owned());
  });

  it('stays while code outside its handlers uses it', async () => {
    const kept: Session[] = [];
    const { cluster, moved } = await site({}, (...given) => (kept.push(given[0]), begin(...given)));
    for (let round = 0; round < 6; round++) {
      for (const session of kept) add(session, 'n');
      await cluster.run(10_000);
    }
    assert.deepEqual(moved(), []);
  });

  it('stays if the module writes from work that no handler awaits, although that work has had a timeout', async () => {
    const { cluster, act, moved } = await site();
    const work = Promise.withResolvers<undefined>();
    await act((it) => {
      const timeout = setTimeout(work.reject, 5_000);
      void work.promise.then(() => clearTimeout(timeout)).then(() => add(it, 'n'));
    }, names[0]);
    work.resolve(undefined);
    await cluster.run(45_000);
    assert.deepEqual(moved(), []);
  });

  it('stays while it has a call, a stream or a slow handler, and moves afterwards', async () => {
    const { cluster, pathOf, act, owned, moved } = await site();
    await cluster.run(5_000);
    const [called, streaming, slow, ...free] = owned() as [string, string, string];
    const call = cluster.phone('sip:ann@192.0.2.1').call(`sip:${called}@sailring.test`);
    const socket = await cluster.webSocket(
      pathOf(() => ({ status: 101, webSocket: () => undefined }), streaming),
    );
    await cluster.run(20_000);
    const result = act(async (it) => (await sleep(20_000), add(it, 'n')), slow);
    await cluster.run(15_000);
    assert.deepEqual([moved(), socket.closeCode], [free, undefined]);
    assert.deepEqual([await result, await call.hangUp()], [2, 200]);
    await socket.close();
    await cluster.run(sessionLimits.returnRetryMs + 5_000);
    assert.deepEqual(moved(), owned());
  });

  for (const obstacle of ['is draining', 'cannot reach the database'])
    it(`stays while its owner ${obstacle}`, async () => {
      const { cluster, database, second, moved } = await site();
      if (obstacle === 'is draining') cluster.drain(second);
      else database.unreachableFrom.add(second);
      await cluster.run(50_000);
      assert.deepEqual(moved(), []);
    });

  it('stays while the database is down', async () => {
    const { cluster, count } = await site();
    cluster.stopDatabase();
    await cluster.run(50_000);
    assert.equal(count('resumed', 'sessions'), 0);
  });

  it('stays if its values are in replicated memory', async () => {
    const { cluster, moved } = await site({ store: 'memory' });
    await cluster.run(60_000);
    assert.deepEqual(moved(), []);
  });

  it('moves only once between peers that take each other for its owner', async (t) => {
    const { cluster, simulation, count, first, second } = await site();
    const otherOf = new Map([
      [simulation.peer(first).core.sessions!.placement, second],
      [simulation.peer(second).core.sessions!.placement, first],
    ]);
    t.mock.method(ReplicaPlacement.prototype, 'homeOf', function (this: ReplicaPlacement) {
      return otherOf.get(this);
    });
    await cluster.run(200_000);
    assert.equal(count('returned', 'sessions'), names.length);
  });
});
