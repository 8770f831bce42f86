import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { sessionShape } from '../../../src/sessions/catalog/shape.ts';
import type { Session } from '../../../src/sessions/module/interface.ts';
import { StoreFault } from '../../../src/sessions/store/driver.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { storeLimits } from '../../../src/sessions/store/limits.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { add, itemsOf, storedSite, type Step } from './stored-site.ts';

const hourMs = 3_600_000;

describe('Values in a database', () => {
  it('are committed before the response, and survive all peers', async () => {
    const { act, stored, restartAll } = await storedSite();
    assert.equal(await act((it) => add(it, 'n', 5)), 5);
    assert.equal(stored('n'), 5);
    await restartAll();
    assert.deepEqual(await act((it) => [it.name, add(it, 'n')]), ['acc', 6]);
  });

  it('keep any text in names and values', async () => {
    const { act, restartAll } = await storedSite();
    const texts = ['a\0b', '\ud800', '\udc00', '"; DROP TABLE entries; --', ''];
    await act((it) => {
      texts.forEach((text) => it.set(text, text));
    });
    await restartAll();
    assert.deepEqual(await act((it) => texts.map((text) => it.get(text))), texts);
  });

  it('count once although replies are lost', async () => {
    const { act, database, stored, count } = await storedSite();
    database.lostReplyShare = 0.4;
    for (let n = 1; n <= 20; n++) assert.equal(await act((it) => add(it, 'n')), n);
    assert.equal(stored('n'), 20);
    assert.ok(count('failed-operation') > 0);
  });

  it('are never read stale or overwritten after another writer', async () => {
    for (const step of [(it) => it.get('n'), (it) => add(it, 'n')] satisfies Step[]) {
      const { act, writeBehind, stored } = await storedSite();
      await act((it) => add(it, 'n'));
      writeBehind('n', 10);
      assert.deepEqual([await act(step), stored('n')], ['503', 10]);
      // After a conflict, the check comes before the handler.
      writeBehind('n', 20);
      assert.equal(await act((it) => add(it, 'n')), 21);
    }
  });

  it('never take the second half of a handler whose first half was fenced', async () => {
    const { act, writeBehind, stored, count } = await storedSite();
    await act((it) => add(it, 'n'));
    writeBehind('n', 10);
    let error: Error | undefined;
    const result = await act(async (it) => {
      it.set('debit', 1);
      await sleep(100);
      try {
        it.set('credit', 1);
      } catch (thrown) {
        error = thrown as Error;
      }
    });
    assert.deepEqual([result, stored('debit'), stored('credit')], ['503', undefined, undefined]);
    assert.deepEqual([error?.name, count('conflict')], ['SessionStoreError', 1]);
  });

  it('can be listed and cleared, without the expired ones', async () => {
    const { act, cluster, snapshotOf } = await storedSite();
    await act((it) => {
      for (const name of ['b:2', 'a', 'b:1']) it.set(name, 1);
      it.set('b:short', 1, { lifeMs: 10 });
    });
    await cluster.run(20);
    assert.deepEqual(await act((it) => [it.list(), it.list('b:')]), [
      ['a', 'b:1', 'b:2'],
      ['b:1', 'b:2'],
    ]);
    await act((it) => {
      it.clear();
    });
    assert.deepEqual(snapshotOf('acc').entries, []);
  });

  it('leave no row for a key that is only read', async () => {
    const { act, snapshotOf, count } = await storedSite();
    await act((it) => it.get('n'));
    assert.deepEqual([snapshotOf('acc').version, count('commit')], ['', 0]);
  });

  it('stay in memory for a session that has only a Call-ID', async () => {
    const { cluster, count } = await storedSite((context) => ({
      async sip(request) {
        add(request.session, 'n');
        request.accept();
        const { dialog } = await context.call({ uri: 'sip:bob@192.0.2.2' });
        add(dialog!.session, 'n');
      },
    }));
    const bob = cluster.phone('sip:bob@192.0.2.2');
    cluster.stopDatabase();
    const call = cluster.phone('sip:ann@192.0.2.1').call('sip:other@sailring.test');
    await cluster.run(1_000);
    assert.deepEqual([call.status, bob.calls.length, count('load')], [200, 1, 0]);
  });

  it('fail only the session whose data the database rejects', async () => {
    const { act, database, stored, count } = await storedSite(undefined, { peers: 1 });
    const { tables } = database;
    const commit = tables.commit.bind(tables);
    tables.commit = (batch) => {
      if (batch.some(({ name }) => name === 'acc2')) throw new StoreFault('data', 'a trigger');
      return commit(batch);
    };
    const names = ['acc0', 'acc1', 'acc2', 'acc3', 'acc4'];
    const results = await Promise.all(names.map((name) => act((it) => add(it, 'n'), name)));
    assert.deepEqual([results, count('rejected')], [[1, 1, '503', 1, 1], 1]);
    assert.deepEqual([await act((it) => it.list(), 'acc2'), stored('n', 'acc4')], [[], 1]);
  });
});

