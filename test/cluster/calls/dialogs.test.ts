import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { dialogLimits } from '../../../src/cluster/calls/limits.ts';
import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import { tableLimits } from '../../../src/cluster/tables/limits.ts';
import { loneTracker } from '../../support/lone-tracker.ts';
import type { Envelope } from '../../../src/cluster/routing/envelope.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { callName } from '../../../src/cluster/calls/call-names.ts';
import { at } from '../../../src/cluster/calls/call-state.ts';
import { isFullSize } from '../../support/sizes.ts';
import { lowerLimits } from '../../support/lower-limits.ts';

const message = (text: string): SipMessage => parsed(Buffer.from(text));

function request(method: string, callId: string, name = 'Call-ID'): SipMessage {
  return message(
    `${method} sip:b@example.com SIP/2.0\r\n${name}: ${callId}\r\nCSeq: 1 ${method}\r\n\r\n`,
  );
}

function response(status: number, callId: string, method = 'INVITE', body = ''): SipMessage {
  return message(
    `SIP/2.0 ${status} Word\r\nCall-ID: ${callId}\r\nCSeq: 1 ${method}\r\n\r\n${body}`,
  );
}

/** A message of the call `one`, with tags where they are not empty. */
function inDialog(first: string, cseq: string, fromTag: string, toTag: string): SipMessage {
  const tag = (text: string): string => (text === '' ? '' : `;tag=${text}`);
  const from = `From: "A B" <sip:x@example.com>${tag(fromTag)}\r\n`;
  const to = `To: <sip:y@example.com>${tag(toTag)}\r\n`;
  return message(`${first}\r\n${from}${to}Call-ID: one\r\nCSeq: ${cseq}\r\n\r\n`);
}

/** The message with these Vias, the top one first. */
function along({ bytes }: SipMessage, ...vias: readonly string[]): SipMessage {
  const [first, ...rest] = bytes.toString().split('\r\n');
  return message([first, ...vias.map((via) => `Via: ${via}`), ...rest].join('\r\n'));
}

const [client, ours, forked] = ['client', 'ours', 'forked'].map(
  (branch) => `SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bK${branch}`,
) as [string, string, string];

/** Goes with what other than the application has sent. */
const fromOutside: Envelope = {
  ...{ keyDigest: '', instance: 'a', reason: 'fallback', ringVersion: '', ingressPeer: 'a' },
  ...{ hop: 0, transaction: '' },
};

/** Returns the calls of a sidecar server, whose methods first let the given time come. `forked` is the server's own Via. */
function given() {
  const { clock, counters, dialogs: calls } = loneTracker();
  const sweep = (nowMs: number): void => clock.run(Math.max(0, nowMs - clock.nowMs));
  const isForked = ({ topVia }: SipMessage): boolean => topVia?.branch === 'z9hG4bKforked';
  const dialogs = {
    get size() {
      return calls.size;
    },
    get requests() {
      return calls.requests;
    },
    sweep,
    takenOver: (callId: string): void => calls.takenOver(callId),
    has: (name: string, nowMs: number) => (sweep(nowMs), calls.has(name)),
    request(sent: SipMessage, nowMs: number, envelope?: Envelope): void {
      sweep(nowMs);
      calls.observe(sent, envelope === undefined && isForked(sent) ? 'from' : 'to', envelope);
    },
    response(sent: SipMessage, nowMs: number): void {
      sweep(nowMs);
      calls.observe(sent, isForked(sent) ? 'to' : 'from');
    },
  };
  return { dialogs, forgotten: () => counters.get('dialogs_forgotten', 'calls-full') };
}

function heapUsed(): number {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  collect();
  return process.memoryUsage().heapUsed;
}

