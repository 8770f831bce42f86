import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { handshakeCheck } from '../../../../src/observability/status/checks/handshakes.ts';
import { overviewLimits } from '../../../../src/observability/status/limits.ts';

it('shows recent failed TLS handshakes as a note, and never as a problem', () => {
  const counters = new Counters();
  const recorder = handshakeCheck.record!({ counters, clock: { now: () => 0 } } as never);
  const verdict = () => {
    const peers = [{ reports: [recorder.report!(0, () => undefined)] }, { reports: [{}] }];
    return handshakeCheck.judge({ peers } as never, []);
  };
  counters.count('sip_handshake_failures', 'tls-not-spoken');
  assert.deepEqual(verdict(), { notes: [] });
  counters.count('sip_handshake_failures', 'tls-cipher', 9_000);
  counters.count('http_handshake_failures', 'tls-cipher');
  assert.match(JSON.stringify(verdict().notes), /9001 tls-cipher.*acme\.keyType/u);
  assert.equal(verdict().problems, undefined);
  recorder.sample!(overviewLimits.longWindowMs + 1);
  assert.deepEqual(verdict(), { notes: [] });
});
