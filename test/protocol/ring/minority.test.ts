import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Minority, type CountedMember } from '../../../src/protocol/ring/index.ts';
import { quorumLimits } from '../../../src/protocol/ring/limits.ts';

const linked = (): boolean => true;
const unlinked = (): boolean => false;

/** Three members, of which all but the first may be dead. */
function members(state: 'alive' | 'dead'): CountedMember[] {
  return ['one', 'two', 'three'].map((name, at) => ({ name, state: at === 0 ? 'alive' : state }));
}

function lost(): Minority {
  const minority = new Minority();
  minority.update(members('alive'), 0);
  assert.equal(minority.judge(linked, 0), false);
  minority.update(members('dead'), 1_000);
  assert.equal(minority.judge(unlinked, 1_000), true);
  assert.ok(minority.isPresent);
  return minority;
}

describe('Minority', () => {
  it('is over when the others are back and linked', () => {
    const minority = lost();
    minority.update(members('alive'), 2_000);
    assert.equal(minority.judge(unlinked, 2_000), false);
    assert.ok(minority.isPresent);
    assert.equal(minority.judge(linked, 2_001), true);
    assert.deepEqual([minority.isPresent, minority.dueMs], [false, Infinity]);
  });

  it('waits for links only so long, and begins to count again when the others go', () => {
    const minority = lost();
    for (const [backMs, state] of [
      [2_000, 'alive'],
      [3_000, 'dead'],
      [4_000, 'alive'],
    ] as const) {
      minority.update(members(state), backMs);
      minority.judge(unlinked, backMs);
    }
    assert.equal(minority.dueMs, 4_000 + quorumLimits.joinWaitMs);
    assert.equal(minority.judge(unlinked, minority.dueMs - 1), false);
    assert.equal(minority.judge(unlinked, minority.dueMs), true);
    assert.equal(minority.isPresent, false);
  });
});
