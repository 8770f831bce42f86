import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Outcome, ViolationKind } from './evidence.ts';
import { allowances, Series, type Allowance } from './gate.ts';

function outcome(parts: Partial<Outcome>) {
  const callIds = ['a', 'b', 'c', 'd'];
  return {
    history: { seed: 1 },
    callIds,
    violations: [],
    excused: [],
    lostWithServer: [],
    ...parts,
  } as Outcome;
}

/** Whether 1,000 seeds pass if some of them have this violation. */
function passes(allowance: Allowance, count: number, kind: ViolationKind) {
  const series = new Series(allowance);
  for (let seed = 0; seed < 1_000; seed++) {
    const violations = seed < count ? [{ kind, text: '' }] : [];
    series.add(outcome({ violations }));
  }
  return series.passes;
}

describe('a series of the release gate', () => {
  for (const [name, kind, countMax] of [
    ['oneFault', 'left-ringing', 3],
    ['overlappingFaults', 'left-ringing', 20],
    ['overlappingFaults', 'live-call-hung-up', 2],
    ['none', 'write-lost', 0],
    ['any', 'password-leaks', 0],
    ['any', 'tables-differ', 0],
  ] as const)
    it(`allows ${countMax} of 1,000 seeds with ${kind} under "${name}"`, () => {
      assert.equal(passes(allowances[name], countMax, kind), true);
      assert.equal(passes(allowances[name], countMax + 1, kind), false);
    });

  it('allows what no caller notices', () => {
    assert.equal(passes(allowances.none, 1_000, 'count-too-high'), true);
  });

  it('fails without a seed, as after a mistyped SAILRING_CHAOS_SEEDS', () => {
    assert.equal(new Series(allowances.any).passes, false);
  });

  it('counts each harmed call once, also if an exception covers it', () => {
    const series = new Series(allowances.none);
    const missed = (callId: string) => ({ kind: 'bye-missed', text: '', callId }) as const;
    const excused = ['a', 'b', 'b'].map((id) => ({ ...missed(id), reason: 'no-path' }));
    series.add(outcome({ violations: [missed('a')], excused, lostWithServer: ['c'] }));
    assert.match(series.describe(), /750.00 per 1,000 were harmed: 250.00 .* 250.00 .* 250.00 /u);
  });
});
