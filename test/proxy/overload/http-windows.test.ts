import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { httpSteeringLimits } from '../../../src/proxy/overload/http-limits.ts';
import { type HttpSteering, HttpWindows } from '../../../src/proxy/overload/http-windows.ts';
import { httpRequest, journeyOf, routed } from '../../support/http-journeys.ts';
import { HttpTraceBuffer } from '../../../src/observability/diagnostics/trace/index.ts';
import { fields } from '../../../src/observability/diagnostics/trace/hop-codes.ts';
import { clusterView } from '../../support/pipeline-parts.ts';

/** Creates a peer at which two requests have waited for instance `a`, whose turn is next, for the given time. */
function waitingFor(waitedMs: number, steering?: HttpSteering): ReturnType<typeof journeyOf> {
  const view = clusterView('a', { a: 'ready', b: 'ready' });
  const windows = new HttpWindows(
    () => waitedMs,
    () => view,
    steering,
  );
  windows.of('a').enter(0);
  windows.of('a').enter(0);
  return journeyOf({ view, windows, turn: view.ring.rotation.indexOf('a') });
}

describe('a new HTTP session whose instance is slow', () => {
  it('spills over, which is counted and traced', () => {
    const { pipeline, counters } = waitingFor(500);
    const route = routed(pipeline, '/');
    assert.deepEqual(route.candidates, ['b', 'a']);
    assert.equal(counters.get('http_spills', 'slow'), 1);
    const trace = new HttpTraceBuffer(() => 0);
    const slot = trace.offered(httpRequest('/'), route, 'b');
    assert.equal(trace.table.text(slot, fields.instead), 'a');
  });

  it('stays if the other instance is only fast because it fails', () => {
    const { pipeline } = waitingFor(500);
    pipeline.windows.of('b').isFailing = true;
    assert.equal(routed(pipeline, '/').candidates[0], 'a');
  });

  it('stays if overload control is off', () => {
    const { pipeline } = waitingFor(500, { isSteering: false, limitOf: () => undefined });
    assert.equal(routed(pipeline, '/').candidates[0], 'a');
  });

  it('stays if the delay is short', () => {
    assert.equal(routed(waitingFor(200).pipeline, '/').candidates[0], 'a');
  });

  it('stays as a probe if the instance has had no request for a while', () => {
    assert.equal(routed(waitingFor(2_000).pipeline, '/').candidates[0], 'a');
  });
});

describe('a new HTTP session whose instance is at its concurrency limit', () => {
  const limiting = (...names: string[]): HttpSteering => ({
    isSteering: true,
    limitOf: (name) => (names.includes(name) ? { size: 4, waiting: 7 } : undefined),
  });

  it('spills over to an instance with room', () => {
    const { pipeline, counters } = waitingFor(0, limiting('a'));
    assert.deepEqual(routed(pipeline, '/').candidates, ['b', 'a']);
    assert.equal(counters.get('http_spills', 'full'), 1);
    assert.deepEqual(pipeline.windows.status(), [
      { instance: 'a', waiting: 7, size: 4 },
      { instance: 'b', waiting: 0, size: Infinity },
    ]);
  });

  it('waits for its instance if no other one has room', () => {
    assert.equal(routed(waitingFor(0, limiting('a', 'b')).pipeline, '/').candidates[0], 'a');
  });
});

for (const result of ['rejected', 'failed'] as const)
  it(`the excess of a full instance returns to an idle one whose last request was ${result}`, () => {
    const view = clusterView('a', { a: 'ready', b: 'ready' });
    let nowMs = 0;
    const windows = new HttpWindows(
      () => nowMs,
      () => view,
      {
        isSteering: true,
        limitOf: (instance) => (instance === 'a' ? { size: 1, waiting: 1 } : undefined),
      },
    );
    const idle = windows.of('b');
    idle.enter(nowMs);
    idle.leave();
    idle.responded(result);
    assert.equal(windows.spill('a', view), undefined);
    nowMs += httpSteeringLimits.probeMs;
    assert.equal(windows.spill('a', view)?.instance, 'b');
  });
