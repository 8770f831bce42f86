import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import { SessionChanges } from '../../../src/proxy/media/session-changes.ts';
import { readSession } from '../../../src/proxy/media/session.ts';
import { ForkMemory } from '../../../src/proxy/sip-proxy/media/fork-memory.ts';
import { UnansweredOffers } from '../../../src/proxy/sip-proxy/media/unanswered-offers.ts';
import type { PipelineOptions } from '../../../src/proxy/sip-proxy/ports.ts';
import { messageOf } from '../../../src/protocol/sip/index.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { loneTracker } from '../../support/lone-tracker.ts';

const invite = (call: number) =>
  messageOf(Buffer.from(`INVITE sip:a@b SIP/2.0\r\ni: ${call}\r\nCSeq: 1 INVITE\r\n\r\n`));
const session = readSession('0123456789abcdorr0')!;

describe('media anchoring', () => {
  it('bounds the offers that it watches', () => {
    const [{ now, schedule }, counters] = [new Clock(), new Counters()];
    const offers = new UnansweredOffers(
      { now, schedule, counters } as PipelineOptions,
      undefined as never,
    );
    for (let call = 0; call <= mediaLimits.unansweredMax; call++)
      offers.offered(invite(call), session, undefined as never);
    assert.equal(counters.get('media_limits', 'unanswered'), 1);
  });

  it('forgets the oldest change of a session when it has too many', () => {
    const { tables, counters } = loneTracker();
    const changes = new SessionChanges(tables, counters);
    const callOf = (number: number) => ({ callId: String(number), session });
    for (let call = 0; call <= mediaLimits.changesMax; call++)
      changes.add(callOf(call), { engine: 'b' });
    assert.deepEqual(
      [
        changes.of(callOf(0))?.engine,
        changes.of(callOf(1))?.engine,
        counters.get('media_limits', 'changes'),
      ],
      [undefined, 'b', 1],
    );
  });

  it('remembers no large SDP for forks', () => {
    const counters = new Counters();
    const forks = new ForkMemory(counters, undefined as never);
    forks.keep('offer', invite(1), session, 'x'.repeat(mediaLimits.forkBodyBytesMax + 1));
    assert.deepEqual(
      [forks.recall('offer', invite(1), session), counters.get('media_limits', 'fork-body')],
      [undefined, 1],
    );
  });
});
