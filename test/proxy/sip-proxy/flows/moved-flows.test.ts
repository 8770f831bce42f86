import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogLimits } from '../../../../src/cluster/calls/limits.ts';
import type { Arrival, SipTransport } from '../../../../src/proxy/sip-proxy/arrival.ts';
import { dialogToken } from '../../../../src/proxy/sip-proxy/flows/flow-token.ts';
import { MovedFlows } from '../../../../src/proxy/sip-proxy/flows/moved-flows.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
  stamperOf,
} from '../../../support/pipeline-parts.ts';
import { loneTracker } from '../../../support/lone-tracker.ts';
import { connected, PipelinePeer } from '../../../support/pipeline-peer.ts';
import { request } from '../../../support/sip-text.ts';

/** The socket on which the application beside peer `a` sends. */
const inner: Arrival = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090' }),
});

function newFlows(parts = loneTracker()): MovedFlows {
  let unixMs = 0;
  return new MovedFlows({ ...parts, clock: { unixMs: () => ++unixMs } });
}

/** Peer `a` alone has an application, so that each call is served there.  */
function cluster(movedFlows = newFlows()): Readonly<Record<string, PipelinePeer>> {
  const own = new Set(['sip.example.net:5060', '10.0.0.1:5090']);
  const listeners = (['UDP', 'TCP', 'TLS', 'WSS'] as const).map((transport) =>
    listenerNames({ transport }),
  );
  return connected(
    ['a', 'b', 'c'].map((name) => {
      const view = clusterView(name, { a: 'ready', b: 'draining', c: 'draining' });
      return new PipelinePeer(name, view, {
        movedFlows,
        names: sipNamesOf(name, { own, listeners }),
      });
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

describe('a phone that began its call without a flow token', () => {
  const hidden = 'sip:bob@100.64.7.9';
  function isFollowed({
    uri = hidden,
    contact = hidden,
    hasRoute = true,
    address = '203.0.113.9',
  }): boolean {
    const { a, b } = cluster();
    const first = arrivalOf({ address: '203.0.113.8', port: 5060 });
    b!.route({ via: ['SIP/2.0/UDP 203.0.113.8;branch=z9hG4bKfirst'] }, first);
    const routes = b!.last.message.headers('record-route').map((value) => `Route: ${value}`);
    const extra = [`Contact: <${contact}>`, ...(hasRoute ? routes.toReversed() : [])];
    b!.hear({ method: 'UPDATE', toTag: 't', cseq: 2, extra }, arrivalOf({ address }));
    a!.hear({ method: 'BYE', uri, fromTag: 't', toTag: 'from1', extra: routes }, inner);
    return a!.onFlows.at(-1)?.target?.address === address;
  }

  it('is followed behind NAT', () => assert.ok(isFollowed({})));

  for (const [what, change] of Object.entries({
    'the server has kept its target': { uri: 'sip:bob@203.0.113.8' },
    'the target needs TLS': { uri: `${hidden};transport=tls` },
    'its Contact is public': { uri: 'sip:203.0.113.7', contact: 'sip:203.0.113.7' },
    'its request has no stamp': { hasRoute: false },
    'its source may be a sprayer': { address: '10.9.9.9' },
  }))
    it(`is not followed if ${what}`, () => assert.ok(!isFollowed(change)));
});

describe('the table of moved flows', () => {
  const update = (callId: string, fromTag = 'from1') =>
    parsed(request({ callId, method: 'UPDATE', fromTag, toTag: 't' }));

  function moved() {
    const parts = loneTracker();
    const flows = newFlows(parts);
    const { a, b, c } = cluster(flows);
    const phone = new Phone('TCP');
    const first = arrivalOf({ transport: 'TCP', flow: 't1-5' });
    phone.call(b!, first);
    phone.refresh('UPDATE', c!, arrivalOf({ transport: 'TCP', flow: 't1-9' }));
    const { callId } = b!.last.message;
    return { ...parts, flows, phone, first, b: b!, callId, flow: () => phone.reached(a!)[1] };
  }

  it('returns to the first flow only for a request with its token', () => {
    const { phone, first, b, flow } = moved();
    b.route({ method: 'INFO', toTag: 't', cseq: 3 });
    assert.equal(flow(), 't1-9');
    phone.refresh('INFO', b, first);
    assert.equal(flow(), 't1-5');
  });

  it('uses no token that the cluster did not sign for the call', () => {
    const { flows, callId, flow } = moved();
    flows.learn(update(callId), dialogToken('c', 't1-7', 'other', stamperOf()));
    assert.equal(flow(), 't1-5');
  });

  it('limits the parties of each call separately', () => {
    const { flows, callId, flow } = moved();
    for (const [call, expected] of [
      ['other', 't1-9'],
      [callId, 't1-5'],
    ] as const) {
      for (let at = 0; at < dialogLimits.movedPartiesMax; at++)
        flows.learn(update(call, `tag${at}`), 'token');
      assert.equal(flow(), expected);
    }
  });

  it('forgets the oldest call above its limit', (t) => {
    lowerLimits(t, dialogLimits, { movedFlowsMax: 100 });
    const { flows, counters, flow } = moved();
    for (let at = 0; at < dialogLimits.movedFlowsMax; at++) flows.learn(update(`${at}`), 'token');
    assert.deepEqual([flow(), counters.get('shared_tables', 'flows-full')], ['t1-5', 1]);
  });
});
