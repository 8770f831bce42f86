import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { pipelineLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import type { InstanceStatus } from '../../../src/cluster/view/index.ts';
import {
  configWith,
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
} from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';
import { request, type RequestOptions } from '../../support/sip-text.ts';

/** The socket on which the application beside peer `a` sends. */
const inner = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090', own: '10.0.0.1:5090' }),
});

function peerOf(status: InstanceStatus = 'ready'): PipelinePeer {
  const peer = new PipelinePeer('a', clusterView('a', { a: status, b: 'ready' }));
  peer.targets = [{ transport: 'UDP', address: '203.0.113.9', port: 5060, serverName: '' }];
  return peer;
}

describe('a Request-URI that names no host', () => {
  for (const uri of [
    'urn:service:sos',
    'URN:service:sos.ambulance',
    'urn:nena:service:responder.police',
    'tel:112;phone-context=example.com',
  ]) {
    it(`${uri} is the application's to understand`, () => {
      const peer = peerOf();
      peer.route({ uri });
      assert.equal(peer.last.message.requestUri, uri);
    });

    it(`${uri} leaves along the Route that the application gives it`, () => {
      const peer = peerOf();
      peer.hear({ uri, extra: ['Route: <sip:psap.example.org;lr>'] }, inner);
      const [sent] = peer.sent;
      assert.ok(sent !== undefined);
      assert.equal(parsed(sent.message).requestUri, uri);
      assert.equal(parsed(sent.message).header('route'), '<sip:psap.example.org;lr>');
    });

    it(`${uri} is refused when the application names no other place`, () => {
      const peer = peerOf();
      peer.hear({ uri }, inner);
      assert.equal(peer.answered[0]?.message.status, 416);
      assert.equal(peer.sent.length, 0);
    });
  }
});

describe('a request that may go no further', () => {
  function answerTo(peer: PipelinePeer, options: RequestOptions, from = arrivalOf()) {
    const text = request(options).toString().replace('Max-Forwards: 70', 'Max-Forwards: 0');
    peer.pipeline.receive(Buffer.from(text), from);
    assert.deepEqual(peer.defects, []);
    assert.equal(peer.delivered.length + peer.sent.length, 0);
    return peer.answered.at(-1)?.message;
  }

  const trunks = ['sip:192.0.2.1', 'sip:trunk-7@198.51.100.200:5060', 'sip:voice.example.org'];
  for (const uri of trunks) {
    it(`is answered by the peer where OPTIONS asks ${uri}`, () => {
      const options = { method: 'OPTIONS', uri };
      assert.equal(answerTo(peerOf(), options)?.status, 200);
      const draining = answerTo(peerOf('draining'), options);
      assert.equal(draining?.status, 503);
      assert.equal(draining.header('retry-after'), String(pipelineLimits.retryAfterSeconds));
      assert.equal(answerTo(peerOf('draining'), options, inner)?.status, 200);
    });
  }

  it('is refused otherwise', () => {
    assert.equal(answerTo(peerOf(), { method: 'MESSAGE' })?.status, 483);
    assert.equal(answerTo(peerOf(), { method: 'OPTIONS', toTag: 't' })?.status, 483);
  });
});

describe('a request that is larger than this peer takes', () => {
  it('is answered 513', () => {
    const peer = new PipelinePeer('a', clusterView('a', { a: 'ready' }), {
      config: configWith({ bodyBytesMax: 2_000 }),
    });
    peer.route({ body: 'x'.repeat(2_000) });
    const large = request({ body: 'x'.repeat(2_001), callId: 'large' }).toString();
    for (const text of [large, large.replace(/Content-Length.*\r\n/, '')]) {
      peer.pipeline.receive(Buffer.from(text), arrivalOf({ transport: 'WS', flow: 'w2-1' }));
    }
    const statuses = peer.answered.map(({ message }) => message.status);
    assert.deepEqual(statuses, [513, 513]);
  });
});
