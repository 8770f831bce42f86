import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { sip } from '../../../../src/host/config/sections/sip.ts';
import {
  arrivalOf,
  clusterView,
  configWith,
  listenerNames,
  parsed,
} from '../../../support/pipeline-parts.ts';
import { callOf, PipelinePeer } from '../../../support/pipeline-peer.ts';

const two = { a: 'ready', b: 'ready' } as const;
const forged = ['x-REAL-ip : forged', 'X_Real_IP:\r\n forged', 'X-Real-IP-Note: kept'];
const carrier = arrivalOf({ address: '203.0.113.77' });
const listener = listenerNames({ type: 'internal' });
const server = arrivalOf({ address: '10.0.0.1', port: 5080, flow: 'a0', listener });

function newPeer(): PipelinePeer {
  const config = configWith({ sourceHeader: 'X-Real-IP' });
  return new PipelinePeer('a', clusterView('a', two), { config });
}

describe('sip.sourceHeader', () => {
  for (const instance of ['a', 'b'] as const) {
    it(`replaces every spelling with the source address for instance ${instance}`, () => {
      const peer = newPeer();
      peer.route({ callId: callOf(instance, two), extra: forged }, carrier);
      const { message } = peer.last;
      assert.deepEqual(message.headers('x-real-ip'), ['203.0.113.77']);
      assert.equal(message.header('x-real-ip-note'), 'kept');
      assert.doesNotMatch(message.text, /forged/);
    });
  }

  it('removes a copy on the first line, where a missing Max-Forwards is inserted', () => {
    const peer = newPeer();
    const lines = [
      'MESSAGE sip:bob@example.org SIP/2.0',
      'X-Real-IP: forged',
      'X-Client-Certificate: forged',
      'Via: SIP/2.0/UDP 203.0.113.77;branch=z9hG4bK1',
      'From: <sip:ann@example.org>;tag=1',
      'To: <sip:bob@example.org>',
      'Call-ID: first-line',
      'CSeq: 1 MESSAGE',
    ];
    peer.pipeline.receive(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), carrier);
    assert.equal(peer.last.message.header('max-forwards'), '70');
    assert.doesNotMatch(peer.last.message.text, /forged/);
  });

  it('is removed from a request that leaves the cluster', () => {
    const peer = newPeer();
    peer.targets = [{ transport: 'UDP', address: '203.0.113.9', port: 5060, serverName: '' }];
    peer.hear({ uri: 'sip:carol@203.0.113.9', extra: forged }, server);
    assert.doesNotMatch(parsed(peer.sent[0]!.message).text, /x.real.ip *:/i);
  });

  it('is absent from a request between two servers', () => {
    const peer = newPeer();
    peer.hear({ uri: `sip:carol@${listenerNames().advertised}`, extra: forged }, server);
    assert.doesNotMatch(peer.last.message.text, /x.real.ip *:/i);
  });

  it('rejects names that would break SIP', () => {
    for (const sourceHeader of ['Via', 'v', 'call_id', 'Content-Length', 'X IP', 'X-IP:', '']) {
      assert.equal(sip.safeParse({ sourceHeader }).success, false, sourceHeader);
    }
    assert.ok(sip.safeParse({ sourceHeader: 'X-AUTH-IP' }).success);
  });
});
