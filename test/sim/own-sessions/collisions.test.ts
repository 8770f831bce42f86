import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { digestInPool } from '../../../src/protocol/ring/index.ts';
import type { ApplicationContext, Session } from '../../../src/sessions/module/interface.ts';
import { storeLimits } from '../../../src/sessions/store/limits.ts';
import { ModuleCluster } from '../../../src/testing/module-cluster.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import { itemsOf } from '../../sessions/store/stored-site.ts';
import { collidingKeys, toAccounts } from './site.ts';

const [[first, second]] = collidingKeys;

/** These have one digest in a named pool too, and are too long to be stored as names. */
const longKeys = [2989311, 76480510].map((number) => `${'x'.repeat(256)}${number}`);

const rules = `<user-centric-rules>${toAccounts}
  <sip-rules><header name="To" return="request.to.uri.user"><exist/></header></sip-rules>
  <http-rules><request-uri><match>^/users/([^/?]+)</match></request-uri></http-rules>
</user-centric-rules>`;

function note(session: Session, text: string): void {
  session.set('notes', [...((session.get('notes') as string[] | undefined) ?? []), text]);
}

async function start(store: 'database' | 'memory') {
  let context: ApplicationContext;
  const cluster = new ModuleCluster(
    (given) => {
      context = given;
      return {
        http({ session, target, isWebSocket }) {
          if (target.endsWith('?ping')) return { status: 204 };
          const [, action, text = ''] = /\?(\w+)=?(.*)/.exec(target) ?? [];
          if (isWebSocket)
            return {
              status: 101,
              webSocket: (socket) => socket.onMessage((it) => note(session, String(it))),
            };
          if (action === 'note') note(session, text);
          if (action === 'clear') session.clear();
          if (action === 'alarm') session.setAlarm('a', Date.now() + 120_000);
          const { dialogs, webSockets, key } = session;
          const state = {
            key,
            notes: session.get('notes') ?? [],
            calls: dialogs.length,
            sockets: webSockets.length,
          };
          return { status: 200, body: JSON.stringify(state) };
        },
        sip(request) {
          if (request.method === 'ACK') return;
          note(request.session, `${request.method} ${request.session.name}`);
          if (request.method === 'INVITE') request.accept();
          else request.respond({ status: 200 });
        },
        alarm: (session) => note(session, `alarm ${session.name}`),
        ended: ({ session }) => note(session, `ended ${session.name}`),
        resumed: () => undefined,
      };
    },
    { rules, store, settings: { pool: 'accounts' } },
  );
  await cluster.started();
  const ask = async (name: string, action = '') =>
    (await (await cluster.fetch(`/users/${name}?${action}`)).json()) as {
      key: string;
      notes: string[];
      calls: number;
      sockets: number;
    };
  const notes = async (...names: string[]) => {
    const all: string[][] = [];
    for (const name of names) all.push((await ask(name)).notes);
    return all;
  };
  const settled = async <Result>(work: Promise<Result>): Promise<Result> => {
    let isDone = false;
    void work.finally(() => (isDone = true)).catch(() => undefined);
    await new VirtualTime(cluster.simulation.clock).until(() => isDone, 20_000);
    return work;
  };
  const catalog = () => cluster.simulation.running[0]!.core.catalog!;
  const names = async () => (await settled(itemsOf(context.sessions()))).sort();
  return { cluster, ask, notes, settled, catalog, names };
}

