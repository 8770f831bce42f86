import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogLimits } from '../../../src/calls/limits.ts';
import type { Arrival, SipTransport } from '../../../src/sip-proxy/arrival.ts';
import { dialogToken } from '../../../src/sip-proxy/flows/flow-token.ts';
import { MovedFlows } from '../../../src/sip-proxy/flows/moved-flows.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
  stamperOf,
} from '../../support/pipeline-parts.ts';
import { connected, PipelinePeer } from '../../support/pipeline-peer.ts';
import { request } from '../../support/sip-text.ts';

/** The socket on which the application beside peer `a` sends. */
const inner: Arrival = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090' }),
});

/** Peer `a` alone has an application, so that each call is served there. */
function cluster(): Readonly<Record<string, PipelinePeer>> {
  const own = new Set(['sip.example.net:5060', '10.0.0.1:5090']);
  const listeners = (['UDP', 'TCP', 'TLS', 'WSS'] as const).map((transport) =>
    listenerNames({ transport }),
  );
  return connected(
    ['a', 'b', 'c'].map((name) => {
      const view = clusterView(name, { a: 'ready', b: 'draining', c: 'draining' });
      return new PipelinePeer(name, view, { names: sipNamesOf(name, { own, listeners }) });
    }),
  );
}

/** A phone that names its inside address; where it is seen changes. */
class Phone {
  readonly #via: readonly string[];
  #routes: readonly string[] = [];

  constructor(transport: SipTransport) {
    this.#via = [`SIP/2.0/${transport} 192.168.1.5:5060;branch=z9hG4bKphone;rport`];
  }

  call(peer: PipelinePeer, from: Arrival): void {
    const extra = ['Contact: <sip:bob@192.168.1.5:5060>'];
    peer.route({ via: this.#via, extra }, from);
    this.#routes = peer.last.message.headers('record-route');
  }

  refresh(method: string, peer: PipelinePeer, from: Arrival): void {
    const extra = [`Route: ${this.#routes.toReversed().join(', ')}`];
    assert.equal(peer.route({ method, toTag: 't', cseq: 2, via: this.#via, extra }, from), 'a');
  }

  /** Where the application beside peer `a` reaches the phone in the call. */
  reached(peer: PipelinePeer): (string | number | undefined)[] {
    const message = request({
      method: 'BYE',
      uri: 'sip:bob@192.168.1.5:5060',
      fromTag: 't',
      toTag: 'from1',
      via: ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKback'],
      extra: this.#routes.map((value) => `Route: ${value}`),
    });
    peer.pipeline.receive(message, inner);
    const sent = peer.onFlows.at(-1);
    return [sent?.peer ?? 'a', sent?.flow, sent?.target?.port];
  }
}

describe('a phone that comes back in mid-call', () => {
  const cases = [
    ['from another port of its router', 'UDP', { flow: 'u0', port: 6001 }, ['b', 'u0', 6001]],
    ['on another TCP connection', 'TCP', { flow: 't1-9' }, ['c', 't1-9', undefined]],
    ['on another TLS connection', 'TLS', { flow: 's1-9' }, ['c', 's1-9', undefined]],
    ['on another WebSocket', 'WSS', { flow: 'x1-9' }, ['c', 'x1-9', undefined]],
  ] as const;
  for (const [what, transport, change, expected] of cases) {
    for (const method of ['INVITE', 'UPDATE']) {
      it(`${what} is reached there after its ${method}`, () => {
        const { a, b, c } = cluster();
        const phone = new Phone(transport);
        const flow = transport === 'UDP' ? 'u0' : `${change.flow[0]}1-5`;
        phone.call(b!, arrivalOf({ transport, flow }));
        assert.equal(phone.reached(a!)[1], flow);
        phone.refresh(method, c!, arrivalOf({ transport, ...change }));
        const [peer, ...where] = phone.reached(a!);
        assert.deepEqual(where, expected.slice(1));
        assert.equal(peer, 'c');
      });
    }
  }

  it('is reached where it was when it is back there', () => {
    const { a, b, c } = cluster();
    const phone = new Phone('TCP');
    const first = arrivalOf({ transport: 'TCP', flow: 't1-5' });
    phone.call(b!, first);
    phone.refresh('UPDATE', c!, arrivalOf({ transport: 'TCP', flow: 't1-9' }));
    phone.refresh('UPDATE', b!, first);
    assert.deepEqual(phone.reached(a!), ['b', 't1-5', undefined]);
  });

  it('is reached at the peer of the application itself', () => {
    const { a, b } = cluster();
    const phone = new Phone('WSS');
    phone.call(b!, arrivalOf({ transport: 'WSS', flow: 'x1-5' }));
    phone.refresh('INVITE', a!, arrivalOf({ transport: 'WSS', flow: 'x1-2' }));
    assert.deepEqual(phone.reached(a!), ['a', 'x1-2', undefined]);
  });
});

describe('the memory of flows that calls have moved to', () => {
  const update = parsed(request({ method: 'UPDATE', toTag: 't' }));

  it('believes no token that the cluster did not sign for the call', () => {
    const flows = new MovedFlows(stamperOf());
    flows.learn(update, 'fl~c~t1-9~k1.AAAAAAAAAAAAAAAAAAAAAA');
    assert.equal(flows.of(parsed(request({ fromTag: 't', toTag: 'from1' }))), undefined);
  });

  it('keeps other calls when a client invents From tags for its own call', () => {
    const flows = new MovedFlows(stamperOf(), 2);
    const learn = (callId: string, fromTag: string): void => {
      const token = dialogToken('c', `t1-${callId}`, callId, stamperOf());
      flows.learn(parsed(request({ callId, method: 'UPDATE', fromTag, toTag: 't' })), token);
    };
    const flowOf = (callId: string, toTag: string): string | undefined =>
      flows.of(parsed(request({ callId, toTag })))?.flow;
    learn('1', 'caller');
    learn('1', 'callee');
    const tags = Array.from({ length: 20 }, (_, at) => `tag${at}`);
    for (const tag of tags) learn('2', tag);
    assert.deepEqual([flowOf('1', 'caller'), flowOf('1', 'callee')], ['t1-1', 't1-1']);
    assert.deepEqual(
      tags.filter((tag) => flowOf('2', tag)),
      tags.slice(-dialogLimits.movedPartiesMax),
    );
  });

  it('forgets the oldest above its limit', () => {
    const flows = new MovedFlows(stamperOf(), 2);
    const calls = ['1', '2', '3', '4', '5'];
    for (const callId of calls) {
      const token = dialogToken('c', `t1-${callId}`, callId, stamperOf());
      flows.learn(parsed(request({ callId, method: 'UPDATE', toTag: 't' })), token);
    }
    const known = calls.map(
      (callId) => flows.of(parsed(request({ callId, toTag: 'from1' })))?.flow,
    );
    assert.deepEqual(known, [undefined, undefined, 't1-3', 't1-4', 't1-5']);
  });
});