describe('A database that is down', () => {
  it('fails the handlers that use values, and no other', async () => {
    const { act, cluster, simulation, stored } = await storedSite();
    await act((it) => add(it, 'n'));
    cluster.stopDatabase();
    assert.equal(await act((it) => add(it, 'n')), '503');
    await cluster.run(5_000);
    const sinceMs = cluster.now();
    const steps: Step[] = [(it) => add(it, 'n'), (it) => it.get('n'), () => 'plain'];
    for (const name of ['acc', 'accunknown'])
      assert.deepEqual(await Promise.all(steps.map((it) => act(it, name))), [
        '503',
        '503',
        'plain',
      ]);
    assert.ok(cluster.now() - sinceMs < 100, 'no request waits for the database');
    for (const { core, status } of simulation.running) {
      assert.deepEqual(core.database!.status.outage, {
        kind: 'unreachable',
        cause: 'connection refused',
      });
      assert.equal(status, 'ready');
    }
    cluster.startDatabase();
    await cluster.run(500);
    // The write whose outcome was unknown has been retried, and the one that threw has not.
    assert.deepEqual([stored('n'), await act((it) => add(it, 'n'))], [2, 3]);
  });

  it('fails no request if it is back within downMs', async () => {
    const { act, cluster } = await storedSite();
    cluster.stopDatabase();
    const result = act((it) => add(it, 'n'));
    await cluster.run(storeLimits.downMs - 500);
    cluster.startDatabase();
    assert.equal(await result, 1);
  });

  it('is not mistaken for a pause of the peer', async () => {
    const { act, cluster, count } = await storedSite(undefined, { peers: 1 });
    const result = await act((it) => {
      add(it, 'n');
      setImmediate(() => cluster.standStill(cluster.instances[0]!, 2_500));
      return sleep(5);
    });
    assert.deepEqual([result, count('down')], [undefined, 0]);
  });

  it('still serves reads if it is only full', async () => {
    const { act, database, simulation } = await storedSite(undefined, { peers: 1 });
    await act((it) => add(it, 'n'));
    database.isFull = true;
    assert.equal(await act((it) => add(it, 'n'), 'acc2'), '503');
    assert.deepEqual([await act((it) => add(it, 'n')), await act((it) => it.get('n'))], ['503', 1]);
    assert.equal(simulation.running[0]!.core.database!.status.outage?.kind, 'full');
  });

  it('lets at most waitingLoadsMax sessions wait', async (t) => {
    lowerLimits(t, storeLimits, { waitingLoadsMax: 2 });
    const { act, cluster, count } = await storedSite(undefined, { peers: 1 });
    cluster.stopDatabase();
    const results: Promise<unknown>[] = [];
    for (const name of ['acc1', 'acc2', 'acc3']) {
      results.push(act((it) => add(it, 'n'), name));
      await cluster.run(50);
    }
    cluster.startDatabase();
    assert.deepEqual(await Promise.all(results), [1, 1, '503']);
    assert.ok(count('loads-full') > 0);
  });
});

