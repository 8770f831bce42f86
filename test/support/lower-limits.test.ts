import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { lowerLimits } from './lower-limits.ts';

describe('lowerLimits', () => {
  const limits = { entriesMax: 1_000, timeoutMs: 500 } as const;

  it('lowers the named limits until the test ends', async (t) => {
    await t.test('a test with a lower limit', (inner) => {
      lowerLimits(inner, limits, { entriesMax: 10 });
      assert.deepEqual({ ...limits }, { entriesMax: 10, timeoutMs: 500 });
    });
    assert.deepEqual(limits, { entriesMax: 1_000, timeoutMs: 500 });
  });

  it('rejects a value that is not lower', (t) => {
    assert.throws(() => {
      lowerLimits(t, limits, { timeoutMs: 500 });
    }, /timeoutMs is already 500/u);
  });
});