describe('a call that has ended', () => {
  const invite = inDialog('INVITE sip:y@example.com SIP/2.0', '1 INVITE', 'a', '');
  const final = (status: number): SipMessage =>
    along(inDialog(`SIP/2.0 ${status} Word`, '1 INVITE', 'a', 'b'), client);
  const bye = inDialog('BYE sip:y@example.com SIP/2.0', '2 BYE', 'a', 'b');

  for (const status of [200, 487])
    it(`is not revived after ${status} by a fork that the server still retransmits`, () => {
      const { dialogs } = given();
      const fork = along(invite, forked, client);
      dialogs.request(along(invite, client), 0, fromOutside);
      dialogs.request(fork, 1);
      dialogs.response(final(status), 100);
      if (status === 200) dialogs.request(bye, 200);
      for (const nowMs of [500, 15_500, 31_500]) dialogs.request(fork, nowMs);
      assert.equal(dialogs.size, 0);
    });

  it('is not revived by a server that answers its re-INVITE and its BYE after a long pause', () => {
    const { dialogs } = given();
    const ok = (cseq: string): SipMessage => inDialog('SIP/2.0 200 OK', cseq, 'a', 'b');
    dialogs.request(along(invite, client), 0, fromOutside);
    dialogs.response(final(200), 100);
    dialogs.request(bye, 200);
    for (const cseq of ['1 INVITE', '2 BYE', '1 INVITE']) dialogs.response(ok(cseq), 80_000);
    assert.equal(dialogs.size, 0);
  });

  it('is not revived by a re-INVITE that crossed its BYE', () => {
    const { dialogs } = given();
    dialogs.request(along(invite, client), 0, fromOutside);
    dialogs.response(final(200), 100);
    dialogs.request(bye, 200);
    const again = inDialog('INVITE sip:x@example.com SIP/2.0', '1 INVITE', 'b', 'a');
    dialogs.request(along(again, forked), 201);
    assert.equal(dialogs.size, 0);
  });
});

