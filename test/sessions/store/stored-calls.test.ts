import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { sessionPages } from '../../../src/host/admin/session-pages.ts';
import type { Page } from '../../../src/sessions/catalog/listings.ts';
import { importErrorOf, type SessionData } from '../../../src/sessions/catalog/session-data.ts';
import type { EmbeddedApplication, Session } from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import type { ClusterOptions } from '../../../src/testing/interface.ts';
import { itemsOf, storedSite } from './stored-site.ts';

const uri = 'sip:sales@sailring.test';

function promiseCallback(session: Session): void {
  session.set('number', 42);
  session.setAlarm('callback', Date.now() + 60_000);
}

/** Starts a module whose calls have no routing key. By default, it confirms a callback and rejects the call. */
async function site(more: EmbeddedApplication = {}, options?: ClusterOptions) {
  const fired: unknown[] = [];
  const started = await storedSite(
    () => ({
      async sip(request) {
        if (request.method !== 'INVITE') return;
        promiseCallback(request.session);
        await request.session.sync();
        request.respond({ status: 486 });
      },
      alarm: (session) => void fired.push(session.get('number')),
      ...more,
    }),
    options,
  );
  const { cluster, database, simulation } = started;
  const ann = cluster.phone('sip:ann@192.0.2.1');
  const call = async (waitMs = 200) => {
    const placed = ann.call(uri);
    await cluster.run(waitMs);
    return placed;
  };
  const rows = () => database.tables.list('', undefined, 100).length;
  const held = () => simulation.running.filter(({ core }) => core.sessions!.store.status.held > 0);
  return { ...started, call, fired, rows, held };
}

