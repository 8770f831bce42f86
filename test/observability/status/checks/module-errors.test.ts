import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { moduleErrorCheck } from '../../../../src/observability/status/checks/module-errors.ts';
import { overviewLimits } from '../../../../src/observability/status/limits.ts';

function peer(name: string, application = {}) {
  const counters = new Counters();
  const recorder = moduleErrorCheck.record!({ counters, clock: { now: () => 0 } } as never);
  const judged = () => ({
    row: { name },
    reports: [{ ...recorder.report!(0, () => undefined), application }],
  });
  return { counters, recorder, judged };
}

const problemsOf = (...peers: ReturnType<typeof peer>[]) =>
  moduleErrorCheck.judge({ peers: peers.map(({ judged }) => judged()) } as never, []).problems!;

describe("the check of a module's errors", () => {
  it('warns of those of all peers until its period has passed', () => {
    const peers = [peer('p1'), peer('p2'), peer('p3')];
    const [, second, third] = peers;
    assert.deepEqual(problemsOf(...peers), []);
    second.counters.count('application_sip', 'handler-error', 2);
    second.counters.count('application_http', 'handler-error');
    third.counters.count('module_alarms', 'handler-error');
    third.counters.count('module_errors', 'reported');
    const { severity, text, advice = '' } = problemsOf(...peers).at(0)!;
    assert.equal(severity, 'warning');
    assert.match(text, /errors at p2(,| and) p3 in the last 2 min: 4 thrown, 1 reported$/);
    assert.match(advice, /"the application failed" and "the application reported"/);
    for (const { recorder } of peers) recorder.sample!(overviewLimits.longWindowMs + 1);
    assert.deepEqual(problemsOf(...peers), []);
  });

  it('does not blame a module for the uncaught errors of a peer that has none', () => {
    const proxy = peer('p1', { sip: '127.0.0.1:5080' });
    proxy.counters.count('module_errors', 'uncaught-exception');
    assert.deepEqual(problemsOf(proxy), []);
  });
});
