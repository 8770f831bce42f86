import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CpuBudget } from '../../../src/host/admin/cpu-budget.ts';

/** Takes time without using the CPU, as a process does while others run. */
const blocked = (ms: number) => (): string =>
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

describe('a budget of CPU time', () => {
  it('gives more time to work that other processes have delayed', () => {
    assert.equal(new CpuBudget(200).run(blocked(220)), 'timed-out');
  });

  it('ends work that never gets the CPU', () => {
    const budget = new CpuBudget(10);
    assert.throws(() => budget.run(blocked(Infinity)), /exceeds its CPU budget/);
    assert.ok(budget.isExceeded);
  });
});
