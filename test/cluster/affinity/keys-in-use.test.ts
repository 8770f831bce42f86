import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { leaseLimits } from '../../../src/cluster/affinity/limits.ts';
import type { ResponseHead, ResponseReceiver } from '../../../src/protocol/http/index.ts';
import type { Dialogs } from '../../../src/cluster/calls/dialogs.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { loneTracker } from '../../support/lone-tracker.ts';
import type { Envelope, RoutingReason } from '../../../src/cluster/routing/envelope.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { KeysInUse } from '../../../src/cluster/affinity/keys-in-use.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';

const room = digestOf('room-7');

function envelope(reason: RoutingReason, keyDigest = room): Envelope {
  const shared = { ringVersion: '', ingressPeer: 'a', hop: 0, transaction: '' } as const;
  return { keyDigest, instance: 'a', reason, ...shared };
}

function given() {
  const begun: string[] = [];
  let full = 0;
  const keys = new KeysInUse(
    'a',
    (digest) => begun.push(digest),
    () => full++,
  );
  return { ...loneTracker(new Clock(), keys), begun, full: () => full };
}

function message(first: string, method: string, callId = 'one'): SipMessage {
  const via = `Via: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK${callId}`;
  const lines = [first, via, `Call-ID: ${callId}`, `CSeq: 1 ${method}`, '', ''];
  return parsed(Buffer.from(lines.join('\r\n')));
}

const invite = (callId?: string): SipMessage =>
  message('INVITE sip:b@example.com SIP/2.0', 'INVITE', callId);
const bye = (callId?: string): SipMessage =>
  message('BYE sip:b@example.com SIP/2.0', 'BYE', callId);
const ok = (callId?: string): SipMessage => message('SIP/2.0 200 OK', 'INVITE', callId);
const busy = (callId?: string): SipMessage => message('SIP/2.0 486 Busy Here', 'INVITE', callId);

/** An HTTP request that the instance answers. */
function served(keys: KeysInUse, request: Envelope, nowMs: number, status = 200): void {
  const heads: number[] = [];
  const response = { head: (head: ResponseHead) => heads.push(head.status) };
  const answered = keys.httpRequest(request, response as unknown as ResponseReceiver, () => nowMs);
  answered.head({ status } as ResponseHead);
  assert.deepEqual(heads, [status]);
}

describe('a key', () => {
  it('is in use from the first call to a while after the last one', () => {
    const { keys, dialogs, begun, clock } = given();
    dialogs.observe(invite('one'), 'to', envelope('rule'));
    dialogs.observe(invite('two'), 'to', envelope('claim'));
    dialogs.observe(ok('one'), 'from');
    dialogs.observe(ok('two'), 'from');
    dialogs.observe(bye('one'), 'to');
    assert.equal(keys.get(room, 1e9)?.sinceMs, 0);
    clock.run(1e4);
    dialogs.observe(bye('two'), 'to');
    assert.equal(keys.get(room, 1e4 + leaseLimits.emptyMs - 1)?.calls, 0);
    assert.equal(keys.get(room, 1e4 + leaseLimits.emptyMs), undefined);
    assert.deepEqual(begun, [room]);
  });

  for (const [how, end] of [
    [
      'was refused',
      (dialogs: Dialogs) => {
        dialogs.observe(busy(), 'from');
      },
    ],
    [
      'rang for too long',
      (_: Dialogs, clock: Clock) => {
        clock.run(200_000);
      },
    ],
  ] as const) {
    it(`is not in use by a call that ${how}`, () => {
      const { keys, dialogs, clock } = given();
      dialogs.observe(invite(), 'to', envelope('plugin'));
      assert.equal(keys.get(room, 0)?.calls, 1);
      end(dialogs, clock);
      assert.equal(keys.get(room, 0), undefined);
    });
  }

  const callId = digestOf('one');
  const reasons: readonly (readonly [RoutingReason, string, boolean])[] = [
    ['rule', room, true],
    ['memory', room, true],
    ['stamp-key', room, true],
    ['memory', callId, false],
    ['addressed', callId, false],
    ['fallback', callId, false],
    ['round-robin', callId, false],
  ];
  for (const [reason, digest, isInUse] of reasons) {
    const what = digest === room ? 'a room' : 'its Call-ID';
    it(`of ${what} (${reason}) ${isInUse ? 'counts' : 'does not count'}`, () => {
      const { keys, dialogs } = given();
      dialogs.observe(invite(), 'to', envelope(reason, digest));
      assert.equal(keys.size, Number(isInUse));
    });
  }

  it('is in use for a while after an HTTP request, and by what goes on with it', () => {
    const { keys } = given();
    served(keys, envelope('stamp'), 0);
    served(keys, envelope('round-robin', ''), 0);
    served(keys, envelope('rule'), 0, 503);
    assert.equal(keys.size, 0);
    served(keys, envelope('rule'), 0);
    served(keys, envelope('stamp'), 1_000);
    assert.ok(keys.get(room, leaseLimits.sessionMs + 999));
    assert.equal(keys.get(room, leaseLimits.sessionMs + 1_000), undefined);
  });

  it('is not in use by a call that its application did not take', () => {
    const { keys, dialogs } = given();
    dialogs.observe(invite(), 'to', envelope('rule'));
    dialogs.undelivered(invite());
    assert.equal(keys.get(room, 0), undefined);
    assert.equal(dialogs.size, 0);
  });

  it('is forgotten when all are looked at and nobody uses it', () => {
    const { keys } = given();
    served(keys, envelope('rule'), 0);
    assert.equal([...keys.all(() => 0)].length, 1);
    assert.deepEqual([...keys.all(() => leaseLimits.sessionMs)], []);
    assert.equal(keys.size, 0);
  });

  it('replaces the oldest key without calls once web requests have filled the table', () => {
    const { keys, full } = given();
    keys.callBegan('running', 0);
    for (let key = 1; key < leaseLimits.keysMax; key++)
      served(keys, envelope('rule', `key-${key}`), 0);
    keys.callBegan(room, 1);
    served(keys, envelope('rule', 'document'), 1);
    const inUse = ['running', 'key-1', 'key-2', 'key-3', room, 'document'].filter((key) =>
      keys.get(key, 1),
    );
    assert.deepEqual(inUse, ['running', 'key-3', room, 'document']);
    assert.deepEqual([keys.size, full()], [leaseLimits.keysMax, 2]);
  });

  it('beyond the limit is not remembered, and that is told', () => {
    const { keys, full } = given();
    for (let key = 0; key <= leaseLimits.keysMax; key++) keys.callBegan(`key-${key}`, 0);
    assert.equal(keys.size, leaseLimits.keysMax);
    assert.equal(full(), 1);
    keys.callEnded(`key-${leaseLimits.keysMax}`, true, 0);
  });
});
