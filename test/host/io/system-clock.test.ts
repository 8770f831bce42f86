import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { systemClock } from '../../../src/host/io/system-clock.ts';

/** Schedules a callback on mocked time. `pass` can advance Node's timers further than the clock. */
function scheduled(t: TestContext, atMs: number) {
  let nowMs = 0;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  t.mock.method(performance, 'now', () => nowMs);
  const fired: number[] = [];
  const cancel = systemClock.schedule(atMs, () => fired.push(nowMs));
  const pass = (clockMs: number, timersMs = clockMs): void => {
    nowMs += clockMs;
    t.mock.timers.tick(timersMs);
  };
  return { fired, cancel, pass };
}

describe('systemClock', () => {
  it('waits again if a timeout fires early', (t) => {
    const { fired, pass } = scheduled(t, 10);
    pass(9.5, 10);
    pass(1);
    assert.deepEqual(fired, [10.5]);
  });

  it('cancels a callback during its second wait', (t) => {
    const { fired, cancel, pass } = scheduled(t, 10);
    pass(9.5, 10);
    cancel();
    pass(100);
    assert.deepEqual(fired, []);
  });

  it('waits longer than one timeout can', (t) => {
    const { fired, pass } = scheduled(t, 2 ** 32);
    pass(2 ** 31);
    pass(2 ** 31);
    assert.deepEqual(fired, [2 ** 32]);
  });

  it('never calls back synchronously', (t) => {
    const { fired, pass } = scheduled(t, -5);
    assert.equal(fired.length, 0);
    pass(1);
    assert.deepEqual(fired, [1]);
  });
});
