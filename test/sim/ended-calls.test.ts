import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { healthLimits } from '../../src/cluster/availability/limits.ts';
import { Simulation, type SimulationOptions } from './simulation.ts';

function start(options: Partial<SimulationOptions>): Simulation {
  return new Simulation({ seed: 1, sprayer: 'per-packet', ...options });
}

function countedCalls({ running }: Simulation): number {
  // The worker processes of a peer all count the same calls.
  const sizes = new Map(running.map(({ core }) => [core.instance, core.dialogs.size]));
  return [...sizes.values()].reduce((sum, size) => sum + size, 0);
}

describe('the call table of a peer', () => {
  for (const [peers, workers] of [
    [1, 1],
    [3, 1],
    [2, 2],
  ] as const)
    it(`drops the calls that end while its server is down (${peers} peers, ${workers} workers)`, () => {
      const simulation = start({ peers, workers });
      const phone = simulation.phone();
      const calls = Array.from({ length: 30 }, () => phone.call({ uri: 'sip:answer@example.com' }));
      for (const call of calls) call.start();
      simulation.clock.run(1_000);
      assert.equal(countedCalls(simulation), 30);

      simulation.servers.down.add('p1');
      simulation.clock.run(healthLimits.keepAliveMs + simulation.settlesMs);
      assert.equal(simulation.peer('p1').core.availability.localHealth('p1'), 'gone');
      for (const call of calls) call.bye();
      simulation.clock.run(1_000);
      assert.equal(countedCalls(simulation), 0);
    });

  it('does not count the calls that another server places through the peer', () => {
    const list = [{ name: 's1', sip: '10.0.2.1:5080' }];
    const simulation = start({ peers: 1, config: () => ({ instances: { list } }) });
    simulation.phone();
    const call = simulation.servers.agentOf('s1').call({ uri: 'sip:answer@198.51.100.1:5062' });
    call.start();
    simulation.clock.run(1_000);
    assert.equal(call.state, 'established');
    assert.equal(countedCalls(simulation), 0);
  });
});
