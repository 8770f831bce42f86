import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import {
  missingAckCheck,
  missingAckLimits,
} from '../../../../src/observability/status/checks/missing-acks.ts';
import type { Feature } from '../../../../src/host/features/feature.ts';
import { messageOf } from '../../../../src/protocol/sip/index.ts';
import { sipNames } from '../../../../src/proxy/sip-proxy/arrival.ts';

const cloud = {
  source: '203.0.113.5',
  dialled: '198.51.100.50',
  route: '10.0.0.4:5060',
  count: 12,
  ackFrom: '',
};

/** Answers calls four times each at a peer on a private address, and returns its counters and warnings 33 s later. */
function play(changes: Partial<typeof cloud>): { counters: Counters; warnings: string } {
  const { source, dialled, route, count, ackFrom } = { ...cloud, ...changes };
  const counters = new Counters();
  const recorder = missingAckCheck.record!({
    counters,
    clock: { now: () => 0 },
    members: () => [],
  } as never);
  (recorder as Feature).start!({ options: { names: sipNames('a', cloud.route, [], []) } } as never);
  recorder.tick!(0);
  const [observer] = recorder.observers!;
  for (let call = 0; call < count; call++) {
    const lines = [
      'SIP/2.0 200 OK',
      `Call-ID: ${call}`,
      'CSeq: 1 INVITE',
      `To: <sip:1@${dialled}>;tag=t`,
      `Record-Route: <sip:${route};lr>`,
    ];
    const response = messageOf(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`));
    for (let copy = 0; copy < 4; copy++)
      observer.responded(response, { host: source }, 'u0', false);
  }
  if (ackFrom !== '')
    observer.delivering({
      message: { method: 'ACK' },
      recognised: { stamp: {} },
      arrival: { address: ackFrom },
    } as never);
  recorder.tick!(33_000);
  const peers = [{ reports: [recorder.report!(33_000, () => undefined), {}] }];
  const { problems = [] } = missingAckCheck.judge({ peers } as never, []);
  return { counters, warnings: problems.map(({ text, advice }) => `${text} ${advice}`).join() };
}

describe('the check for missing ACKs', () => {
  it('names the key and the address if public callers were given a private address', () => {
    for (const changes of [{}, { ackFrom: '10.0.0.9' }])
      assert.match(
        play(changes).warnings,
        /12 answered calls got no ACK.*sip\.publicAddress.*10\.0\.0\.4:5060/u,
      );
  });

  for (const [situation, changes] of Object.entries({
    'the caller is on a private network': { source: '10.0.0.9' },
    'the caller has dialled that address': { dialled: '10.0.0.4' },
    'another public caller reaches that address': { ackFrom: '203.0.113.6' },
    'the cluster is not in Record-Route': { route: '10.9.9.9' },
  }))
    it(`is silent if ${situation}`, () => assert.equal(play(changes).warnings, ''));

  it('watches a limited number of calls', () => {
    const { counters } = play({ count: missingAckLimits.watchedMax + 1 });
    assert.equal(counters.get('sip_missing_acks', 'private-address'), missingAckLimits.watchedMax);
    assert.ok(counters.get('sip_missing_acks', 'not-watched') > 0);
  });
});
