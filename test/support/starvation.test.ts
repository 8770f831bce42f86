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
  const context = { skip: (text = '') => void skipped.push(text), diagnostic: () => undefined };
  const pass = (nowMs: number, { cpuMs = 0, waitedMs = 0 } = {}): void => {
    Object.assign(time, { nowMs: time.nowMs + nowMs, cpuMs: time.cpuMs + cpuMs });
    time.waitedMs += waitedMs;
    t.mock.timers.tick(100);
  };
  const lose = (): void => watch.judge(context, () => assert.fail('a call was lost'));
  return { pass, lose, skipped, succeed: () => watch.judge(context, () => undefined) };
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
    const { pass, lose, skipped } = watching(t);
    for (let sample = 0; sample < 5; sample++) pass(100, { waitedMs: 90 });
    lose();
    assert.match(
      skipped.join(),
      /process 42 waited for a processor for 360 ms: .*a call was lost/u,
    );
  });

  it('is not judged after the machine was paused, but a run without a loss still passes', (t) => {
    const { pass, lose, succeed, skipped } = watching(t);
    pass(1_000);
    succeed();
    assert.deepEqual(skipped, []);
    lose();
    assert.match(skipped.join(), /the test was held up for 900 ms/u);
  });
});
