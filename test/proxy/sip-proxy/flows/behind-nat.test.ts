import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Arrival } from '../../../../src/proxy/sip-proxy/arrival.ts';
import { buildResponse, type SipMessage } from '../../../../src/protocol/sip/index.ts';
import {
  configWith,
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
  stamperOf,
} from '../../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../../support/pipeline-peer.ts';
import type { RequestOptions } from '../../../support/sip-text.ts';

/** The phone has 192.168.1.5:5060; its router shows it as 198.51.100.7:5070. */
const phone = arrivalOf();
const via = ['SIP/2.0/UDP 192.168.1.5:5060;branch=z9hG4bKphone;rport'];
const uri = 'sip:bob@192.168.1.5:5060';
const contact = `Contact: <${uri}>`;
const outside = { transport: 'UDP', address: '198.51.100.7', port: 5070 } as const;

/** The socket on which the application beside peer `a` sends. */
const inner: Arrival = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090' }),
});

/** Peer `a` alone has an application, so that each call is served there. */
function peerNamed(name: string, pathUnasked = true): PipelinePeer {
  const own = new Set(['sip.example.net:5060', '10.0.0.1:5090']);
  const view = clusterView(name, { a: 'ready', b: 'draining' });
  return new PipelinePeer(name, view, {
    names: sipNamesOf(name, { own }),
    config: configWith({ pathUnasked }),
  });
}

/** What the application sends in the dialog or along the Path of a request that it was given. */
function back(given: SipMessage, options: RequestOptions = {}): RequestOptions {
  const field = given.method === 'REGISTER' ? 'path' : 'record-route';
  return {
    method: 'BYE',
    uri,
    fromTag: 't',
    toTag: 'from1',
    via: ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKback'],
    extra: given.headers(field).map((value) => `Route: ${value}`),
    ...options,
  };
}

describe('a phone behind an address translator', () => {
  for (const method of ['BYE', 'INVITE', 'NOTIFY']) {
    it(`gets the ${method} of the application where its own call came from`, () => {
      const holder = peerNamed('b');
      holder.route({ via, extra: [contact] }, phone);
      const peer = peerNamed('a');
      peer.hear(back(holder.last.message, { method }), inner);
      const [sent] = peer.onFlows;
      assert.deepEqual([sent?.peer, sent?.flow], ['b', 'u0']);
      assert.deepEqual(sent?.target, { ...outside, serverName: '' });
      assert.match(
        parsed(sent.message).header('via')!,
        /^SIP\/2\.0\/UDP sip\.example\.net:5060;rport;/,
      );
    });
  }

  it('gets it from any peer when the one that it called by is gone', () => {
    const holder = peerNamed('b');
    holder.route({ via, extra: [contact] }, phone);
    const peer = peerNamed('a');
    peer.unreachable.add('b');
    peer.hear(back(holder.last.message), inner);
    const [sent] = peer.onFlows;
    assert.deepEqual([sent?.peer, sent?.flow], [undefined, 'u0']);
    assert.deepEqual(sent?.target, { ...outside, serverName: '' });
    assert.deepEqual(peer.answered, []);
  });

  for (const method of ['INVITE', 'REGISTER'])
    it(`is reached at its source if the Contact of its ${method} names the cluster`, () => {
      const own = 'sip:bob@sip.example.net';
      const peer = peerNamed('a');
      peer.route({ method, extra: [`Contact: <${own}>`] }, phone);
      peer.hear(back(peer.last.message, { uri: own }), inner);
      assert.deepEqual(peer.onFlows[0]?.target, { ...outside, serverName: '' });
    });

  it('costs no byte where it says itself where it is', () => {
    const peer = peerNamed('a');
    peer.route({ extra: ['Contact: <sip:bob@198.51.100.7:5070>'] }, phone);
    assert.ok(!peer.last.message.headers('record-route').join().includes('@'));
  });

  it('is no way back for its own requests, through whatever peer they come', () => {
    const peer = peerNamed('a');
    peer.route({ via, extra: [contact] }, phone);
    const extra = peer.last.message.headers('record-route').toReversed();
    const bye = { method: 'BYE', toTag: 't', via, extra: extra.map((value) => `Route: ${value}`) };
    assert.equal(peerNamed('b').route(bye, phone), 'a');

    peer.route({ method: 'REGISTER', via, extra: [contact] }, phone);
    const path = [`Route: ${peer.last.message.header('path')!}`];
    assert.equal(peerNamed('b').route({ method: 'MESSAGE', via, extra: path }, phone), 'a');
  });

  it('is answered where it sent from, though it does not ask for rport', () => {
    const peer = peerNamed('a');
    peer.route({ via: ['SIP/2.0/UDP 192.168.1.5:5060;branch=z9hG4bKold'] }, phone);
    peer.pipeline.receiveResponse(buildResponse(peer.last.message, { status: 180, toTag: 't' }));
    peer.hear({ via: ['SIP/2.0/UDP 192.168.1.5:5060;branch=z9hG4bKx'], uri: 'x' }, phone);
    const targets = peer.answered.map(({ target, message }) => [message.status, target.port]);
    assert.deepEqual(targets, [
      [180, 5070],
      [400, 5070],
    ]);
  });
});

