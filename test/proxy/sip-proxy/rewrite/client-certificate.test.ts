import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Arrival } from '../../../../src/proxy/sip-proxy/arrival.ts';
import { arrivalOf, clusterView, listenerNames, parsed } from '../../../support/pipeline-parts.ts';
import { callOf, PipelinePeer } from '../../../support/pipeline-peer.ts';

const two = { a: 'ready', b: 'ready' } as const;
const clientCertificate = 'sha256=00ff;dns="phone.example.org"';
const forged = ['x-CLIENT-certificate : forged', 'X-Client-Certificate: forged', 'X-Client: kept'];

function overTls(more: Partial<Arrival> = {}): Arrival {
  return arrivalOf({ transport: 'TLS', flow: 's1-7', ...more });
}

describe('What the application is told of the certificate of a SIP client', () => {
  for (const instance of ['a', 'b'] as const) {
    it(`reaches the instance at ${instance === 'a' ? 'this' : 'another'} peer, and nothing forged does`, () => {
      const peer = new PipelinePeer('a', clusterView('a', two));
      const options = { callId: callOf(instance, two), extra: forged, body: 'v=0' };
      assert.equal(peer.route(options, overTls({ clientCertificate })), instance);
      const { message } = peer.last;
      assert.deepEqual(message.headers('x-client-certificate'), [clientCertificate]);
      assert.equal(message.header('x-client'), 'kept');
      assert.equal(message.body.toString(), 'v=0');
    });
  }

  it('is nothing where the client showed none, whatever it writes', () => {
    const peer = new PipelinePeer('a', clusterView('a', two));
    for (const arrival of [arrivalOf(), overTls()]) {
      peer.route({ extra: forged, via: [`SIP/2.0/TLS a;branch=z9hG4bK${arrival.flow}`] }, arrival);
      assert.deepEqual(peer.last.message.headers('x-client-certificate'), []);
    }
  });

  it('does not leave the cluster with a request that the application sends on', () => {
    const peer = new PipelinePeer('a', clusterView('a', two));
    peer.targets = [{ transport: 'UDP', address: '203.0.113.9', port: 5060, serverName: '' }];
    const listener = listenerNames({ type: 'internal' });
    const inner = arrivalOf({ address: '10.0.0.1', port: 5080, flow: 'a0', listener });
    peer.hear({ uri: 'sip:carol@203.0.113.9', extra: forged }, inner);
    const sent = parsed(peer.sent[0]!.message);
    assert.deepEqual(sent.headers('x-client-certificate'), []);
    assert.equal(sent.header('x-client'), 'kept');
  });
});
