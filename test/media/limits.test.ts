import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../src/base/counters.ts';
import { mediaLimits } from '../../src/media/limits.ts';
import { readSessionName } from '../../src/media/session.ts';
import { CallQueues } from '../../src/sip-proxy/media/call-queues.ts';
import { ForkMemory } from '../../src/sip-proxy/media/fork-memory.ts';
import { UnansweredOffers } from '../../src/sip-proxy/media/unanswered-offers.ts';
import type { PipelineOptions } from '../../src/sip-proxy/ports.ts';
import { messageOf } from '../../src/sip-proxy/transactions/transaction.ts';
import { Clock } from '../../src/testing/clock.ts';

const invite = (call: number, sequence = 1) =>
  messageOf(
    Buffer.from(`INVITE sip:a@b SIP/2.0\r\ni: ${call}\r\nCSeq: ${sequence} INVITE\r\n\r\n`),
  );
const session = readSessionName('0123456789abcdorr0')!;
const never = (): void => undefined;

describe('media anchoring', () => {
  it('bounds the waiting messages of one call, and those of one source', () => {
    const counters = new Counters();
    const queues = new CallQueues(new Clock(), counters, (step) => step());
    while (queues.add(invite(0, queues.size), '192.0.2.1', never));
    assert.equal(queues.size, mediaLimits.waitingPerCallMax);
    while (queues.add(invite(queues.size), '192.0.2.1', never));
    assert.ok(Math.abs(queues.size - mediaLimits.waitingMax) <= 1);
    assert.equal(counters.get('media_limits', 'waiting'), 2);
    assert.ok(queues.add(invite(1), '192.0.2.2', never));
  });

  it("passes a call's next message on after an exception", () => {
    const seen: string[] = [];
    const clock = new Clock();
    const queues = new CallQueues(clock, new Counters(), (step) => {
      try {
        step();
      } catch (error) {
        seen.push((error as Error).message);
      }
    });
    queues.add(invite(1), undefined, () => assert.fail('defect'));
    queues.add(invite(1, 2), undefined, (done) => done(() => void seen.push('next')));
    clock.run(2 * mediaLimits.sweepMs);
    assert.deepEqual([seen, queues.size], [['defect', 'next'], 0]);
  });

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

  it('remembers no large SDP for forks', () => {
    const counters = new Counters();
    const forks = new ForkMemory(counters);
    forks.keep('offer', invite(1), session, 'x'.repeat(mediaLimits.forkBodyBytesMax + 1));
    assert.deepEqual(
      [forks.recall('offer', invite(1), session), counters.get('media_limits', 'fork-body')],
      [undefined, 1],
    );
  });
});
