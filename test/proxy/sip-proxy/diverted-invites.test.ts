import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { slowLinkLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import { arrivalOf, clusterView } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';

const body = 'a'.repeat(56_000);
const invitesToFill = Math.ceil(slowLinkLimits.divertedBytesMax / body.length);

/** A peer that diverts every INVITE, because it cannot reach the instance that the ring selects. */
class DivertingPeer extends PipelinePeer {
  #calls = 0;

  constructor() {
    super('a', clusterView('a', { a: 'ready', b: 'ready', c: 'ready' }));
    this.unreachable.add('b');
  }

  /** Diverts a large INVITE, and returns the name of its transaction. */
  divert(address: string): string {
    let callId: string;
    do callId = `call-${this.#calls++}`;
    while (this.view.ring.owner(digestOf(callId)) !== 'b');
    const via = [`SIP/2.0/UDP ${address}:5070;branch=z9hG4bK${callId}`];
    this.route({ callId, via, body }, arrivalOf({ address }));
    return this.last.envelope.transaction;
  }

  cancelsDuplicateOf(transaction: string): boolean {
    const before = this.counters.get('sip_slow_links', 'duplicate-cancelled');
    this.pipeline.transactions.diverted.conflict({
      kind: 'invite-conflict',
      transaction,
      instance: 'b',
    });
    return this.counters.get('sip_slow_links', 'duplicate-cancelled') > before;
  }
}

describe('A full table of diverted INVITEs', () => {
  it('evicts the oldest INVITEs of the source that has filled it', () => {
    const peer = new DivertingPeer();
    const before = peer.divert('192.0.2.1');
    const flood = Array.from({ length: 2 * invitesToFill }, () => peer.divert('203.0.113.9'));
    const after = peer.divert('192.0.2.2');
    assert.deepEqual(
      [before, flood[0]!, flood.at(-1)!, after].map((it) => peer.cancelsDuplicateOf(it)),
      [true, false, true, true],
    );
    assert.ok(peer.counters.get('sip_slow_links', 'diverted-forgotten') > invitesToFill);
  });

  it('evicts the oldest INVITEs of all if no source stands out', () => {
    const peer = new DivertingPeer();
    const all = Array.from({ length: invitesToFill + 50 }, (_, at) =>
      peer.divert(`10.0.${at >> 8}.${at & 255}`),
    );
    const forgotten = peer.counters.get('sip_slow_links', 'diverted-forgotten');
    assert.ok(forgotten >= 50);
    assert.deepEqual(
      all.filter((it) => peer.cancelsDuplicateOf(it)),
      all.slice(forgotten),
    );
  });
});
