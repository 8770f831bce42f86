import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { waitLimits } from '../../../../src/proxy/sip-proxy/limits.ts';
import {
  handled,
  StageChain,
  type Outcome,
  type SipStage,
  type StageWaitKind,
} from '../../../../src/proxy/sip-proxy/stage.ts';
import type { SipRequest } from '../../../../src/proxy/sip-proxy/request.ts';
import { Waiting } from '../../../../src/proxy/sip-proxy/waiting.ts';
import { buildResponse } from '../../../../src/protocol/sip/index.ts';
import { Clock } from '../../../../src/testing/clock.ts';
import {
  arrivalOf,
  clusterView,
  parsed,
  pipelineOptions,
  RecordedPorts,
} from '../../../support/pipeline-parts.ts';
import { request, type RequestOptions } from '../../../support/sip-text.ts';
import { kinds } from './kinds.ts';

/** A chain whose first stage makes each INVITE wait, and whose second one records what passes. */
function setUp(limits: Partial<StageWaitKind> = {}) {
  const clock = new Clock();
  const state = { pausedMs: 0, isAtOnce: false };
  const seen: string[] = [];
  const resumes: ((outcome?: Outcome<SipRequest>) => void)[] = [];
  const options = pipelineOptions(
    'a',
    new RecordedPorts(),
    () => clusterView('a', { a: 'ready' }),
    {
      now: () => clock.now() + state.pausedMs,
      schedule: (atMs, callback) => clock.schedule(atMs - state.pausedMs, callback),
    },
  );
  const waiting = new Waiting(options, (step) => {
    try {
      step();
    } catch {
      seen.push('caught');
    }
  });
  const nameOf = ({ message }: SipRequest) =>
    `${message.callId} ${message.cseqNumber} ${message.method}`;
  const waitsFor = { dropReason: 'copy', messagesMax: 100_000, ...limits };
  const wait = (item: SipRequest): Outcome<SipRequest> => ({
    kind: 'wait',
    start: (resume) =>
      state.isAtOnce ? resume(item) : void resumes.push((outcome = item) => resume(outcome)),
    otherwise: (reason) => ({ kind: 'drop', reason }),
  });
  const stages: SipStage[] = [
    {
      name: 'lookup',
      waitsFor,
      request: (item) => (item.message.method === 'INVITE' ? wait(item) : item),
    },
    {
      name: 'send',
      request: (item) => {
        if (item.message.callId === 'broken' && item.message.method === 'INVITE')
          throw new Error('defect');
        seen.push(nameOf(item));
        return handled;
      },
    },
  ];
  const chain = new StageChain(stages, (stage) => stage.request, {
    end: (item, verdict) =>
      void seen.push(`${nameOf(item)}: ${verdict.kind === 'drop' ? verdict.reason : ''}`),
    waiting,
  });
  const send = (
    callId: string,
    more: RequestOptions = {},
    members: Partial<SipRequest> = {},
  ): void =>
    chain.run({
      message: parsed(request({ callId, ...more })),
      arrival: arrivalOf(),
      ...members,
    } as SipRequest);
  return { clock, state, seen, resumes, waiting, send, queue: waiting.queueOf(waitsFor) };
}

