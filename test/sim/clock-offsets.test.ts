import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { originMs } from '../../src/testing/clock.ts';
import { Simulation } from './simulation.ts';
import { differenceLimits } from '../../src/cluster/state/limits.ts';

function start(): Simulation {
  const simulation = new Simulation({ seed: 1, sprayer: 'per-packet', peers: 3 });
  for (const { core } of simulation.running) core.membership.start();
  return simulation;
}

/** Steps the clocks, and returns the peers of which `p1` warns after the next comparison. */
function warnedOf(simulation: Simulation, aheadMs: Readonly<Record<string, number>>): string[] {
  for (const { name, core } of simulation.running) {
    const unixMs = (): number => originMs + simulation.clock.nowMs + (aheadMs[name] ?? 0);
    Object.assign(core.world.clock, { unixMs });
  }
  simulation.clock.run(differenceLimits.clockCompareMs + 2 * differenceLimits.differencesMs);
  const { list } = simulation.peer('p1').core.membership.differences;
  return list.flatMap(({ kind, peer }) => (kind === 'clock' ? peer : [])).sort();
}

describe('the warning of a different clock', () => {
  it('comes and goes with an offset of more than a second, while the links stay up', () => {
    const simulation = start();
    assert.deepEqual(warnedOf(simulation, { p2: 900, p3: -900 }), []);
    assert.deepEqual(warnedOf(simulation, { p3: 3_600_000 }), ['p3']);
    assert.deepEqual(warnedOf(simulation, { p2: -1_100 }), ['p2']);
    assert.deepEqual(warnedOf(simulation, { p1: 1_100 }), ['p2', 'p3']);
    assert.deepEqual(warnedOf(simulation, {}), []);
  });

  it('is neither caused nor ended by a slow link', () => {
    const simulation = start();
    assert.deepEqual(warnedOf(simulation, { p2: 950, p3: -1_050 }), ['p3']);
    for (const name of ['p2', 'p3']) simulation.congest('p1', name, 200);
    assert.deepEqual(warnedOf(simulation, { p2: 950, p3: -1_050 }), ['p3']);
  });

  it('ends when the peer leaves', () => {
    const simulation = start();
    assert.deepEqual(warnedOf(simulation, { p3: 5_000 }), ['p3']);
    simulation.leave('p3');
    assert.deepEqual(warnedOf(simulation, {}), []);
  });
});
