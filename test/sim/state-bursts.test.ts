import assert from 'node:assert/strict';
import { it } from 'node:test';
import { clusterLimits } from '../../src/cluster/state/limits.ts';
import { Simulation } from './simulation.ts';

it('several changes of the cluster state in a row reach all peers without the pause of a failed sync', () => {
  const cluster = new Simulation({ seed: 1, sprayer: 'per-packet', peers: 6 });
  for (let weight = 1; weight <= 10; weight++) {
    for (const name of ['p1', 'p2', 'p3']) {
      void cluster.peer('p1').core.state.setInstance(name, { status: 'enabled', weight });
      cluster.clock.run(weight * 5);
    }
    cluster.clock.run(clusterLimits.syncRetryMs);
    assert.equal(new Set(cluster.running.map(({ core }) => core.state.announced)).size, 1);
    assert.ok(cluster.running.every(({ core }) => core.state.isCaughtUp));
  }
});