describe('A stage that waits', () => {
  it('passes a request on once, and holds up no other call', () => {
    const { send, seen, resumes } = setUp();
    send('one');
    send('two');
    resumes[1]!();
    resumes[1]!();
    resumes[0]!({ kind: 'drop', reason: 'any' });
    assert.deepEqual(seen, ['two 1 INVITE', 'one 1 INVITE: any']);
  });

  it('does the I/O of a call one request at a time', () => {
    const { send, seen, resumes, waiting } = setUp();
    send('one');
    send('one', { cseq: 2 });
    send('one', { cseq: 3, method: 'BYE' });
    resumes[0]!();
    assert.deepEqual([seen, resumes.length, waiting.callIds().length], [['one 1 INVITE'], 2, 2]);
    resumes[1]!();
    assert.deepEqual([seen.slice(1), waiting.callIds().length], [['one 2 INVITE', 'one 3 BYE'], 0]);
  });

  it("passes a call's next request on after an exception", () => {
    const { send, seen, resumes } = setUp();
    send('broken');
    send('broken', { method: 'CANCEL' });
    resumes[0]!();
    assert.deepEqual(seen, ['caught', 'broken 1 CANCEL']);
  });

  it('gives up after its timeout, and ignores the late result', () => {
    const { send, seen, resumes, clock } = setUp({ timeoutMs: 500 });
    send('one');
    send('one', { method: 'CANCEL' });
    clock.run(499);
    assert.equal(seen.length, 0);
    clock.run(1);
    resumes[0]!();
    assert.deepEqual(seen, ['one 1 INVITE: timeout', 'one 1 CANCEL']);
    assert.equal(clock.waiting, 0, 'an empty queue needs no timer');
  });

  it('does not count a pause of the process towards its timeout', () => {
    const { send, seen, clock, state } = setUp({ timeoutMs: 500 });
    send('one');
    state.pausedMs = 2 * waitLimits.pauseMs;
    clock.run(500);
    assert.equal(seen.length, 0);
    clock.run(waitLimits.tickMs);
    assert.deepEqual(seen, ['one 1 INVITE: timeout']);
  });

  it('bounds the line of one call, but not for the CANCEL of a waiting INVITE', () => {
    const { send, seen, resumes } = setUp({ messagesPerLineMax: 2 });
    for (const cseq of [1, 2, 3]) send('one', { cseq });
    send('one', { cseq: 1, method: 'CANCEL' });
    send('one', { cseq: 2, method: 'CANCEL', body: 'x'.repeat(1_000) });
    send('one', { cseq: 3, method: 'CANCEL' });
    assert.deepEqual(seen, ['one 3 INVITE: full', 'one 2 CANCEL', 'one 3 CANCEL']);
    for (const resume of resumes) resume();
    assert.deepEqual(seen.slice(3), ['one 1 INVITE', 'one 2 INVITE', 'one 1 CANCEL']);
  });

  it('keeps room for other sources, and lets a request that had room wait again', () => {
    const { send, seen, resumes } = setUp({ messagesMax: 10 });
    for (let cseq = 1; cseq <= 11; cseq++) send('flood', { cseq });
    assert.deepEqual(seen, ['flood 11 INVITE: full']);
    for (let host = 1; host <= 6; host++)
      send(`from-${host}`, {}, { arrival: arrivalOf({ address: `192.0.2.${host}` }) });
    for (const resume of resumes) resume();
    assert.deepEqual([seen.length, seen.filter((it) => it.endsWith('full')).length], [17, 1]);
  });

  it('works off a long line without overflowing the stack', () => {
    const { send, seen, resumes, state } = setUp();
    for (let cseq = 1; cseq <= 5_000; cseq++) send('one', { cseq });
    state.isAtOnce = true;
    resumes[0]!();
    assert.deepEqual([seen.length, seen.at(-1)], [5_000, 'one 5000 INVITE']);
  });

  it('renews the reservations of all waiting requests, until they leave', () => {
    const { send, resumes, clock } = setUp();
    const renewals = [0, 0];
    for (const at of [0, 1])
      send('one', { cseq: at + 1 }, { renewReservation: () => (renewals[at]! += 1) });
    clock.run(3 * waitLimits.renewalMs);
    resumes[0]!();
    clock.run(2 * waitLimits.renewalMs);
    assert.deepEqual(renewals, [3, 5]);
  });
});

describe('A queue', () => {
  it('takes forks and different responses for new messages, and drops only retransmissions', () => {
    const { queue } = setUp();
    const invite = parsed(request());
    const ringing = (toTag: string) => parsed(buildResponse(invite, { status: 180, toTag }));
    const fork = parsed(request({ via: ['SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bKfork'] }));
    queue.hold('call', { message: invite }, () => undefined);
    const sizes = [
      parsed(request({ extra: ['Timestamp: 2'] })),
      fork,
      ringing('a'),
      ringing('a'),
      ringing('b'),
    ].map((message) => {
      queue.follow('call', { message }, () => undefined);
      return queue.size;
    });
    assert.deepEqual(sizes, [1, 2, 3, 3, 4]);
  });

  it("passes a server's request that is read after a pause, because its retransmissions are as old", async () => {
    const rig = kinds['replication']!.create();
    rig.send('INVITE', 'retransmitted');
    rig.isResuming = true;
    rig.send('INVITE', 'retransmitted');
    rig.send('INVITE', 'new');
    await rig.finish();
    assert.deepEqual(rig.forwarded, ['INVITE', 'INVITE']);
  });
});
