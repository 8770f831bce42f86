import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isFullSize } from '../../../support/sizes.ts';
import { kinds, type Kind, type WaitingPeer } from './kinds.ts';

/** Checks that the waiting INVITE of a call and the CANCEL behind it have left no call ringing. */
function assertCancelled(rig: WaitingPeer, { endsOnCancel }: Kind, callId = 'one'): void {
  const { delivered, sent, answered } = rig.peer;
  const isOfCall = (bytes: Buffer) => bytes.includes(`Call-ID: ${callId}\r\n`);
  const methods = [...delivered.map((it) => it.message.bytes), ...sent.map((it) => it.message)]
    .filter(isOfCall)
    .map((bytes) => bytes.toString('latin1', 0, 6));
  if (endsOnCancel !== true) return assert.deepEqual(methods, ['INVITE', 'CANCEL']);
  const statuses = answered
    .filter((it) => isOfCall(it.message.bytes))
    .map((it) => it.message.status);
  // Another peer may have delivered a copy of an INVITE over UDP, so that CANCEL is still forwarded.
  const isUdp = rig.arrival.transport === 'UDP';
  assert.deepEqual([methods, statuses], isUdp ? [['CANCEL'], [503]] : [[], [200, 487]]);
}

/** Sends INVITEs until one finds the queue full. Returns the number of those that wait. */
function fill(rig: WaitingPeer, { whenFull: [counter, reason], messagesMax }: Kind, name: string) {
  const before = rig.peer.counters.get(counter, reason);
  let count = 0;
  while (rig.peer.counters.get(counter, reason) === before && count <= 2 * messagesMax)
    rig.send('INVITE', `${name}-${count++}`);
  return count - 1;
}

/** A clause of the contract, with the title of its test. */
type Clause = readonly [string, (rig: WaitingPeer, kind: Kind) => Promise<void>];

const clauses: readonly Clause[] = [
  [
    'is forwarded once, although it is retransmitted',
    async (rig, { dropReason }) => {
      rig.send('INVITE');
      rig.send('INVITE');
      assert.deepEqual(rig.forwarded, []);
      assert.equal(rig.peer.counters.get('sip_drops', dropReason), 1);
      await rig.finish();
      assert.deepEqual([rig.forwarded, rig.statuses], [['INVITE'], []]);
    },
  ],
  [
    'is not overtaken by its CANCEL',
    async (rig, kind) => {
      rig.send('INVITE');
      rig.send('CANCEL');
      await rig.finish();
      assertCancelled(rig, kind);
    },
  ],
  [
    'is not overtaken by its CANCEL after a reload, even one that removes its stage',
    async (rig, kind) => {
      rig.send('INVITE');
      kind.turnOff?.(rig.peer.pipeline.options);
      rig.peer.pipeline.reload();
      rig.peer.pipeline.reload();
      rig.send('CANCEL');
      rig.peer.pipeline.reload();
      await rig.finish();
      assertCancelled(rig, kind);
    },
  ],
  [
    'holds up a BYE of its call if its kind orders calls, and never that of another call',
    async (rig, { ordersTransactions }) => {
      rig.send('INVITE');
      rig.options = {
        uri:
          rig.arrival.listener.type === 'internal' ? 'sip:bob@192.0.2.9' : 'sip:room@10.0.0.1:5080',
      };
      rig.send('BYE', 'another');
      assert.deepEqual(rig.forwarded, ['BYE']);
      rig.send('BYE');
      await rig.finish();
      const order = ordersTransactions ? ['BYE', 'INVITE'] : ['INVITE', 'BYE'];
      assert.deepEqual(rig.forwarded, ['BYE', ...order]);
    },
  ],
  [
    'is dropped after a pause of the process if another peer may have served a copy',
    async (rig, { survivesPause }) => {
      rig.send('INVITE');
      rig.isResuming = true;
      await rig.finish();
      assert.deepEqual(rig.forwarded, survivesPause ? ['INVITE'] : []);
      assert.equal(rig.peer.counters.get('sip_drops', 'stood-still'), survivesPause ? 0 : 1);
      if (survivesPause) return;
      rig.isResuming = false;
      rig.send('INVITE');
      await rig.finish();
      assert.deepEqual(rig.forwarded, ['INVITE']);
    },
  ],
  [
    'is counted by a shutdown',
    async (rig) => {
      rig.send('INVITE');
      const pending = rig.peer.pipeline.close(false);
      // The INVITE may also count as a ringing call.
      const before = pending();
      rig.send('INVITE', 'later');
      assert.equal(pending(), before, 'a busy peer would never exit');
      await rig.finish();
      assert.deepEqual([rig.forwarded, pending()], [['INVITE', 'INVITE'], before - 1]);
    },
  ],
];

/** The clauses that fill a queue, which takes thousands of messages. */
const fullClauses: readonly Clause[] = [
  [
    'finds room up to the limit, and as much again when the queue has emptied',
    async (rig, kind) => {
      const [, , fate] = kind.whenFull;
      assert.equal(fill(rig, kind, 'first'), kind.messagesMax);
      assert.deepEqual(rig.forwarded, fate === 'forwarded' ? ['INVITE'] : []);
      assert.deepEqual(rig.statuses, typeof fate === 'number' ? [fate] : []);
      for (let call = 0; call < 10; call++) rig.send('CANCEL', `first-${call}`);
      for (let round = 0; round < 6; round++) await rig.finish();
      rig.isBlocked = true;
      assert.equal(fill(rig, kind, 'second'), kind.messagesMax);
    },
  ],
  [
    'can be cancelled while the queue is full',
    async (rig, kind) => {
      fill(rig, kind, 'call');
      rig.send('CANCEL', 'call-0');
      await rig.finish();
      assertCancelled(rig, kind, 'call-0');
    },
  ],
];

for (const [name, kind] of Object.entries(kinds)) {
  describe(`An INVITE that waits for ${name}`, () => {
    for (const [title, check] of [...clauses, ...(isFullSize ? fullClauses : [])]) {
      it(title, async () => {
        const rig = kind.create();
        await check(rig, kind);
        assert.deepEqual(rig.peer.defects, []);
      });
    }
  });
}