describe('An idle session', () => {
  it('leaves memory and its replicas, and keeps its values', async (t) => {
    lowerLimits(t, applicationLimits, { sessionIdleMs: 600_000 });
    const { act, cluster, simulation, loaded } = await storedSite();
    await act((it) => add(it, 'n'));
    await cluster.run(1.5 * applicationLimits.sessionIdleMs);
    const replicated = simulation.running.map(({ application }) => application.sessions.status);
    assert.deepEqual([loaded(), ...replicated.map((it) => it.held + it.copies)], [0, 0, 0, 0]);
    assert.equal(await act((it) => it.get('n')), 1);
  });

  it("is still there for a module's timer", async () => {
    const { act, cluster, stored } = await storedSite();
    await act((it) => void setTimeout(() => add(it, 'n', 10), 600_000));
    await cluster.run(200_000);
    await act((it) => add(it, 'n'));
    await cluster.run(500_000);
    assert.equal(stored('n'), 11);
  });

  for (const hasValue of [true, false]) {
    it(`stays at the instance of its timer when peers join, ${hasValue ? 'with' : 'without'} a value`, async () => {
      const { act, cluster, stored, loaded } = await storedSite(undefined, { peers: 1 });
      const names = Array.from({ length: 8 }, (_, at) => `acc${at}`);
      const later = (session: Session): void => {
        if (hasValue) session.set('n', 0);
        setTimeout(() => setTimeout(() => add(session, 'n', 10), 600_000), 600_000);
        clearTimeout(setTimeout(() => undefined, hourMs));
      };
      for (const name of names) await act(later, name);
      await cluster.run(100_000);
      await cluster.start();
      await cluster.start();
      await cluster.run(1_000_000);
      for (const name of names) await act((it) => add(it, 'n'), name);
      await cluster.run(200_000);
      assert.deepEqual(
        names.map((name) => stored('n', name)),
        names.map(() => 11),
      );
      assert.equal(loaded(), 0);
    });
  }

  it('leaves early above loadedMax', async (t) => {
    lowerLimits(t, storeLimits, { loadedMax: 2 });
    const { act, cluster, loaded, count } = await storedSite(undefined, { peers: 1 });
    for (const name of ['acc1', 'acc2', 'acc3']) await act((it) => add(it, 'n'), name);
    await cluster.run(2_000);
    assert.ok(loaded() <= 2 && count('unloaded-for-room') > 0);
    assert.equal(await act((it) => it.get('n'), 'acc1'), 1);
  });

  it('expires after idleMs, which reads renew and alarms suspend', async () => {
    const site = await storedSite(() => ({ alarm: () => undefined }), {
      settings: { application: { idleMs: 100_000 } },
    });
    const { act, cluster, stored } = site;
    for (const name of ['accidle', 'accread', 'accalarm']) await act((it) => add(it, 'n'), name);
    await act((it) => {
      it.setAlarm('later', Date.now() + 200_000);
    }, 'accalarm');
    const states: string[] = [];
    for (let step = 0; step < 4; step++) {
      await cluster.run(90_000);
      await act((it) => it.get('n'), 'accread');
      states.push(['accidle', 'accread', 'accalarm'].map((it) => stored('n', it) ?? 0).join(''));
    }
    assert.deepEqual([states, site.count('expired')], [['111', '011', '011', '010'], 2]);
  });

  it('loses a value with lifeMs in the database too, and its emptied row after receiptMs', async (t) => {
    lowerLimits(t, storeLimits, { receiptMs: hourMs });
    const { act, cluster, snapshotOf } = await storedSite(undefined, { peers: 1 });
    await act((it) => {
      it.set('code', 1, { lifeMs: 300_000 });
    });
    await cluster.run(305_000);
    assert.deepEqual([snapshotOf('acc').entries, snapshotOf('acc').version !== ''], [[], true]);
    await cluster.run(storeLimits.receiptMs + 2 * storeLimits.pruneMs);
    assert.equal(snapshotOf('acc').version, '');
  });

  it("of a cookie expires after sessionIdleMs, and the cookie's text is never stored", async (t) => {
    lowerLimits(t, applicationLimits, { sessionIdleMs: 600_000 });
    const { cluster, database, pathOf, restartAll } = await storedSite(undefined, {
      settings: { application: { idleMs: 1_000 * hourMs } },
    });
    const path = pathOf((it) => add(it, 'visits')).replace('/accounts/acc', '/');
    const browser = cluster.browser();
    const first = await browser.fetch(path);
    const secret = /SAILRING=(\w+)/.exec(first.headers.get('set-cookie')!)![1]!;
    const rows = database.tables.list('', undefined, 10);
    const all = database.tables.load(rows.map(({ key }) => ({ key, known: '', receipts: [] })));
    assert.deepEqual([rows.length, JSON.stringify([rows, all]).includes(secret)], [1, false]);
    await restartAll();
    await cluster.run(0.9 * applicationLimits.sessionIdleMs);
    assert.deepEqual(await (await browser.fetch(path)).json(), { result: 2 });
    await cluster.run(1.2 * applicationLimits.sessionIdleMs);
    assert.deepEqual(database.tables.list('', undefined, 10), []);
  });
});

for (const store of ['database', 'memory'] as const)
  it(`context.sessions lists the routing keys that have values, with ${store}`, async () => {
    const { act } = await storedSite(undefined, { store });
    for (const name of ['acca1', 'acca2', 'accb']) await act((it) => add(it, 'n'), name);
    await act((it) => it.get('n'), 'acca3');
    const names = await act(async (_, __, context) =>
      (await itemsOf(context.sessions('acca'))).sort(),
    );
    assert.deepEqual(names, ['acca1', 'acca2']);
  });

it('an alarm that has begun to run can be exported and imported', async () => {
  const { act, cluster, simulation } = await storedSite(() => ({ alarm: () => sleep(10_000) }));
  await act((it) => {
    it.setAlarm('a', Date.now());
  });
  await cluster.run(100);
  const pages = itemsOf(simulation.running[0]!.core.catalog!.pages({ prefix: '', hasData: true }));
  await cluster.run(100);
  const [session] = (await pages).flat();
  assert.equal(sessionShape.parse(session).alarms?.[0]?.name, 'a');
});