describe('a phone behind NAT that calls a wildcard listener', () => {
  const atAddress = (id: string): Arrival => arrivalOf({ flow: `u0-${id}` });

  it('gets the BYE on the flow of the address that it has called', () => {
    const holder = peerNamed('b');
    holder.route({ via, extra: [contact] }, atAddress('c0000202'));
    const peer = peerNamed('a');
    peer.hear(back(holder.last.message), inner);
    assert.deepEqual(
      peer.onFlows.map((sent) => [sent.flow, sent.target]),
      [['u0-c0000202', { ...outside, serverName: '' }]],
    );
  });

  it('does not get its own request back when that arrives at the address of another peer', () => {
    const peer = peerNamed('a');
    peer.route({ method: 'REGISTER', via, extra: [contact] }, atAddress('c0000202'));
    const extra = [`Route: ${peer.last.message.header('path')!}`];
    assert.equal(
      peerNamed('b').route({ method: 'MESSAGE', via, extra }, atAddress('c0000203')),
      'a',
    );
  });
});

describe('a phone that listens on another port than it sends from', () => {
  it('is answered by RFC 3261 section 18.2.2', () => {
    const peer = peerNamed('a');
    peer.route({ via: ['SIP/2.0/UDP 198.51.100.7:5062;branch=z9hG4bKtwo'] }, phone);
    peer.pipeline.receiveResponse(buildResponse(peer.last.message, { status: 180, toTag: 't' }));
    peer.hear({ via: ['SIP/2.0/UDP 198.51.100.7:5062;branch=z9hG4bKx'], uri: 'x' }, phone);
    assert.deepEqual(
      peer.answered.map(({ target }) => target.port),
      [5062, 5062],
    );
  });
});

describe('a response whose writer changed the Via of the client', () => {
  const changes = [
    ['received', ';received=10.9.9.9'],
    ['rport', ';rport=9'],
    ['both', ';rport=9;received=10.9.9.9'],
  ] as const;
  for (const [what, parameters] of changes) {
    for (const [which, lost] of [
      ['the peer that was asked', false],
      ['another one when that is gone', true],
    ] as const) {
      it(`in ${what} comes to the client all the same, from ${which}`, () => {
        const holder = peerNamed('b');
        holder.route({ via: ['SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bKc;rport'] }, phone);
        const text = buildResponse(holder.last.message, { status: 180, toTag: 't' }).toString();
        const changed = text.replace(/;rport=5070;received=[\d.]+/, parameters);
        assert.notEqual(changed, text);
        const peer = lost ? peerNamed('a') : holder;
        peer.unreachable.add('b');
        peer.pipeline.receiveResponse(Buffer.from(changed));
        const [answer] = peer.answered;
        assert.deepEqual([answer?.flow, answer?.target.address], ['u0', '198.51.100.7']);
        assert.equal(answer?.target.port, 5070);
      });
    }
  }
});

