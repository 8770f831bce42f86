import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callName } from '../../../src/cluster/calls/call-names.ts';
import { at, isAnswered } from '../../../src/cluster/calls/call-state.ts';
import { dialogLimits } from '../../../src/cluster/calls/limits.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { messageOf } from '../../../src/protocol/sip/index.ts';
import { loneTracker } from '../../support/lone-tracker.ts';

const lobby = digestOf('lobby');

function message(start: string, method: string, branch: string, callId = 'one') {
  const lines = [
    start,
    `Via: SIP/2.0/UDP h;branch=z9hG4bK${branch}`,
    'From: <sip:c@h>;tag=c',
    `To: <sip:s@h>${start.startsWith('INVITE') ? '' : ';tag=s'}`,
    `Call-ID: ${callId}`,
    `CSeq: 1 ${method}`,
  ];
  return messageOf(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`));
}

const invite = message('INVITE sip:s@h SIP/2.0', 'INVITE', 'i');
const ackOf = (branch: string, callId?: string) =>
  message('ACK sip:s@h SIP/2.0', 'ACK', branch, callId);

/** Returns a tracker that has seen an ACK before any response. */
function afterAck(ack = ackOf('a'), keyDigest = lobby) {
  const parts = loneTracker();
  const { lostRecords } = parts.tracker;
  lostRecords.keep('a', ack, keyDigest);
  const callAfterLoss = () => {
    parts.clock.run(dialogLimits.batchOverdueMs);
    lostRecords.peerLost();
    lostRecords.review();
    return parts.dialogs.get(callName(ack.callId));
  };
  return { ...parts, lostRecords, callAfterLoss };
}

describe('an ACK whose answer is unknown', () => {
  it('restores its call with the routing key once a peer is lost, and its BYE ends that call', () => {
    const { dialogs, lostRecords, callAfterLoss } = afterAck();
    lostRecords.review();
    assert.equal(dialogs.size, 0);
    const call = callAfterLoss()!;
    assert.deepEqual([isAnswered(call), call[at.digest], call[at.callId]], [true, lobby, 'one']);
    dialogs.observe(message('BYE sip:s@h SIP/2.0', 'BYE', 'b'), 'to');
    assert.equal(dialogs.size, 0);
  });

  it('does not take a fallback key for the routing key of a rule', () => {
    assert.equal(afterAck(ackOf('a'), digestOf('one')).callAfterLoss()![at.digest], '');
  });

  it('supplies the routing key if only the answer arrives', () => {
    const { dialogs, lostRecords } = afterAck();
    dialogs.observe(message('SIP/2.0 200 OK', 'INVITE', 'i'), 'from');
    lostRecords.review();
    assert.equal(dialogs.get(callName('one'))![at.digest], lobby);
  });

  it('does not revive a call that has ended', () => {
    const { dialogs, callAfterLoss } = afterAck();
    dialogs.observe(message('BYE sip:s@h SIP/2.0', 'BYE', 'b'), 'to');
    assert.equal(callAfterLoss(), undefined);
  });

  it('does not revive a rejected call, whose client has repeated the stamp', () => {
    const { dialogs, callAfterLoss } = afterAck(ackOf('i'));
    dialogs.observe(invite, 'to');
    dialogs.observe(message('SIP/2.0 486 Busy Here', 'INVITE', 'i'), 'from');
    assert.equal(callAfterLoss(), undefined);
  });

  it('waits for a batch that may still bring its rejection', () => {
    const { dialogs, lostRecords } = afterAck();
    lostRecords.peerLost();
    lostRecords.review();
    assert.equal(dialogs.size, 0);
  });

  it('is forgotten after keptRequestMs', () => {
    const { clock, callAfterLoss } = afterAck();
    clock.run(dialogLimits.keptRequestMs);
    assert.equal(callAfterLoss(), undefined);
  });

  it('is not kept above keptCharactersMax', () => {
    const { counters, callAfterLoss } = afterAck(
      ackOf('a', 'x'.repeat(dialogLimits.keptCharactersMax)),
    );
    assert.deepEqual(
      [callAfterLoss(), counters.get('dialogs_forgotten', 'request')],
      [undefined, 1],
    );
  });

  it('makes room for later ones above keptRequestsMax', () => {
    const { counters, lostRecords, callAfterLoss } = afterAck();
    for (let serial = 0; serial < dialogLimits.keptRequestsMax; serial++)
      lostRecords.keep('a', ackOf('a', `c${serial}`), lobby);
    assert.deepEqual(
      [callAfterLoss(), counters.get('dialogs_forgotten', 'request')],
      [undefined, 1],
    );
  });
});

it('a relayed BYE ends its call once a peer is lost', () => {
  const { dialogs, callAfterLoss, lostRecords } = afterAck(
    message('BYE sip:s@h SIP/2.0', 'BYE', 'b'),
  );
  dialogs.observe(message('SIP/2.0 200 OK', 'INVITE', 'i'), 'from');
  lostRecords.review();
  assert.equal(dialogs.size, 1);
  assert.equal(callAfterLoss(), undefined);
});
