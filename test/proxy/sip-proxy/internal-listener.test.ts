import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Arrival } from '../../../src/proxy/sip-proxy/arrival.ts';
import { arrivalOf, clusterView, listenerNames } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';
import { sip } from '../../support/sip-text.ts';

const application = '10.0.0.1';
const far = { uri: 'sip:carol@203.0.113.9' };

function atInternal(from: Partial<Arrival> = {}): Arrival {
  const transport = from.transport ?? 'UDP';
  return arrivalOf({
    flow: 'u1',
    listener: listenerNames({ type: 'internal', transport }),
    ...from,
  });
}

function peerA(): { peer: PipelinePeer; refused: string[] } {
  const refused: string[] = [];
  const peer = new PipelinePeer('a', clusterView('a', { a: 'ready', b: 'ready' }), {
    isOfApplication: ({ address }) => address === application,
    events: {
      rejected: ({ arrival }, { status }) => status === 403 && refused.push(arrival.address),
    },
  });
  peer.targets = [{ transport: 'UDP', address: '203.0.113.9', port: 5060, serverName: '' }];
  return { peer, refused };
}

describe('A listener for applications alone', () => {
  it('sends on what an application sends', () => {
    const { peer, refused } = peerA();
    peer.hear(far, atInternal({ address: application }));
    assert.equal(peer.sent.length, 1);
    assert.deepEqual(refused, []);
  });

  it('refuses requests of others, wherever they go, and tells their address', () => {
    const { peer, refused } = peerA();
    peer.hear(far, atInternal());
    peer.hear({ uri: 'sip:alice@sip.example.net' }, atInternal({ transport: 'TCP' }));
    peer.hear({ ...far, method: 'ACK', toTag: 't' }, atInternal());
    assert.deepEqual(
      peer.answered.map(({ message }) => message.status),
      [403, 403],
    );
    assert.equal(peer.sent.length + peer.delivered.length, 0);
    assert.equal(peer.counters.get('sip_refusals', 'not-the-application'), 2);
    assert.deepEqual(refused, ['198.51.100.7', '198.51.100.7']);
  });

  it('tells everybody whether the peer is ready', () => {
    const { peer, refused } = peerA();
    peer.hear({ method: 'OPTIONS', uri: 'sip:192.0.2.1' }, atInternal());
    assert.equal(peer.answered[0]?.message.status, 200);
    assert.deepEqual(refused, []);
  });

  it('answers no datagram, whose source may be forged, with much more than was sent', () => {
    const { peer } = peerA();
    const bare = sip([
      'OPTIONS x:y SIP/2.0',
      'v:SIP/2.0/UDP a;branch=z9hG4bK1;rport',
      'f:<sip:a@b>;tag=1',
      't:<sip:c@d>',
      'i:1',
      'CSeq:1 OPTIONS',
    ]);
    peer.pipeline.receive(bare, atInternal());
    assert.equal(peer.answered.length, 0);
    assert.equal(peer.counters.get('sip_drops', 'amplification'), 1);
  });
});
