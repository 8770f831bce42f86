import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import { clusterView } from '../../support/pipeline-parts.ts';
import { callOf, connected, PipelinePeer } from '../../support/pipeline-peer.ts';

const two = { a: 'ready', b: 'ready' } as const;

/** Peers that cannot verify each other's stamps. @param isKnown they have noticed it */
function peers(isKnown: boolean): readonly [a: PipelinePeer, b: PipelinePeer] {
  const [a, b] = ['a', 'b'].map((name, at) => {
    const stamper = new Stamper([{ id: 'k1', secret: Buffer.alloc(32, at) }]);
    const signsWithOtherKey = (peer: string): boolean => isKnown && peer !== name && peer in two;
    return new PipelinePeer(name, clusterView(name, two), { stamper, signsWithOtherKey });
  }) as [PipelinePeer, PipelinePeer];
  connected([a, b]);
  return [a, b];
}

describe('A response whose Via a peer with other stamp keys wrote', () => {
  it('goes to that peer, which answers the client', () => {
    const [a, b] = peers(true);
    assert.equal(a.route({ callId: callOf('b', two) }), 'b');
    b.pipeline.receiveResponse(buildResponse(b.served[0]!.message, { status: 200 }));
    const [{ peer, message } = { peer: '', message: Buffer.alloc(0) }] = b.relayed;
    assert.equal(peer, 'a');
    a.pipeline.receiveResponse(message);
    assert.equal(a.answered[0]?.message.status, 200);
  });

  it('is read by nobody else: what that peer did not write either ends there', () => {
    const [a, b] = peers(true);
    a.route({ callId: callOf('b', two) });
    const response = buildResponse(b.served[0]!.message, { status: 200 }).toString('latin1');
    b.pipeline.receiveResponse(Buffer.from(response.replace('~u0~', '~t1~'), 'latin1'));
    a.pipeline.receiveResponse(b.relayed[0]!.message);
    assert.deepEqual([a.answered, a.relayed], [[], []]);
    assert.equal(a.counters.get('sip_drops', 'response-not-ours'), 1);
  });

  it('is dropped where all peers have the same keys', () => {
    const [a, b] = peers(false);
    a.route({ callId: callOf('b', two) });
    b.pipeline.receiveResponse(buildResponse(b.served[0]!.message, { status: 200 }));
    assert.deepEqual(b.relayed, []);
    assert.equal(b.counters.get('sip_drops', 'response-not-ours'), 1);
  });
});
