import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Outcome, ViolationKind } from './evidence.ts';
import { Series } from './gate.ts';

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

/** Returns 100 seeds, of which the first ones have these violations. */
function seriesWith(...kinds: ViolationKind[]) {
  const series = new Series(0.01);
  for (const kind of kinds) series.add(outcome({ violations: [{ kind, text: '' }] }));
  for (let count = kinds.length; count < 100; count++) series.add(outcome({}));
  return series;
}

describe('a series of the release gate', () => {
  it('allows its share of failures, but no prohibited one', () => {
    assert.equal(seriesWith('left-ringing').passes, true);
    assert.equal(seriesWith('left-ringing', 'bye-missed').passes, false);
    assert.equal(seriesWith('left-ringing', 'count-too-high').passes, true);
    assert.equal(seriesWith('live-call-hung-up').passes, false);
  });

  it('fails without a seed, as after a mistyped SAILRING_CHAOS_SEEDS', () => {
    assert.equal(new Series(1).passes, false);
  });

  it('counts each harmed call once, also if an exception covers it', () => {
    const series = new Series(0);
    const missed = (callId: string) => ({ kind: 'bye-missed', text: '', callId }) as const;
    const excused = ['a', 'b', 'b'].map((id) => ({ ...missed(id), reason: 'no-path' }));
    series.add(outcome({ violations: [missed('a')], excused, lostWithServer: ['c'] }));
    assert.match(series.describe(), /750.00 per 1,000 were harmed: 250.00 .* 250.00 .* 250.00 /u);
  });
});
