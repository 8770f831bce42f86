import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { StarvationWatch } from './starvation.ts';

/** Returns a watch whose clock the test sets. */
function watching(t: TestContext) {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const time = { nowMs: 0, cpuMs: 0, waitedMs: 0 };
  const skipped: string[] = [];
  const watch = new StarvationWatch(t, {
    nowMs: () => time.nowMs,
    ownCpuMs: () => time.cpuMs,
    waitedMs: () => new Map([[42, time.waitedMs]]),
  });
  const hooks: (() => void)[] = [];
  const context = {
    passed: true,
    after: (hook: () => void) => void hooks.push(hook),
    skip: (text = '') => void skipped.push(text),
  };
  const pass = (nowMs: number, { cpuMs = 0, waitedMs = 0 } = {}): void => {
    Object.assign(time, { nowMs: time.nowMs + nowMs, cpuMs: time.cpuMs + cpuMs });
    time.waitedMs += waitedMs;
    t.mock.timers.tick(100);
  };
  const judge = (assertions: () => void): void => watch.judge(context, assertions);
  const lose = (): void => judge(() => assert.fail('a call was lost'));
  const judgeSteps = (steps: () => Promise<void>) => watch.judgeSteps(context, steps);
  /** Ends the test, and returns the reasons for which it is skipped. */
  const end = (hasPassed = true): string => {
    context.passed = hasPassed;
    for (const hook of hooks.splice(0)) hook();
    return skipped.join();
  };
  return { pass, judge, judgeSteps, lose, end };
}

describe('a loss under load', () => {
  it('fails its test if the processes merely share the processors', (t) => {
    const { pass, lose } = watching(t);
    for (let sample = 0; sample < 50; sample++) pass(100, { waitedMs: 60 });
    assert.throws(lose, /a call was lost/u);
  });

  it('fails its test if only the work of the test has delayed the test', (t) => {
    const { pass, lose } = watching(t);
    pass(2_000, { cpuMs: 1_900 });
    assert.throws(lose, /a call was lost/u);
  });

  it('is not judged after a process was starved', (t) => {
    const { pass, lose, end } = watching(t);
    for (let sample = 0; sample < 11; sample++) pass(100, { waitedMs: 80 });
    lose();
    assert.match(end(), /process 42 waited for a processor for 800 ms.*a call was lost/u);
  });

  it('is not judged after the machine was paused, but a run without a loss still passes', (t) => {
    const { pass, judge, lose, end } = watching(t);
    pass(1_000);
    judge(() => undefined);
    assert.equal(end(), '');
    lose();
    assert.match(end(), /the test was paused for 900 ms/u);
  });

  it('ends a series of steps, and is excused only if the machine has starved them', async (t) => {
    const { pass, judgeSteps, end } = watching(t);
    const loseAfter = (pausedMs: number) => async (): Promise<void> => {
      await Promise.resolve();
      pass(pausedMs);
      assert.fail('a call was lost');
    };
    assert.equal(await judgeSteps(() => Promise.resolve()), true);
    await assert.rejects(judgeSteps(loseAfter(100)), /a call was lost/u);
    assert.equal(await judgeSteps(loseAfter(1_000)), false);
    assert.match(end(), /the test was paused for 900 ms.*a call was lost/u);
  });

  it('hides neither an exception nor a later failure', (t) => {
    const { pass, judge, lose, end } = watching(t);
    pass(1_000);
    assert.throws(() => {
      judge(() => void JSON.parse(''));
    }, SyntaxError);
    lose();
    assert.equal(end(false), '');
  });
});
