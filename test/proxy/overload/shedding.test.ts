import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { OwnLoad } from '../../../src/proxy/overload/backlog.ts';
import { Shedding } from '../../../src/proxy/overload/shedding.ts';
import { admissionLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import { arrivalOf, clusterView } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';

const view = clusterView('a', { a: 'ready', b: 'ready' });
const sos = 'urn:service:sos.fire';

function peerWith(load: OwnLoad, isAlone = false, isMajority = false): PipelinePeer {
  const shedding = new Shedding({
    retryAfterSeconds: 5,
    load,
    isAlone: () => isAlone,
    isMajorityOverloaded: () => isMajority,
    now: () => 1_000,
  });
  return new PipelinePeer('a', view, { shedding });
}

const calm = { isOverloaded: false, isCongested: false, waitMs: 0 };
const overloadedPeer = (waitMs = 300): PipelinePeer =>
  peerWith({ isOverloaded: true, isCongested: true, waitMs, isStale: () => false });

describe('an overloaded peer', () => {
  it('rejects a call without Retry-After', () => {
    const peer = overloadedPeer();
    peer.hear({});
    peer.letAnswersArrive();
    const { message } = peer.answered[0]!;
    assert.deepEqual([message.status, message.header('retry-after')], [503, undefined]);
  });

  it('drops a call instead if its caller may have retransmitted it to another peer by now', () => {
    const peer = overloadedPeer(600);
    peer.hear({});
    peer.letAnswersArrive();
    assert.deepEqual([peer.answered.length, peer.counters.get('sip_drops', 'stale')], [0, 1]);
  });

  it('rejects a call without a query if most peers are overloaded', () => {
    const load = { isOverloaded: true, isCongested: true, waitMs: 600, isStale: () => false };
    const peer = peerWith(load, false, true);
    peer.hear({});
    assert.equal(peer.answered[0]?.message.status, 503);
  });

  it('spreads the Retry-After of REGISTERs', () => {
    const peer = overloadedPeer();
    for (let at = 0; at < 200; at++) peer.hear({ method: 'REGISTER', callId: `c${at}` });
    const values = new Set(
      peer.answered.map(({ message }) => Number(message.header('retry-after'))),
    );
    assert.deepEqual([Math.min(...values), Math.max(...values), values.size], [5, 15, 11]);
  });

  it('passes emergency calls up to a bound, which one source cannot use up', () => {
    const peer = overloadedPeer();
    const passed = admissionLimits.emergencyBurst + admissionLimits.spareEmergenciesPerSecond;
    for (let at = 0; at <= passed; at++) peer.hear({ uri: sos, callId: `c${at}` });
    peer.letAnswersArrive();
    assert.deepEqual([peer.delivered.length, peer.answered.length], [passed, 1]);
    peer.hear({ uri: sos, callId: 'other' }, arrivalOf({ address: '203.0.113.9' }));
    assert.equal(peer.delivered.length, passed + 1);
  });
});

describe('a request that has waited for longer than T1', () => {
  it('is dropped only if it is new and its client retransmits it', () => {
    const peer = peerWith({ ...calm, isStale: () => true });
    peer.hear({ callId: 'new' });
    assert.equal(peer.counters.get('sip_drops', 'stale'), 1);
    peer.hear({ callId: 'stream' }, arrivalOf({ transport: 'TCP', flow: 't1-7' }));
    peer.hear({ callId: 'emergency', uri: sos });
    peer.hear({ callId: 'stream', method: 'CANCEL' });
    peer.hear({ callId: 'stream', method: 'BYE', cseq: 2, toTag: 'to1' });
    assert.equal(peer.counters.get('sip_drops', 'stale'), 1);
  });

  it('is served by a lone peer after a single pause', () => {
    const peer = peerWith({ ...calm, isStale: () => true }, true);
    peer.hear({});
    assert.equal(peer.delivered.length, 1);
  });

  it('gets 503 when it is retransmitted to a congested peer, which serves fresh calls instead', () => {
    let isStale = true;
    const peer = peerWith({ ...calm, isCongested: true, isStale: () => isStale });
    peer.hear({ callId: 'old' });
    isStale = false;
    for (const callId of ['old', 'fresh']) peer.hear({ callId });
    peer.letAnswersArrive();
    assert.deepEqual(
      peer.answered.map(({ message }) => [message.callId, message.status]),
      [['old', 503]],
    );
    assert.equal(peer.last.message.callId, 'fresh');
  });

  it('is dropped after a wait in a link', () => {
    const peer = peerWith({ ...calm, isStale: (queue) => queue === 'streams' });
    peer.hear({});
    const { message, envelope } = peer.last;
    peer.pipeline.receiveRelayed(message.bytes, { ...envelope, hop: 1 });
    assert.deepEqual(
      [peer.delivered.length, peer.counters.get('sip_drops', 'stale-relayed')],
      [1, 1],
    );
  });
});
