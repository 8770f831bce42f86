import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { EmbeddedApplication, Session } from '../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../src/sessions/module/limits.ts';
import { simulate } from '../../src/testing/index.ts';
import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import { keyedSite } from './keyed-site.ts';

/** Starts a module whose requests run a test's function, and which records each run of an alarm. */
async function site(handler?: EmbeddedApplication['alarm'], peers = 3) {
  const runs: { id: string; instance: string; name: string; atMs: number }[] = [];
  let action: (session: Session) => unknown;
  const started = await keyedSite(
    ({ instance }) => ({
      http: ({ session }) => ({
        status: 200,
        body: JSON.stringify({ instance, result: action(session) }),
      }),
      alarm(session, name, run) {
        runs.push({ ...run, instance, name, atMs: Date.now() });
        return handler?.(session, name, run);
      },
    }),
    { peers },
  );
  const act = async (step: (session: Session) => void, key = 'a') => {
    action = step;
    const response = await started.browser.fetch(`/?key=${key}`);
    return (response.ok ? await response.json() : { status: response.status }) as {
      instance: string;
      result: number;
    };
  };
  const set = (name: string, delayMs: number, key = 'a') =>
    act((it) => it.setAlarm(name, Date.now() + delayMs), key);
  return { ...started, runs, act, set };
}

