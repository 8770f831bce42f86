import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type {
  ApplicationContext,
  CreateApplication,
  Session,
} from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Cluster, Phone } from '../../src/testing/interface.ts';
import { ModuleCluster } from '../../src/testing/module-cluster.ts';

const settings = { http: { affinityKeys: ['key'] } };

const counter: CreateApplication = () => ({
  http({ session }) {
    session.set('count', Number(session.get('count') ?? 0) + 1);
    return { status: 200, body: JSON.stringify(session.get('count')) };
  },
});

const count = async (cluster: Cluster) => (await cluster.fetch('/?key=a')).text();

describe('the alarm of a call', () => {
  const rules = `<user-centric-rules><sip-rules>
    <header name="To" return="request.to.uri.user"><exist/></header>
  </sip-rules></user-centric-rules>`;
  const withAlarm =
    (
      alarm: (context: ApplicationContext, session: Session, name: string) => unknown,
    ): CreateApplication =>
    (context) => ({
      sip(request) {
        if (request.method !== 'INVITE' || request.dialog) return;
        request.session.setAlarm(request.accept().id, Date.now() + 30_000);
      },
      alarm: async (session, name) => {
        await alarm(context, session, name);
      },
    });

  for (const isEarly of [true, false])
    it(`fires at a call that has begun ${isEarly ? 'before' : 'in'} a partition`, async () => {
      const hangUp = withAlarm((_, { dialogs }, name) =>
        dialogs.find(({ id }) => id === name)?.end(),
      );
      const cluster = await simulate(hangUp, { rules, peers: 4, timing: 'erratic' });
      if (!isEarly) cluster.partition(['p1']);
      await cluster.run(20_000);
      const calls = Array.from({ length: 24 }, (_, n) =>
        cluster.phone(`sip:a@127.0.0.1:${5091 + n}`).call(`sip:${n % 8}@example.com`),
      );
      await cluster.run(1_000);
      if (isEarly) cluster.partition(['p1']);
      await cluster.run(40_000);
      assert.deepEqual(
        new Set(calls.map((it) => `${it.status} ${it.state}`)),
        new Set(['200 ended']),
      );
    });

  it('is repeated if an outage of the database has held back its call', async () => {
    const ring = withAlarm((context, session) => context.call({ uri: bob.uri, session }));
    const cluster = await simulate(ring, { rules });
    const bob: Phone = cluster.phone('sip:bob@127.0.0.1:5092');
    cluster.phone('sip:ann@127.0.0.1:5091').call('sip:1@example.com');
    await cluster.run(1_000);
    cluster.stopDatabase();
    await cluster.run(60_000);
    cluster.startDatabase();
    await cluster.run(120_000);
    assert.equal(bob.calls.length, 1);
  });
});

describe('a restart of all simulated peers', () => {
  for (const [store, expected] of [
    ['database', '2'],
    ['memory', '1'],
  ] as const) {
    it(`counts on to ${expected} with the store ${store}`, async () => {
      const cluster = await simulate(counter, { store, settings });
      await count(cluster);
      await cluster.restart();
      assert.deepEqual([await count(cluster), cluster.instances], [expected, ['p1', 'p2', 'p3']]);
    });

    it(`counts on to ${expected} with the store ${store} after a crash`, async () => {
      const cluster = await simulate(counter, { store, settings });
      await count(cluster);
      const { instances } = cluster;
      for (const name of instances) cluster.kill(name);
      await Promise.all(instances.map((name) => cluster.start(name)));
      assert.equal(await count(cluster), expected);
    });
  }
});

describe('a partition of a simulated cluster', () => {
  it('also separates peers that start later, and lasts until it is healed', async () => {
    const cluster = new ModuleCluster(counter, { settings });
    await cluster.started();
    const reached = () => {
      const { links } = cluster.simulation.peer('p1').core.world;
      return cluster.instances.filter((name) => name !== 'p1' && links.isUp(name));
    };
    assert.throws(() => {
      cluster.partition(['p1', 'p2', 'p3']);
    }, /some, but not all/);
    assert.throws(() => {
      cluster.partition(['p9']);
    }, /no peer p9/);
    cluster.partition(['p1']);
    await cluster.start();
    await cluster.run(60_000);
    assert.deepEqual(reached(), []);
    cluster.heal();
    await cluster.run(5_000);
    assert.deepEqual(reached(), ['p2', 'p3', 'p4']);
    for (const expected of '1234') assert.equal(await count(cluster), expected);
  });
});
