import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HttpWindows } from '../../src/overload/http-windows.ts';
import { httpRequest, journeyOf, routed } from '../support/http-journeys.ts';
import { HttpTraceBuffer } from '../../src/diagnostics/trace/index.ts';
import { fields } from '../../src/diagnostics/trace/hop-codes.ts';
import { clusterView } from '../support/pipeline-parts.ts';

/** Creates a peer at which two requests have waited for instance `a`, whose turn is next, for the given time. */
function waitingFor(waitedMs: number): ReturnType<typeof journeyOf> {
  const view = clusterView('a', { a: 'ready', b: 'ready' });
  const windows = new HttpWindows(
    () => waitedMs,
    () => view,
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

  it('stays if the delay is short', () => {
    assert.equal(routed(waitingFor(200).pipeline, '/').candidates[0], 'a');
  });

  it('stays as a probe if the instance has had no request for a while', () => {
    assert.equal(routed(waitingFor(2_000).pipeline, '/').candidates[0], 'a');
  });
});
