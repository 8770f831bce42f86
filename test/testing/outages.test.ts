import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { simulate } from '../../src/testing/index.ts';
import type { Cluster } from '../../src/testing/interface.ts';
import { ModuleCluster } from '../../src/testing/module-cluster.ts';

const settings = { http: { affinityKeys: ['key'] } };

const counter: CreateApplication = () => ({
  http({ session }) {
    session.set('count', Number(session.get('count') ?? 0) + 1);
    return { status: 200, body: JSON.stringify(session.get('count')) };
  },
});

const count = async (cluster: Cluster) => (await cluster.fetch('/?key=a')).text();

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