describe('the calls of an instance', () => {
  it('are counted from INVITE to BYE, whoever sends which', () => {
    const { dialogs } = given();
    dialogs.request(request('INVITE', 'one'), 0);
    dialogs.response(response(180, 'one'), 0);
    assert.equal(dialogs.size, 1);
    dialogs.response(response(200, 'one'), 0);
    dialogs.request(request('ACK', 'one'), 0);
    dialogs.request(request('INVITE', 'one'), 0);
    dialogs.response(response(491, 'one'), 0);
    assert.equal(dialogs.size, 1, 'a re-INVITE begins and ends nothing');
    dialogs.response(response(200, 'two'), 0);
    assert.equal(dialogs.size, 2, 'of a call under way when this process started');
    dialogs.request(request('BYE', 'one'), 0);
    dialogs.response(response(200, 'one', 'BYE'), 0);
    assert.equal(dialogs.size, 1);
  });

  for (const status of [302, 487, 503, 603])
    it(`end with a refusal: ${status}`, () => {
      const { dialogs } = given();
      dialogs.request(request('INVITE', 'one'), 0);
      dialogs.response(response(status, 'one', 'OPTIONS'), 0);
      assert.equal(dialogs.size, 1);
      dialogs.response(response(status, 'one'), 0);
      assert.equal(dialogs.size, 0);
    });

  it('ring on when one of the phones refuses that the application tries, and end at none of them here', () => {
    const { dialogs } = given();
    dialogs.request(along(request('INVITE', 'one'), ours, client), 0);
    dialogs.request(along(request('INVITE', 'one'), ours, client), 0);
    assert.equal(dialogs.has(callName('one'), 0), true);
    dialogs.request(along(request('INVITE', 'one'), forked, ours, client), 0);
    dialogs.response(along(response(486, 'one'), `${forked};received=192.0.2.1`, ours, client), 0);
    assert.deepEqual([dialogs.size, dialogs.has(callName('one'), 0)], [1, false]);
    dialogs.response(along(response(603, 'one'), `${ours}, ${client}`), 0);
    assert.equal(dialogs.size, 0);
  });

  it('end elsewhere for good when the application has sent them on', () => {
    const { dialogs } = given();
    dialogs.request(along(request('INVITE', 'one'), ours, client), 0);
    dialogs.request(along(request('INVITE', 'one'), forked, ours, client), 0);
    dialogs.response(along(response(200, 'one'), ours, client), 0);
    assert.deepEqual([dialogs.size, dialogs.has(callName('one'), 0)], [1, false]);
  });

  it('end here though their caller has tried again with another branch', () => {
    const { dialogs } = given();
    for (const via of [client, forked])
      dialogs.request(along(request('INVITE', 'one'), via), 0, fromOutside);
    assert.equal(dialogs.has(callName('one'), 0), true);
  });

  it('are no registrations, messages or subscriptions', () => {
    const { dialogs } = given();
    for (const method of ['REGISTER', 'MESSAGE', 'SUBSCRIBE', 'BYEBYE', 'INFO']) {
      dialogs.request(request(method, 'one'), 0);
      dialogs.response(response(200, 'one', method), 0);
    }
    assert.equal(dialogs.size, 0);
  });

  it('are told apart by compact, folded and oddly spaced fields, and not by a line of the body', () => {
    const { dialogs } = given();
    dialogs.request(request('INVITE', 'one', 'i'), 0);
    dialogs.request(request('INVITE', '\r\n two', 'Call-ID'), 0);
    const odd =
      'SIP/2.0 200 OK\r\ncall-id :  one\r\ncseq: 1\tINVITE\r\n\r\n\r\nCall-ID: three\r\n\r\n';
    dialogs.response(message(odd), 0);
    assert.equal(dialogs.size, 2);
    dialogs.request(request('BYE', 'one'), 0);
    dialogs.request(request('BYE', 'two', 'CALL-ID'), 0);
    assert.equal(dialogs.size, 0);
  });

  it('are told apart by tags in a line that goes on in the next one', () => {
    const { dialogs } = given();
    const lines = (from: string, cseq: string): string =>
      `\r\n${from}\r\nTo: <sip:b@c>;tag=two\r\nCall-ID: one\r\nCSeq: ${cseq}\r\n\r\n`;
    const folded = lines('From: <sip:a@b>\r\n ;tag=one', '1 INVITE');
    dialogs.response(message(`SIP/2.0 200 OK${folded}`), 0);
    assert.equal(dialogs.size, 1);
    dialogs.request(message(`BYE sip:b@c SIP/2.0${lines('From: <sip:a@b>', '2 BYE')}`), 0);
    assert.equal(dialogs.size, 1, 'another dialog of this call');
    const whole = lines('From: <sip:a@b>;tag=one', '2 BYE');
    dialogs.request(message(`BYE sip:b@c SIP/2.0${whole}`), 0);
    assert.equal(dialogs.size, 0);
  });

  it('say nothing of messages that are broken', () => {
    const { dialogs } = given();
    for (const method of ['INVITE', 'ACK', 'BYE'])
      dialogs.request(message(`${method} sip:b@c SIP/2.0\r\n\r\n`), 0);
    for (const status of [180, 200, 401, 486])
      dialogs.response(message(`SIP/2.0 ${status} Word\r\nCSeq: 1 INVITE\r\n\r\n`), 0);
    assert.equal(dialogs.size, 0);
  });

  it('are forgotten when nobody told their end', () => {
    const { dialogs } = given();
    dialogs.request(request('INVITE', 'rings'), 0);
    dialogs.response(response(180, 'rings'), 0);
    dialogs.request(request('INVITE', 'talks'), 0);
    dialogs.response(response(200, 'talks'), 10);
    dialogs.request(request('ACK', 'talks'), 20);
    dialogs.sweep(dialogLimits.earlyMs - 1);
    assert.equal(dialogs.size, 2);
    dialogs.sweep(dialogLimits.earlyMs);
    assert.equal(dialogs.size, 1);
    dialogs.sweep(dialogLimits.confirmedMs);
    assert.equal(dialogs.size, 1);
    dialogs.sweep(dialogLimits.confirmedMs + tableLimits.sweepMs);
    assert.equal(dialogs.size, 0);
  });

  it('are none where nobody acknowledges that they were taken up, however often that is repeated', () => {
    const { dialogs } = given();
    dialogs.request(request('INVITE', 'one'), 0);
    for (const atMs of [100, 600, 30_000]) dialogs.response(response(200, 'one'), atMs);
    dialogs.sweep(transactionLimits.timeoutMs);
    assert.equal(dialogs.size, 1);
    dialogs.sweep(transactionLimits.timeoutMs + tableLimits.sweepMs);
    assert.equal(dialogs.size, 0);
  });

  // Each step: its time in seconds, who sends what, and by which branch.
  const silences: readonly [name: string, steps: string, overAtMs: number][] = [
    ['nothing answers', '0 INVITE client', 32_000],
    [
      'nothing answers, however often the caller repeats it',
      '0 INVITE client, 31 INVITE client',
      32_000,
    ],
    ['nothing answers, and the caller tries again', '0 INVITE client, 20 INVITE forked', 52_000],
    ['the server tries', '0 INVITE client, 1 100 client', 1_000 + dialogLimits.earlyMs],
    ['it rings', '0 INVITE client, 1 180 client', 1_000 + dialogLimits.earlyMs],
    ['nothing answers to their CANCEL', '0 INVITE client, 1 180 client, 9 CANCEL client', 41_000],
    [
      'one of the phones is cancelled that the application tries',
      '0 INVITE client, 1 180 client, 9 CANCEL forked',
      1_000 + dialogLimits.earlyMs,
    ],
  ];
  for (const [name, steps, overAtMs] of silences)
    it(`are over when their caller has given up: ${name}`, () => {
      const { dialogs } = given();
      const vias = { client, forked };
      for (const step of steps.split(', ')) {
        const [seconds, what, via] = step.split(' ') as [string, string, keyof typeof vias];
        const nowMs = Number(seconds) * 1_000;
        const status = Number(what);
        if (status > 0) dialogs.response(along(response(status, 'one'), vias[via]), nowMs);
        else dialogs.request(along(request(what, 'one'), vias[via]), nowMs, fromOutside);
      }
      dialogs.sweep(overAtMs - 1);
      assert.equal(dialogs.size, 1);
      dialogs.sweep(overAtMs);
      assert.equal(dialogs.size, 0);
    });

  it('stay while they ring on, for an hour and more', () => {
    const { dialogs } = given();
    for (const callId of ['rings', 'tries']) {
      dialogs.request(request('INVITE', callId), 0);
      dialogs.response(response(100, callId), 0);
    }
    for (let nowMs = 60_000; nowMs <= 3_600_000; nowMs += 60_000) {
      dialogs.response(response(183, 'rings'), nowMs);
      dialogs.sweep(nowMs);
    }
    assert.deepEqual(
      ['rings', 'tries'].map(callName).map((name) => dialogs.has(name, 3_600_000)),
      [true, false],
    );
    dialogs.sweep(3_600_000 + dialogLimits.earlyMs);
    assert.equal(dialogs.size, 0);
  });

  it('are found by the answer to a challenge as long as that may come, but keep no drain waiting', () => {
    const { dialogs } = given();
    for (const [at, status] of [401, 407, 403].entries())
      dialogs.response(response(status, `call-${at}`, 'REGISTER'), 0);
    const found = (nowMs: number): boolean[] =>
      [0, 1, 2].map((at) => dialogs.has(callName(`call-${at}`), nowMs));
    assert.deepEqual([dialogs.size, ...found(0)], [0, true, true, false]);
    assert.deepEqual(found(transactionLimits.timeoutMs - 1), [true, true, false]);
    assert.deepEqual(found(transactionLimits.timeoutMs), [false, false, false]);
  });

  it('are no longer found by their challenge once they have been answered and have ended', () => {
    const { dialogs } = given();
    for (const status of [401, 200]) dialogs.response(response(status, 'one'), 0);
    dialogs.request(request('BYE', 'one'), 1);
    assert.deepEqual([dialogs.size, dialogs.has(callName('one'), 2)], [0, false]);
  });

  it('push the oldest out above the limit, and tell', (t) => {
    lowerLimits(t, dialogLimits, { callsMax: 1_000 });
    const { dialogs, forgotten } = given();
    for (let call = 0; call <= dialogLimits.callsMax; call++)
      dialogs.response(response(200, `call-${call}`), 0);
    assert.equal(dialogs.size, dialogLimits.callsMax);
    assert.equal(forgotten(), 1);
    dialogs.request(request('BYE', 'call-0'), 0);
    assert.equal(dialogs.size, dialogLimits.callsMax);
    dialogs.request(request('BYE', 'call-1'), 0);
    assert.equal(dialogs.size, dialogLimits.callsMax - 1);
  });

  it('do not begin again with a 2xx that is repeated after their BYE', () => {
    const { dialogs } = given();
    dialogs.request(inDialog('INVITE sip:b@c SIP/2.0', '1 INVITE', 'a', ''), 0);
    const ok = inDialog('SIP/2.0 200 OK', '1 INVITE', 'a', 'b');
    dialogs.response(ok, 0);
    // The side that was called hangs up: From and To have changed places.
    dialogs.request(inDialog('BYE sip:a@c SIP/2.0', '1 BYE', 'b', 'a'), 1);
    dialogs.response(ok, 500);
    assert.equal(dialogs.size, 0);
    dialogs.sweep(transactionLimits.timeoutMs);
    dialogs.response(ok, transactionLimits.timeoutMs);
    assert.equal(dialogs.size, 0, 'the last repetition comes 64 times T1 after the first');
    dialogs.response(ok, 80_000);
    assert.equal(dialogs.size, 1, 'nothing is remembered for ever');
  });

  it('do not begin again with an INVITE that is repeated after their end', () => {
    for (const end of [[response(200, 'one'), request('BYE', 'one')], [response(407, 'one')]]) {
      const { dialogs } = given();
      const invite = along(request('INVITE', 'one'), client);
      dialogs.request(invite, 0);
      for (const message of end) {
        if (message.isRequest) dialogs.request(message, 1_000);
        else dialogs.response(along(message, client), 500);
      }
      assert.equal(dialogs.size, 0);
      dialogs.request(invite, 1_500);
      assert.equal(dialogs.size, 0);
      if (end.length > 1) continue;
      // The answer to a challenge is another transaction.
      dialogs.request(along(request('INVITE', 'one'), ours), 1_600);
      assert.equal(dialogs.size, 1);
    }
  });

  it('last until the last of the branches that were taken up has ended', () => {
    const { dialogs } = given();
    dialogs.request(inDialog('INVITE sip:b@c SIP/2.0', '1 INVITE', 'a', ''), 0);
    for (const tag of ['b1', 'b2', 'b1'])
      dialogs.response(inDialog('SIP/2.0 200 OK', '1 INVITE', 'a', tag), 0);
    dialogs.request(inDialog('BYE sip:b@c SIP/2.0', '2 BYE', 'a', 'b2'), 1);
    dialogs.request(inDialog('BYE sip:b@c SIP/2.0', '2 BYE', 'a', 'b2'), 1);
    assert.equal(dialogs.size, 1);
    dialogs.request(inDialog('BYE sip:a@c SIP/2.0', '9 BYE', 'b1', 'a'), 2);
    assert.equal(dialogs.size, 0);
  });

  it('are not all that keeps an instance busy, but pings do not', () => {
    const { dialogs } = given();
    for (const method of ['OPTIONS', 'MESSAGE', 'OPTIONS', 'NOTIFY', 'ACK', 'OPTION'])
      dialogs.request(request(method, 'one'), 0);
    assert.equal(dialogs.requests, 4);
    dialogs.response(response(200, 'one', 'OPTIONS'), 0);
    assert.equal(dialogs.requests, 4);
  });

  it('follow only so many branches', () => {
    const { dialogs } = given();
    for (let branch = 0; branch <= dialogLimits.forksMax; branch++)
      dialogs.response(inDialog('SIP/2.0 200 OK', '1 INVITE', 'a', `b${branch}`), 0);
    for (let branch = 0; branch <= dialogLimits.forksMax; branch++) {
      if (branch < dialogLimits.forksMax) assert.equal(dialogs.size, 1);
      dialogs.request(inDialog('BYE sip:b@c SIP/2.0', '2 BYE', 'a', `b${branch}`), 1);
    }
    assert.equal(dialogs.size, 0);
  });

  it('remember only so many ends', (t) => {
    lowerLimits(t, dialogLimits, { callsMax: 1_000 });
    const { dialogs, forgotten } = given();
    const calls = dialogLimits.callsMax + 1;
    // All within a second.
    for (let call = 0; call < calls; call++)
      dialogs.request(request('BYE', `call-${call}`), call / 1_000);
    dialogs.response(response(200, `call-${calls - 1}`), 1_000);
    assert.equal(dialogs.size, 0);
    dialogs.response(response(200, 'call-0'), 1_000);
    assert.equal(dialogs.size, 1);
    assert.equal(forgotten(), 0);
  });

  it('take little memory, whatever stands in their messages', () => {
    const { dialogs } = given();
    const [calls, long] = [2_000, 'x'.repeat(10_000)];
    const before = heapUsed();
    for (let call = 0; call < calls; call++) {
      const padded = request('INVITE', `${call}@compact`, `Subject: ${long}\r\ni`);
      dialogs.request(padded, 0);
      dialogs.response(response(200, `${long}${call}`), 0);
      dialogs.request(request('BYE', `${long}-${call}`), 0);
    }
    const grownBytes = heapUsed() - before;
    assert.equal(dialogs.size, 2 * calls);
    assert.ok(grownBytes < calls * 3_000, `${grownBytes} bytes more`);
    for (let call = 0; call < calls; call++) dialogs.request(request('BYE', `${long}${call}`), 1);
    assert.equal(dialogs.size, calls, 'long names are told apart by their ends, too');
  });

  // A lower `callsMax` would hide a leak, because the full table would evict the leaked entries.
  const skip = !isFullSize && 'dialogs.slow.test.ts runs it';
  it('leave nothing behind when they have ended', { skip }, () => {
    const { dialogs, forgotten } = given();
    let nowMs = 0;
    const talk = (calls: number): void => {
      for (let call = 0; call < calls; call++) {
        if (++nowMs % 10_000 === 0) dialogs.sweep(nowMs);
        dialogs.response(response(200, `call-${nowMs}`), nowMs);
        dialogs.request(request('BYE', `call-${nowMs}`), nowMs);
      }
    };
    // Above both limits once.
    for (let call = 0; call <= dialogLimits.callsMax; call++)
      dialogs.response(response(200, `old-${call}`), 0);
    for (let call = 0; call <= dialogLimits.callsMax; call++)
      dialogs.request(request('BYE', `old-${call}`), 0);
    talk(50_000);
    const before = heapUsed();
    talk(200_000);
    assert.equal(dialogs.size, 0);
    assert.equal(forgotten(), 1);
    const grownBytes = heapUsed() - before;
    assert.ok(grownBytes < 4_000_000, `${grownBytes} bytes more`);
  });
});

describe('a call that another instance has taken over', () => {
  it('is here no longer: a drain does not wait for its end', () => {
    const { dialogs } = given();
    dialogs.request(request('INVITE', 'one'), 0, fromOutside);
    dialogs.response(response(200, 'one'), 0);
    assert.equal(dialogs.has(callName('one'), 0), true);
    dialogs.takenOver('one');
    dialogs.takenOver('unknown');
    assert.equal(dialogs.has(callName('one'), 0), false);
  });
});

it('a call whose INVITE was missed has its Call-ID for a probe, although it rang first', () => {
  const { dialogs } = loneTracker();
  for (const status of [180, 200]) dialogs.observe(along(response(status, 'one'), client), 'from');
  assert.equal(dialogs.get(callName('one'))![at.callId], 'one');
});
