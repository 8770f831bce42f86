import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { tableLimits } from '../../src/cluster/tables/limits.ts';
import { Simulation } from './simulation.ts';

function start(peers: number): Simulation {
  const list = [{ name: 's1', sip: '10.0.2.1:5080' }];
  const gossip = { seeds: ['p1:7946'], insecure: true };
  const config = () => ({ application: undefined, instances: { list }, gossip });
  return new Simulation({ seed: 1, sprayer: 'per-packet', peers, config });
}

function establish(simulation: Simulation, count: number) {
  const phone = simulation.phone();
  const calls = Array.from({ length: count }, () => phone.call({ uri: 'sip:answer@example.com' }));
  for (const call of calls) call.start();
  simulation.clock.run(20_000);
  assert.ok(calls.every(({ state }) => state === 'established'));
  return calls;
}

function countsOf({ running }: Simulation): number[] {
  return running.map(({ core }) => core.tracker.of('s1').size);
}

describe('a peer that joins', () => {
  it('becomes ready only when it has the calls, however slow its links are', async () => {
    const simulation = start(2);
    establish(simulation, 10);
    simulation.peer('p1').environment.links.interceptTables = () => [2_000];
    const peer = simulation.join();
    while (peer.status === 'joining') {
      simulation.clock.run(100);
      await setImmediate();
    }
    assert.deepEqual(countsOf(simulation), [10, 10, 10]);
  });
});

describe('a peer that was stalled for more than an hour', () => {
  for (const peers of [2, 3])
    it(`revives no call, and is ready only when it has the new ones (${peers} peers)`, () => {
      const simulation = start(peers);
      const { clock } = simulation;
      const calls = establish(simulation, 10);
      const stallMs = tableLimits.awayTombstoneMs + 120_000;
      const resumesAtMs = clock.nowMs + stallMs;
      simulation.standStill('p2', stallMs, 3_000);
      clock.run(10_000);
      for (const call of calls.slice(3)) call.bye();
      establish(simulation, 2);
      clock.run(resumesAtMs - clock.nowMs);
      const { core } = simulation.peer('p2');
      assert.ok(core.isUnready);
      while (simulation.peer('p2').core.isUnready) {
        assert.ok(!simulation.peer('p1').core.isUnready);
        clock.run(1);
      }
      assert.deepEqual(countsOf(simulation), Array(peers).fill(5));
    });
});
