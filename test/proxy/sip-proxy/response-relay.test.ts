import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Clock } from '../../../src/base/clock.ts';
import { presenceLimits } from '../../../src/cluster/limits.ts';
import {
  ResponseRelay,
  type ResponseRelayParts,
} from '../../../src/proxy/sip-proxy/response-relay.ts';

function response(status: number, transport = 'UDP'): Buffer {
  const lines = [
    `SIP/2.0 ${status} Reason`,
    'Via: SIP/2.0/TCP a;branch=z9hG4bK1',
    `Via: SIP/2.0/${transport} caller;branch=z9hG4bK2`,
    'From: <sip:a@a>;tag=1',
    'To: <sip:b@b>;tag=2',
    'Call-ID: c',
    'CSeq: 1 INVITE',
    'Content-Length: 0',
  ];
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`);
}

it('the responses after a pause are kept for their peer, up to a limit and for a while', (t) => {
  const [count, schedule] = [
    t.mock.fn<(name: string, reason: string) => void>(),
    t.mock.fn<Clock['schedule']>(),
  ];
  let attempts: Buffer[] = [];
  const sendSipResponse = (_peer: string, message: Buffer): boolean => {
    attempts.push(message);
    return false;
  };
  const responses = new ResponseRelay({
    world: { clock: { now: () => 0, schedule }, counters: { count }, links: { sendSipResponse } },
    detours: { sendResponse: () => false },
    presence: {
      own: { isCatchingUp: () => true },
      hasEnded: () => false,
      ofFlows: () => 'awaited',
    },
  } as unknown as ResponseRelayParts);
  const keptFor = (peer: string): Buffer[] => {
    attempts = [];
    responses.peerUp(peer);
    return attempts;
  };
  for (const status of [200, 480, 503]) responses.relay('p1', response(status));
  for (let at = 0; at <= presenceLimits.resumedResponsesMax; at++)
    responses.keep(at === 0 ? 'p1' : 'p2', response(487));
  assert.deepEqual(keptFor('p1'), [response(487)]);
  assert.equal(keptFor('p2').length, presenceLimits.resumedResponsesMax - 1);
  assert.deepEqual(
    count.mock.calls.map((call) => call.arguments),
    [['sip_slow_links', 'responses-full']],
  );
  for (const call of schedule.mock.calls) call.arguments[1]();
  assert.deepEqual(keptFor('p2'), []);
  assert.equal(responses.relay('p1', response(503, 'WS')), true);
  assert.deepEqual(keptFor('p1'), [response(503, 'WS')]);
});