describe('The session of a call without a routing key', () => {
  for (const peers of [1, 3])
    it(`is stored by sync(), and its alarm fires once after a restart of ${peers} peers`, async () => {
      const { cluster, call, fired, rows, restartAll } = await site({}, { peers });
      assert.deepEqual([(await call()).status, rows()], [486, 1]);
      await restartAll();
      await cluster.run(120_000);
      await restartAll();
      await cluster.run(120_000);
      assert.deepEqual(fired, [42]);
    });

  it('fires an alarm that has become due while no peer ran', async () => {
    const { cluster, call, fired } = await site({}, { peers: 1 });
    await call();
    const [name] = cluster.instances;
    cluster.drain(name!);
    await cluster.run(120_000);
    cluster.kill(name!);
    assert.deepEqual(fired, []);
    await cluster.start(name);
    await cluster.run(5_000);
    assert.deepEqual(fired, [42]);
  });

  for (const fault of ['kill', 'drain', 'leave'] as const)
    it(`fires its alarm once after a ${fault}, and then leaves the database`, async () => {
      const { cluster, call, fired, rows, held } = await site({
        alarm(session) {
          fired.push(session.get('number'));
          session.clear();
        },
      });
      await call();
      cluster[fault](held()[0]!.name);
      await cluster.run(200_000);
      assert.deepEqual([fired, rows(), held().length], [[42], 0, 0]);
    });

  it('is stored if the module has placed the call', async () => {
    const { cluster, act, fired, restartAll } = await site();
    const bob = cluster.phone('sip:bob@192.0.2.2');
    await act(async (_session, _request, context) => {
      const { session } = (await context.call({ uri: bob.uri })).dialog!;
      promiseCallback(session);
      await session.sync();
    });
    await restartAll();
    await cluster.run(120_000);
    assert.deepEqual(fired, [42]);
  });

  it('is stored without sync() once an alarm has outlasted the call', async () => {
    const { cluster, call, fired, rows, restartAll } = await site({
      sip: (request) => promiseCallback(request.accept().session),
    });
    const first = await call(5_000);
    assert.equal(rows(), 0);
    await first.hangUp();
    await cluster.run(200);
    await restartAll();
    await cluster.run(120_000);
    assert.deepEqual(fired, [42]);
  });

  it('does not get an alarm back that was deleted after sync()', async () => {
    const { cluster, call, fired, restartAll } = await site({
      async sip(request) {
        promiseCallback(request.session);
        await request.session.sync();
        request.accept();
      },
      ended: ({ session }) => session.setAlarm('callback', undefined),
    });
    await (await call()).hangUp();
    await cluster.run(200);
    await restartAll();
    await cluster.run(120_000);
    assert.deepEqual(fired, []);
  });

  const counting: EmbeddedApplication = {
    async sip(request) {
      if (request.method === 'ACK') return;
      const count = Number(request.session.get('count') ?? 0) + 1;
      request.session.set('count', count);
      await request.session.sync();
      if (request.method === 'INVITE') request.accept();
      else request.respond({ status: 200, headers: [['X-Count', String(count)]] });
    },
  };

  it('has its confirmed values for the next request with its Call-ID after a restart', async () => {
    const { cluster, call, restartAll } = await site(counting);
    const first = await call();
    await restartAll();
    await cluster.run(1_000);
    assert.equal((await first.send({ method: 'INFO' })).header('X-Count'), '2');
  });

  it('does not overwrite its backup after its primary and its replica have failed together', async () => {
    const { cluster, simulation, call } = await site(counting);
    const first = await call();
    await first.send({ method: 'INFO' });
    const hasCopy = ({ core }: (typeof simulation.running)[0]): boolean => {
      const { held, copies } = core.sessions!.store.status;
      return held + copies > 0;
    };
    for (const { name } of simulation.running.filter(hasCopy)) cluster.kill(name);
    await cluster.run(20_000);
    assert.equal((await first.send({ method: 'INFO' })).status, 481);
    assert.equal((await first.send({ method: 'INFO' })).header('X-Count'), '3');
  });

  for (const isRestarted of [false, true])
    it(`leaves the database when it is idle, ${isRestarted ? 'despite' : 'without'} restarts`, async () => {
      const { cluster, call, rows, restartAll } = await site({}, { peers: 1 });
      await call();
      await cluster.run(applicationLimits.sessionIdleMs / 2);
      assert.equal(rows(), 1);
      for (let round = 0; round < 2; round++) {
        if (isRestarted) await restartAll();
        await cluster.run(applicationLimits.sessionIdleMs / 3);
      }
      assert.equal(rows(), 0);
    });

  it('costs the database nothing if its alarm ends with the call', async () => {
    const { cluster, call, count } = await site({
      async sip(request) {
        await request.session.sync();
        promiseCallback(request.session);
        request.respond({ status: 180 });
        await sleep(3_000);
        request.accept();
      },
      ended: ({ session }) => session.setAlarm('callback', undefined),
    });
    assert.equal(await (await call(5_000)).hangUp(), 200);
    await cluster.run(120_000);
    assert.deepEqual([count('load'), count('check'), count('commit')], [0, 0, 0]);
  });

  it('fails sync() while the database is down, and stores its alarm afterwards', async () => {
    const { cluster, call, rows } = await site();
    cluster.stopDatabase();
    assert.equal((await call(5_000)).reason, 'Session Store Unavailable');
    cluster.startDatabase();
    await cluster.run(3_000);
    assert.equal(rows(), 1);
  });

  it('keeps its call and its values while the database is down', async () => {
    const { cluster, call, fired, held } = await site({
      async sip(request) {
        promiseCallback(request.session);
        await request.session.sync();
        request.accept();
      },
    });
    const first = await call();
    cluster.stopDatabase();
    cluster.kill(held()[0]!.name);
    await cluster.run(120_000);
    assert.deepEqual([fired, await first.hangUp()], [[42], 200]);
    cluster.startDatabase();
    await cluster.run(120_000);
    assert.deepEqual(fired, [42]);
  });

  it('delays an alarm that crashes its only peer again and again', async () => {
    let runs = 0;
    const { cluster, call } = await site(
      {
        alarm() {
          runs++;
          cluster.kill(cluster.instances[0]!);
        },
      },
      { peers: 1 },
    );
    const [name] = cluster.instances;
    await call();
    for (let second = 0; second < 180; second++) {
      await cluster.run(1_000);
      if (cluster.instances.length === 0) await cluster.start(name);
    }
    assert.ok(runs >= 3 && runs <= 8, `${runs} runs`);
  });

  for (const isHeld of [true, false])
    it(`can be read and deleted by its listed digest, ${isHeld ? 'in memory' : 'as a mere backup'}`, async () => {
      const { cluster, simulation, call, fired, rows, restartAll } = await site();
      await call();
      if (!isHeld) {
        for (const { name, core } of simulation.running) {
          const { held, copies } = core.sessions!.store.status;
          if (held + copies > 0) cluster.kill(name);
        }
        await cluster.run(20_000);
      }
      const { catalog, view } = simulation.running[0]!.core;
      const routes = sessionPages({ catalog, view, keys: () => assert.fail() }, () => undefined);
      await import('../../../src/host/admin/openapi/shapes.ts');
      const post = async (action: string, body: object) => {
        const route = routes.find(({ path }) => path === `/sessions/${action}`)!;
        const request = { by: 'test', body: () => Promise.resolve(JSON.stringify(body)) };
        const reply = route.serve(request as Parameters<typeof route.serve>[0]);
        await cluster.run(2_000);
        const { status, body: text } = await reply;
        return { status, ...(JSON.parse(text) as SessionData & { sessions: Page }) };
      };
      const { digest } = (await post('list', {})).sessions[0]!;
      assert.deepEqual((await post('get', { digest })).values, [{ name: 'number', value: 42 }]);
      assert.equal((await post('set', { digest, name: 'number', value: 1 })).status, 409);
      const { values, alarms } = await post('delete', { digest, name: 'number' });
      assert.deepEqual([values, alarms!.length, rows()], [[], 1, 1]);
      assert.deepEqual([(await post('delete', { digest })).status, rows()], [200, 0]);
      assert.equal((await post('get', { digest })).status, 404);
      await cluster.run(60_000);
      await restartAll();
      await cluster.run(60_000);
      assert.deepEqual([fired, rows()], [[], 0]);
    });

  it('can be exported and imported', async () => {
    const { cluster, simulation, call, fired, database } = await site();
    await call();
    const { catalog } = simulation.running[0]!.core;
    const exporting = itemsOf(catalog!.pages({ prefix: '', hasData: true }));
    await cluster.run(1_000);
    const sessions = (await exporting).flat();
    assert.deepEqual(sessions.map(importErrorOf), [undefined]);
    const names = cluster.instances;
    for (const name of names) cluster.kill(name);
    const key = sessions[0]!.digest;
    const { version, entries } = database.tables.load([{ key, known: undefined, receipts: [] }])[0]!
      .snapshot!;
    const emptied = { name: undefined, receipts: [], wakeUnixMs: undefined, isEmpty: true };
    const changes = entries.map(([name]) => [name, null] as const);
    database.tables.commit([{ ...emptied, key, from: version, to: 'empty', changes, atUnixMs: 0 }]);
    await cluster.start(names[0]);
    const importing = simulation.running[0]!.core.catalog!.import(sessions, false);
    await cluster.run(120_000);
    assert.deepEqual([await importing, fired], [['changed'], [42]]);
  });
});