describe('An alarm', () => {
  it('fires once at its latest time, unless it was deleted, and leaves no session behind', async () => {
    const { cluster, time, runs, act, set } = await site();
    for (const name of ['late', 'deleted', 'early']) await set(name, 1_000);
    await act((it) => it.setAlarm('late', new Date(Date.now() + 2_000)));
    await act((it) => it.setAlarm('deleted', undefined));
    await set('past', -1e9);
    const { result: dueMs } = await act((it) => it.getAlarm('late'));
    await time.run(5_000);
    assert.deepEqual(
      runs.map(({ name }) => name),
      ['past', 'early', 'late'],
    );
    assert.ok(runs[2].atMs >= dueMs && runs[2].atMs < dueMs + 10);
    assert.ok(cluster.running.every(({ application }) => application.sessions.status.held === 0));
  });

  it('fires at a time that a test has taken from the cluster', async () => {
    const names: string[] = [];
    const cluster = await simulate(() => ({
      http({ session, target }) {
        session.setAlarm('x', Number(target.slice(1)));
        return { status: 204 };
      },
      alarm: (_, name) => void names.push(name),
    }));
    await cluster.fetch(`/${cluster.now() + 1_000}`);
    await cluster.run(900);
    assert.deepEqual(names, []);
    await cluster.run(200);
    assert.deepEqual(names, ['x']);
  });

  const faults: Record<string, (cluster: SimulatedCluster<unknown>, name: string) => void> = {
    crash: (cluster, name) => cluster.kill(name, 'process', 3_000),
    pause: (cluster, name) => cluster.standStill(name, 9_000, 3_000),
    drain: (cluster, name) => cluster.drain(name),
  };
  for (const [fault, strike] of Object.entries(faults)) {
    for (const peers of [2, 3])
      it(`fires once, at the new primary, after a ${fault} among ${peers} peers`, async () => {
        const { cluster, time, runs, set } = await site(undefined, peers);
        const { instance } = await set('x', 2_000);
        strike(cluster, instance);
        await time.run(25_000);
        assert.deepEqual(
          runs.map((it) => it.instance === instance),
          [false],
        );
      });

    it(`changes its session once if a ${fault} meets its handler`, async () => {
      const { cluster, time, runs, act, set } = await site(async (session) => {
        await sleep(4_000);
        session.set('count', Number(session.get('count') ?? 0) + 1);
      });
      const { instance } = await set('x', 0);
      await time.run(100);
      strike(cluster, instance);
      await time.run(25_000);
      assert.equal(runs.length, fault === 'drain' ? 1 : 2);
      assert.equal(new Set(runs.map(({ id }) => id)).size, 1);
      assert.equal((await act((it) => it.get('count'))).result, 1);
    });
  }

  for (const written of ['count', 'last', 'other'])
    for (const isPeriodic of [false, true])
      it(`counts once if a request writes "${written}" while its ${isPeriodic ? 'periodic' : 'only'} run is paused`, async () => {
        const add = (session: Session, name: string): void =>
          session.set(name, Number(session.get(name) ?? 0) + 1);
        const { cluster, time, act, set } = await site(async (session, name) => {
          await sleep(4_000);
          add(session, 'count');
          session.set('last', Date.now());
          if (isPeriodic) session.setAlarm(name, Date.now() + 60_000);
        });
        const { instance } = await set('x', 0);
        await time.run(100);
        cluster.standStill(instance, 6_000, 3_000);
        await time.run(4_000);
        assert.notEqual((await act((it) => add(it, written))).instance, instance);
        await time.run(25_000);
        assert.equal((await act((it) => it.get('count'))).result, written === 'count' ? 2 : 1);
        assert.equal((await act((it) => it.getAlarm('x') !== undefined)).result, isPeriodic);
      });

  for (const [peers, runCount] of [
    [1, 1],
    [3, 2],
  ])
    it(`writes once if a short pause meets each of its runs among ${peers} peers`, async () => {
      const { cluster, time, runs, logs, act, set } = await site(async (session) => {
        cluster.standStill(runs[0].instance, 1_800, 3_000);
        await sleep(500);
        session.set('count', Number(session.get('count') ?? 0) + 1);
      }, peers);
      await set('x', 100);
      await time.run(25_000);
      assert.deepEqual([runs.length, logs], [runCount, []]);
      assert.equal((await act((it) => it.get('count'))).result, 1);
    });

  it('is repeated with a growing delay while its handler throws', async (t) => {
    lowerLimits(t, applicationLimits, { alarmRetryMsMax: 4_000 });
    const { time, runs, set, logs, count } = await site((_session, _name, { failures }) => {
      if (failures < 4) throw new Error('not yet');
    });
    await set('x', 0);
    await time.run(20_000);
    assert.deepEqual(
      runs.map(({ atMs }) => Math.round((atMs - runs[0].atMs) / 1_000)),
      [0, 1, 3, 7, 11],
    );
    assert.match(logs[0], /failed on the alarm "x": Error: not yet/u);
    assert.equal(count('module_alarms', 'handler-error'), 4);
  });

  it('is repeated if its handler never ends', async (t) => {
    lowerLimits(t, applicationLimits, { alarmHandlerMs: 2_000 });
    const { time, runs, set, count } = await site(() => new Promise(() => undefined));
    await set('x', 0);
    await time.run(4_000);
    assert.deepEqual([runs.length, count('module_alarms', 'timeout')], [2, 1]);
  });

  it('can be set again by its handler, whose runs do not overlap', async () => {
    const { time, runs, set } = await site(async (session, name) => {
      if (session.getAlarm(name) === undefined) session.setAlarm(name, 0);
      await sleep(1_000);
    });
    await set('x', 0);
    await time.run(3_500);
    assert.equal(runs.length, 4);
  });

  it('keeps its session from expiry until it has fired', async (t) => {
    lowerLimits(t, applicationLimits, { sessionIdleMs: 1_000 });
    const { cluster, time, runs, act, set } = await site(undefined, 1);
    await act((it) => it.set('plain', 1));
    await act((it) => it.set('timed', 1, { lifeMs: 2_000 }));
    await set('x', 20_000);
    await time.run(30_000);
    assert.deepEqual([runs.length, cluster.peer('p1').application.sessions.status.held], [1, 0]);
  });

  it('is rejected with its cause at the limit, or for an invalid time', async (t) => {
    lowerLimits(t, applicationLimits, { alarmsPerSessionMax: 2 });
    const { set, logs, count } = await site(undefined, 1);
    for (const name of ['a', 'b', 'a', 'c']) await set(name, 9_000);
    await set('a', NaN);
    assert.match(logs[0], /RangeError: .*"c": the session has the maximum of 2 alarms/u);
    assert.match(logs[1], /TypeError: Cannot set the alarm "a" to NaN/u);
    assert.equal(count('module_alarms', 'limit'), 1);
  });

  it('waits at a version of the module without the handler, which cannot set one', async () => {
    const applications = new Map<string, EmbeddedApplication>();
    const fired = [];
    const { browser, time, logs, count } = await keyedSite(({ instance }) => {
      const http: EmbeddedApplication['http'] = ({ session }) => {
        session.setAlarm('x', Date.now() + 1_000);
        return { status: 200, body: instance };
      };
      return applications.set(instance, { http, alarm: () => undefined }).get(instance);
    });
    const primary = applications.get(await (await browser.fetch('/?key=a')).text());
    delete primary.alarm;
    await time.run(2_000);
    await browser.fetch('/?key=a');
    assert.match(logs[0], /return an alarm handler/u);
    primary.alarm = (_, name) => void fired.push(name);
    await time.run(5_000);
    assert.deepEqual([fired, count('module_alarms', 'no-handler')], [['x'], 1]);
  });
});
