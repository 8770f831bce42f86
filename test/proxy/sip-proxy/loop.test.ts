import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { pipelineLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { arrivalOf, clusterView, listenerNames } from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';
import type { RequestOptions } from '../../support/sip-text.ts';

/** The socket on which the application beside peer `a` sends. */
const inner = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090', own: '10.0.0.1:5090' }),
});

/** What a peer sends to the public address comes from a peer. */
const fromPeer = arrivalOf({ address: '192.0.2.1', port: 5060 });

const returnsMax = pipelineLimits.ownViasMax / 2;

/** Peer `a`, beside it a proxy that sends all it gets to where that points. */
class Cluster {
  readonly told: string[] = [];
  readonly peer: PipelinePeer;

  constructor() {
    this.peer = new PipelinePeer('a', clusterView('a', { a: 'ready' }), {
      events: { loopDetectedAt: (name) => this.told.push(name) },
    });
    this.peer.targets = [{ transport: 'UDP', address: '192.0.2.1', port: 5060, serverName: '' }];
  }

  /** The application sends on what it was given. @returns what left the cluster */
  sendOn(given: SipMessage): string {
    const { sent, pipeline } = this.peer;
    const via = `Via: SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKapp${sent.length}`;
    pipeline.receive(Buffer.from(given.text.replace('\r\n', `\r\n${via}\r\n`), 'latin1'), inner);
    assert.deepEqual(this.peer.defects, []);
    return sent.at(-1)!.message.toString('latin1');
  }

  /** @returns whether the application got it */
  comeBack(message: string): boolean {
    const { delivered, pipeline, defects } = this.peer;
    const before = delivered.length;
    pipeline.receive(Buffer.from(message, 'latin1'), fromPeer);
    this.peer.letAnswersArrive();
    assert.deepEqual(defects, []);
    return delivered.length > before;
  }

  /** Sends a request round until it is delivered no more. @returns what came back in the end */
  sendRound(options: RequestOptions): string {
    this.peer.route(options);
    for (let turn = 0; turn < returnsMax; turn++) {
      assert.ok(this.comeBack(this.sendOn(this.peer.last.message)), `turn ${turn}`);
    }
    return this.sendOn(this.peer.last.message);
  }
}

describe('a request that its application sends to the cluster again and again', () => {
  for (const [place, options] of [
    ['Route', { extra: ['Route: <sip:voice.example.org:5070;lr>'] }],
    ['Request-URI', { uri: 'sip:alice@voice.example.org:5070' }],
  ] as const) {
    it(`by a name in its ${place} is answered 482, and the name is told `, () => {
      const cluster = new Cluster();
      const last = cluster.sendRound(options);
      const early = place === 'Route' ? returnsMax : 0;
      assert.deepEqual(cluster.told.splice(0), Array(early).fill('voice.example.org:5070'));
      assert.equal(cluster.comeBack(last), false);
      assert.equal(cluster.peer.answered[0]?.message.status, 482);
      assert.deepEqual(cluster.told, ['voice.example.org:5070']);
    });
  }

  it('goes on where somebody else wrote the Via on top', () => {
    const cluster = new Cluster();
    const last = cluster.sendRound({ uri: 'sip:alice@voice.example.org' });
    assert.ok(cluster.comeBack(last.replace('Call-ID: ', 'Call-ID: x')));
    assert.ok(cluster.comeBack(last.replace('\r\n', '\r\nVia: SIP/2.0/UDP carrier.example\r\n')));
    assert.deepEqual(cluster.told, []);
  });
});