for (const store of ['database', 'memory'] as const)
  describe(`two routing keys with one digest, in the store ${store}`, () => {
    for (const [one, other] of [...collidingKeys, longKeys] as [string, string][])
      it(`have their own values and keys, such as …${one.slice(-13)}`, async () => {
        assert.equal(
          digestInPool(digestOf(one), 'accounts'),
          digestInPool(digestOf(other), 'accounts'),
        );
        const { cluster, ask, notes } = await start(store);
        const keys = [(await ask(one, 'note=1')).key, (await ask(other, 'note=2')).key];
        assert.notEqual(keys[0], keys[1]);
        await cluster.run(2 * storeLimits.unloadMs);
        cluster.kill('p1');
        await cluster.run(10_000);
        assert.deepEqual(await notes(other, one), [['2'], ['1']]);
        const counts = [...cluster.simulation.peers.values()].map(({ counters }) =>
          counters.get('sessions', 'digest-collision'),
        );
        assert.ok(Math.max(...counts) > 0);
      });

    it('have their own calls and alarms, also after a crash and a drain', async () => {
      const { cluster, ask, notes } = await start(store);
      const phone = cluster.phone('sip:ann@127.0.0.1:5091');
      const calls = [
        phone.call(`sip:${first}@example.com`),
        phone.call(`sip:${second}@example.com`),
      ];
      await cluster.run(500);
      await ask(second, 'alarm');
      cluster.kill(cluster.holderOf(calls[0]!));
      assert.equal((await calls[1]!.send({ method: 'INFO' })).status, 200);
      await cluster.run(10_000);
      const drained = cluster.holderOf(calls[0]!);
      cluster.drain(drained);
      await cluster.run(35_000);
      cluster.leave(drained);
      assert.equal(await calls[0]!.hangUp(), 200);
      await cluster.run(120_000);
      assert.deepEqual([(await ask(first)).calls, (await ask(second)).calls], [0, 1]);
      assert.deepEqual(await notes(first, second), [
        [`INVITE ${first}`, `ended ${first}`],
        [`INVITE ${second}`, `INFO ${second}`, `alarm ${second}`],
      ]);
    });

    it('have their own WebSockets before either has stored anything', async () => {
      const { cluster, ask, notes } = await start(store);
      const sockets = [
        await cluster.webSocket(`/users/${first}`),
        await cluster.webSocket(`/users/${second}`),
      ];
      assert.deepEqual([(await ask(first)).sockets, (await ask(second)).sockets], [1, 1]);
      sockets[1]!.send('2');
      sockets[0]!.send('1');
      await cluster.run(500);
      assert.deepEqual(await notes(first, second), [['1'], ['2']]);
      for (const name of cluster.instances.slice(0, 2)) cluster.drain(name);
      await cluster.run(35_000);
      assert.equal(sockets[0]!.closeCode, sockets[1]!.closeCode);
    });

    it("leave the second one its values when the first one's session has ended", async () => {
      const { cluster, ask, notes, names } = await start(store);
      await ask(first, 'note=1');
      await ask(second, 'note=2');
      assert.deepEqual(await names(), [first, second]);
      await ask(first, 'clear');
      assert.deepEqual(await names(), [second]);
      if (store === 'database') {
        await cluster.restart();
        cluster.simulation.database!.tables.prune(cluster.now() + 1, 10);
      } else
        for (let hours = 0; hours < 3; hours++) {
          await cluster.run(3_600_000);
          await ask(second);
        }
      assert.deepEqual(await notes(second, first), [['2'], []]);
    });

    it("are told apart by an operator's commands, and by an import in any order", async () => {
      const source = await start(store);
      await source.ask(first, 'note=1');
      await source.ask(second, 'note=2');
      const digest = digestInPool(digestOf(second), 'accounts');
      await source.settled(
        source
          .catalog()
          .edit(digest, { name: second }, { kind: 'set', name: 'notes', value: ['3'] }),
      );
      const exported = (
        await source.settled(itemsOf(source.catalog().pages({ prefix: '', hasData: true })))
      ).flat();
      for (const sessions of [
        exported,
        exported.toReversed(),
        exported.map((it) => ({ ...it, digest })),
      ]) {
        const { settled, catalog, notes } = await start(store);
        for (const each of sessions)
          assert.deepEqual(await settled(catalog().import([each], false)), ['changed']);
        assert.deepEqual(await settled(catalog().import(sessions, false)), ['same', 'same']);
        assert.deepEqual(await notes(second, first), [['3'], ['1']]);
      }
    });
  });

it('A second routing key with the same digest needs no database for a request without values', async () => {
  const { cluster, ask, notes } = await start('database');
  await ask(first, 'note=1');
  cluster.stopDatabase();
  assert.equal((await cluster.fetch(`/users/${second}?ping`)).status, 204);
  assert.equal((await cluster.fetch(`/users/${second}?note=lost`)).status, 503);
  cluster.startDatabase();
  await cluster.run(5_000);
  assert.deepEqual(await notes(first, second), [['1'], []]);
});