describe('a response when the peer that the phone called by is gone', () => {
  it('is for the phone, though an application has the same inside address', () => {
    const holder = peerNamed('b');
    holder.route({ via: ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKsame;rport'] }, phone);
    const peer = peerNamed('a');
    peer.unreachable.add('b');
    peer.pipeline.receiveResponse(buildResponse(holder.last.message, { status: 200, toTag: 't' }));
    assert.deepEqual(peer.deliveredResponses, []);
    assert.equal(peer.answered[0]?.target.address, '198.51.100.7');
  });

  it('goes where its own Via says when the return path has the long form without an address', () => {
    const holder = peerNamed('b');
    holder.route({ via }, phone);
    const way = { ingressPeer: 'b', flow: 'u0' };
    const stamp = { bekey: 'digest', beroute: 'a' };
    const signature = stamperOf().signVia(stamp, way, holder.last.message.callId);
    const text = buildResponse(holder.last.message, { status: 200, toTag: 't' }).toString();
    const released = text.replace(
      /;beroute=[^;]+;besig=\S+/,
      `;bekey=digest;beroute=a;besig=${signature}`,
    );
    const peer = peerNamed('a');
    peer.unreachable.add('b');
    peer.pipeline.receiveResponse(Buffer.from(released));
    const { address, port } = peer.answered[0]!.target;
    assert.deepEqual([address, port], ['198.51.100.7', 5070]);
  });
});

describe('a phone that registers', () => {
  const register = { method: 'REGISTER', via, extra: [contact] };

  it('is called along its Path, though it does not list path in Supported', () => {
    const peer = peerNamed('a');
    peer.route(register, phone);
    assert.deepEqual(peer.last.message.headers('supported'), ['path']);
    const path = [`Route: ${peer.last.message.header('path')!}`];
    const via = ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKcall'];
    peer.hear({ uri, callId: 'call-to-bob', fromTag: 't', via, extra: path }, inner);
    const [sent] = peer.onFlows;
    assert.deepEqual(sent?.target, { ...outside, serverName: '' });

    // The BYE takes the route of the dialog that the call has made.
    const recorded = parsed(sent.message);
    const routes = recorded.headers('record-route').toReversed();
    const extra = routes.map((value) => `Route: ${value}`);
    peer.hear({ ...back(recorded), callId: 'call-to-bob', extra }, inner);
    assert.deepEqual(peer.onFlows[1]?.target, sent.target);
  });

  it('gets no Path that it does not ask for where the registrar wants none', () => {
    const peer = peerNamed('a', false);
    peer.route(register, phone);
    assert.equal(peer.last.message.header('path'), undefined);
    assert.equal(peer.last.message.header('supported'), undefined);
    peer.route({ ...register, extra: [contact, 'Supported: path'] }, phone);
    assert.match(peer.last.message.header('path')!, /^<sip:ob~a~u0!198\.51\.100\.7!5070~/);
    assert.deepEqual(peer.last.message.headers('supported'), ['path']);
  });
});

describe('a route that is learnt from a request in a dialog', () => {
  const inDialog = { toTag: 't', cseq: 2 };

  it('stands in what makes or refreshes the dialog, and in nothing else', () => {
    const peer = peerNamed('a');
    const isRecorded = (method: string): boolean => {
      peer.route({ ...inDialog, method });
      return peer.last.message.header('record-route') !== undefined;
    };
    const methods = ['INVITE', 'SUBSCRIBE', 'NOTIFY', 'BYE', 'ACK', 'INFO', 'UPDATE', 'REFER'];
    assert.deepEqual(methods.filter(isRecorded), ['INVITE', 'SUBSCRIBE', 'NOTIFY']);
  });

  it('leads a subscriber that knows the NOTIFY alone back to its instance', () => {
    const peer = peerNamed('a');
    peer.targets = [{ ...outside, serverName: '' }];
    peer.route({ method: 'SUBSCRIBE', extra: ['Contact: <sip:bob@198.51.100.7:5070>'] });
    peer.hear(back(peer.last.message, { method: 'NOTIFY' }), inner);
    const notify = parsed(peer.sent[0]!.message);
    const extra = notify.headers('record-route').map((value) => `Route: ${value}`);
    const other = peerNamed('b');
    other.view = clusterView('b', { a: 'ready', b: 'ready', c: 'ready' });
    for (const fromTag of ['from1', 'from2', 'from3', 'from4']) {
      const refresh = { method: 'SUBSCRIBE', ...inDialog, fromTag, extra };
      assert.equal(other.route(refresh), 'a');
      assert.equal(other.last.envelope.reason, 'stamp');
    }
  });
});

describe('an application', () => {
  const tcp = arrivalOf({ transport: 'TCP', flow: 't1-7' });
  const invite = { via: ['SIP/2.0/TCP 192.168.1.5:5060;branch=z9hG4bKt'], extra: [contact] };

  it('that keeps the first Record-Route alone reaches a client on its connection', () => {
    const peer = peerNamed('a');
    peer.route(invite, tcp);
    const [first] = peer.last.message.headers('record-route');
    peer.hear(back(peer.last.message, { extra: [`Route: ${first!}`] }), inner);
    assert.equal(peer.onFlows[0]?.flow, 't1-7');
  });

  it('that recorded itself under the name of the cluster stays between two phones', () => {
    const peer = peerNamed('a');
    peer.route({ method: 'REGISTER', via, extra: [contact] }, phone);
    const path = `Route: ${peer.last.message.header('path')!}`;
    peer.route(invite, tcp);
    const itself = '<sip:sip.example.net;lr>';
    const recorded = [itself, ...peer.last.message.headers('record-route')];
    const onward = ['SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bKp', ...invite.via];
    const extra = [path, ...recorded.map((value) => `Record-Route: ${value}`)];
    peer.hear({ via: onward, uri, extra }, inner);
    const route = parsed(peer.onFlows[0]!.message).headers('record-route');

    const bye = { method: 'BYE', via, fromTag: 't', toTag: 'from1' };
    const routes = route.map((value) => `Route: ${value}`);
    assert.equal(peer.route({ ...bye, extra: routes }, phone), 'a');
    assert.deepEqual(peer.last.message.headers('route'), recorded);
    // What it sends on goes to the one that called.
    const [, ...others] = recorded.map((value) => `Route: ${value}`);
    peer.hear({ ...back(peer.last.message), extra: others }, inner);
    assert.equal(peer.onFlows[1]?.flow, 't1-7');
  });
});
