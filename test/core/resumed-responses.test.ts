import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Clock } from '../../src/base/clock.ts';
import type { Counters } from '../../src/base/counters.ts';
import { detourLimits } from '../../src/core/limits.ts';
import { ResumedResponses } from '../../src/core/resumed-responses.ts';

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
  const responses = new ResumedResponses({ now: () => 0, schedule }, {
    count,
  } as unknown as Counters);
  for (const status of [200, 480, 503]) responses.afterOwnPause('p1', response(status), false);
  for (let at = 0; at <= detourLimits.resumedResponsesMax; at++)
    responses.dropped(at === 0 ? 'p1' : 'p2', response(487));
  assert.deepEqual(responses.of('p1'), [response(487)]);
  assert.equal(responses.of('p2').length, detourLimits.resumedResponsesMax - 1);
  assert.deepEqual(
    count.mock.calls.map((call) => call.arguments),
    [['sip_slow_links', 'responses-full']],
  );
  for (const call of schedule.mock.calls) call.arguments[1]();
  assert.deepEqual(responses.of('p2'), []);
  assert.equal(responses.afterOwnPause('p1', response(503, 'WS'), false), true);
  assert.deepEqual(responses.of('p1'), [response(503, 'WS')]);
});
