import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FineClock } from '../../../../src/host/features/hep/hosted/fine-clock.ts';

it('tells parts of a millisecond, each later than the last, and follows when the time of day is set', () => {
  let [dayMs, steadyMs] = [0, 0];
  const clock = new FineClock({
    wallMs: () => Math.floor(dayMs),
    steadyMs: () => steadyMs,
    originMs: 5_000.25,
  });
  const at = (day: number, steady: number): number => {
    [dayMs, steadyMs] = [day, steady];
    return clock.now();
  };
  assert.equal(at(5_000.25, 0), 5_000.25);
  assert.equal(at(5_000.75, 0.5), 5_000.75);
  // The steady one may be a little ahead.
  assert.equal(at(5_007, 7.25), 5_007.5);
  assert.equal(at(5_007, 7.5), 5_007.75);
  // Set forward, then back.
  assert.equal(at(9_000.5, 8.25), 9_000);
  assert.equal(at(9_000.75, 8.5), 9_000.25);
  assert.equal(at(4_000, 9.5), 4_000);
});
