import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildResponse, type SipMessage } from '../../../../src/protocol/sip/index.ts';
import type { Arrival, SipTransport } from '../../../../src/proxy/sip-proxy/arrival.ts';
import { SharedFlows } from '../../../../src/proxy/sip-proxy/flows/shared-flows.ts';
import type { SipDestination, SipTarget } from '../../../../src/proxy/sip-proxy/sip-target.ts';
import { loneTracker } from '../../../support/lone-tracker.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
} from '../../../support/pipeline-parts.ts';
import { connected, PipelinePeer } from '../../../support/pipeline-peer.ts';
import { request, type RequestOptions } from '../../../support/sip-text.ts';

const carrier = '203.0.113.9';
const zone: Readonly<Record<string, readonly string[]>> = {
  'gw.example.org': [carrier],
  'pool.example.org': ['203.0.113.8', carrier],
  'pbx.local': [],
};

const privateLine = listenerNames({ flow: 'u1', own: '172.20.0.1:5060', advertised: 'line:5060' });
const listeners = [
  listenerNames({ flow: 'u0' }),
  privateLine,
  listenerNames({ flow: 't2', transport: 'TCP' }),
  listenerNames({ flow: 's3', transport: 'TLS' }),
  listenerNames({ flow: 'x4', transport: 'WSS' }),
];

const fromServer = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090' }),
});

/** A peer of a cluster in which only `a` has a server. Each instance of this class starts without any state. */
class Peer extends PipelinePeer {
  constructor(name = 'a', flowRegistry?: SharedFlows) {
    const own = new Set(['sip.example.net:5060', 'line:5060', '10.0.0.1:5090']);
    const view = clusterView(name, { a: 'ready', b: 'draining', c: 'draining' });
    super(name, view, { names: sipNamesOf(name, { own, listeners }), flowRegistry });
  }

  override resolve(
    { host, port = 5060, transport = 'UDP' }: SipDestination,
    _seed: string,
    found: (targets: readonly SipTarget[]) => void,
  ): void {
    found(
      (zone[host] ?? [host]).map((address) => ({ transport, address, port, serverName: host })),
    );
  }

  serverSends(options: RequestOptions): void {
    const via = [`SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bK${options.method ?? 'INVITE'}`];
    this.hear({ via, ...options }, fromServer);
  }

  /** Responds from outside to the request that was sent last, and returns the response that the server receives. */
  respond(from: Arrival, contact: string, edit = (text: string): string => text): SipMessage {
    const headers = [['Contact', contact]] as const;
    const sent = parsed(this.sent.at(-1)!.message);
    const response = buildResponse(sent, { status: 200, toTag: 'callee', headers });
    this.pipeline.receive(Buffer.from(edit(response.toString())), from);
    assert.deepEqual(this.defects, []);
    return this.answered.at(-1)!.message;
  }
}

function from(transport: SipTransport, address = carrier): Arrival {
  const listener = listeners.find((each) => each.transport === transport)!;
  return { transport, address, port: 5060, flow: listener.flow!, listener };
}

/** Places a call from the server, and returns the server's route set. */
function callOut(source: Arrival, contact: string, edit?: (text: string) => string): string[] {
  const peer = new Peer();
  peer.serverSends({ uri: `sip:200@gw.example.org;transport=${source.transport}` });
  return peer.respond(source, `<${contact}>`, edit).headers('record-route').toReversed();
}

/** Sends an in-dialog request through a peer that has never seen the call, and returns its targets. */
function targetsOf(routes: readonly string[], options: RequestOptions): SipTarget[] {
  const peer = new Peer();
  const extra = routes.map((route) => `Route: ${route}`);
  peer.serverSends({ method: 'BYE', toTag: 'callee', extra, ...options });
  return peer.sent.map(({ target }) => target);
}

function textOf({ transport, address, port, serverName }: SipTarget): string {
  return `${transport} ${address}:${port}${transport === 'TLS' ? ` ${serverName}` : ''}`;
}

describe('the BYE of an outgoing call', () => {
  const verified = `TLS ${carrier}:5060 gw.example.org`;
  const cases = [
    ['UDP', 'sip:200@192.168.1.5', `UDP ${carrier}:5060`],
    ['UDP', 'sip:200@10.0.0.1:5080', `UDP ${carrier}:5060`],
    ['UDP', 'sip:200@pbx.local', `UDP ${carrier}:5060`],
    ['UDP', 'sip:200@pool.example.org', `UDP ${carrier}:5060`],
    ['UDP', 'sip:200@203.0.113.77:5062', 'UDP 203.0.113.77:5062'],
    ['UDP', 'sip:200@192.168.1.5;transport=tls', 'TLS 192.168.1.5:5060 192.168.1.5'],
    ['TCP', 'sip:200@192.168.1.5;transport=tcp', `TCP ${carrier}:5060`],
    ['TCP', `sip:200@${carrier}:17004;transport=tcp`, `TCP ${carrier}:5060`],
    ['TLS', `sip:200@${carrier};transport=tls`, verified],
    ['TLS', `sip:200@${carrier}`, verified],
    ['TLS', 'sip:200@203.0.113.77;transport=tls', 'TLS 203.0.113.77:5060 gw.example.org'],
  ] as const;
  for (const [transport, uri, expected] of cases) {
    it(`goes to ${expected} after a response over ${transport} with the Contact ${uri}`, () => {
      const routes = callOut(from(transport), uri);
      for (const kept of [routes, routes.slice(0, 1), routes.slice(1)]) {
        assert.deepEqual(targetsOf(kept, { uri }).map(textOf), [expected]);
      }
    });
  }

  it("uses the verified name for an IP address in the carrier's Record-Route", () => {
    const uri = 'sip:200@10.9.9.9';
    const routes = callOut(from('TLS'), uri, (text) =>
      text.replace('Record-Route:', `Record-Route: <sip:${carrier};transport=tls;lr>,`),
    );
    assert.deepEqual(targetsOf(routes, { uri }).map(textOf), [verified]);
  });

  it('leaves by the listener that received the response', () => {
    const uri = `sip:200@${carrier}`;
    const routes = callOut({ ...from('UDP'), flow: 'u1', listener: privateLine }, uri);
    assert.equal(targetsOf(routes, { uri })[0]?.listener, 'u1');
  });

  it('ignores a far end that was altered, or recorded for another fork', () => {
    const uri = 'sip:200@192.168.1.5';
    const routes = callOut(from('UDP'), uri);
    const altered = routes.map((route) => route.replace(carrier, '203.0.113.66'));
    assert.equal(targetsOf(altered, { uri })[0]?.address, '192.168.1.5');
    assert.equal(targetsOf(routes, { uri, toTag: 'other' })[0]?.address, '192.168.1.5');
  });
});

it("keeps the far end in a caller's BYE that a record-routing server forwards", () => {
  const uri = 'sip:200@192.168.1.5';
  const [ingress, other] = [new Peer(), new Peer('b')];
  ingress.route({});
  const recorded = ['<sip:10.0.0.1:5080;lr>', ...ingress.last.message.headers('record-route')];
  const extra = recorded.map((value) => `Record-Route: ${value}`);
  ingress.serverSends({ uri: `sip:200@${carrier}`, extra });
  const routes = ingress.respond(from('UDP'), `<${uri}>`).headers('record-route').toReversed();
  other.route({ method: 'BYE', uri, toTag: 'callee', extra: [`Route: ${routes.join(', ')}`] });
  const [, ...remaining] = other.last.message.headers('route');
  assert.deepEqual(targetsOf(remaining, { uri }).map(textOf), [`UDP ${carrier}:5060`]);
});

it('sends the ACK to both addresses if the source and the Contact are private', () => {
  const uri = 'sip:200@192.168.1.5';
  const routes = callOut(from('UDP', '172.20.0.9'), uri);
  const addresses = targetsOf(routes, { uri, method: 'ACK' }).map(({ address }) => address);
  assert.deepEqual(addresses, ['192.168.1.5', '172.20.0.9']);
});

it('sends the ACK only to the Contact if the response came from another port on loopback', () => {
  const uri = 'sip:200@127.0.0.1:5062';
  const routes = callOut(from('UDP', '127.0.0.1'), uri);
  const ports = targetsOf(routes, { uri, method: 'ACK' }).map(({ port }) => port);
  assert.deepEqual(ports, [5062]);
});

describe('the BYE of an incoming call', () => {
  const bye = { method: 'BYE', fromTag: 'server', toTag: 'from1' };

  it('leaves by the listener that received the INVITE', () => {
    const peer = new Peer();
    peer.route({}, arrivalOf({ flow: 'u1', listener: privateLine }));
    const routes = peer.last.message.headers('record-route');
    assert.equal(targetsOf(routes, { ...bye, uri: 'sip:198.51.100.7' })[0]?.listener, 'u1');
  });

  it("verifies the caller's name when another peer has to reconnect over TLS", () => {
    const [a, b] = [new Peer(), new Peer('b')];
    const clientCertificate = 'sha256=00;dns="gw.example.org"';
    const via = [`SIP/2.0/TLS ${carrier};branch=z9hG4bKin`];
    b.route({ via }, { ...from('TLS'), flow: 's3-1', clientCertificate });
    const extra = b.last.message.headers('record-route').map((route) => `Route: ${route}`);
    a.serverSends({ ...bye, uri: `sip:${carrier};transport=tls`, extra });
    b.pipeline.flowGone(a.onFlows[0]!.message, 's3-1');
    a.pipeline.returnedByFlow(b.onFlows[0]!.message, b.onFlows[0]!.flow);
    assert.equal(a.sent[0]?.target.serverName, 'gw.example.org');
    b.unreachable.add('a');
    b.pipeline.flowGone(a.onFlows[0]!.message, 's3-1');
    assert.equal(b.sent[0]?.target.serverName, 'gw.example.org');
  });
});

describe("a server's own REGISTER", () => {
  const contact = '<sip:s@10.0.0.1:5080;line=abc>;expires=60';
  const register = { method: 'REGISTER', uri: `sip:${carrier}`, extra: [`Contact: ${contact}`] };

  it('names the cluster at the provider, and leads calls back to the draining server', () => {
    const [a, b] = [new Peer(), new Peer('b')];
    a.serverSends(register);
    const stored = parsed(a.sent[0]!.message).header('contact')!;
    assert.match(stored, /^<sip:s@sip\.example\.net:5060;line=abc;be=/);
    assert.equal(a.respond(from('UDP'), stored).header('contact'), contact);

    b.view = clusterView('b', { a: 'draining', b: 'ready' });
    const uri = /<(.*)>/.exec(stored)![1]!;
    assert.equal(b.route({ uri }), 'a');
    assert.equal(b.last.message.requestUri, 'sip:s@10.0.0.1:5080;line=abc');
    assert.equal(b.route({ uri: uri.replace(':5080', ':22'), callId: 'altered' }), 'b');
  });

  it('is unchanged if the server forwards it for a client', () => {
    const proxying = new Peer();
    const via = ['10.0.0.1:5080', '10.0.0.7'].map((at) => `SIP/2.0/UDP ${at};branch=z9hG4bKr`);
    proxying.serverSends({ ...register, via });
    assert.equal(parsed(proxying.sent[0]!.message).header('contact'), contact);
  });
});

describe('a browser that reconnects during a call and only registers', () => {
  const uri = 'sip:k3j@h7d.invalid;transport=ws';
  const extra = [`Contact: <${uri}>`];

  function register(peer: Peer, flow: string, status: number, user: string): void {
    const via = [`SIP/2.0/WSS h7d.invalid;branch=z9hG4bK${flow}`];
    const text = request({ method: 'REGISTER', callId: flow, via, extra }).toString();
    const bytes = Buffer.from(text.replace('To: <sip:alice', `To: <sip:${user}`));
    peer.pipeline.receive(bytes, { ...from('WSS'), flow });
    peer.letAnswersArrive();
    const parts = { status, toTag: 'r', headers: [['Contact', `<${uri}>`]] as const };
    peer.pipeline.receiveResponse(buildResponse(peer.last.message, parts));
  }

  const cases = [
    ['gets its BYE on the new connection', 200, 'alice', 'c x4-2'],
    ['keeps its flow if the registrar rejects the REGISTER', 401, 'alice', 'b x4-1'],
    ['keeps its flow if another user registers the same Contact', 200, 'mallory', 'b x4-1'],
  ] as const;
  for (const [name, status, user, expected] of cases) {
    it(name, () => {
      let unixMs = 0;
      const flows = new SharedFlows({ ...loneTracker(), clock: { unixMs: () => ++unixMs } });
      const [a, b, c] = [new Peer('a', flows), new Peer('b', flows), new Peer('c', flows)];
      connected([a, b, c]);
      register(b, 'x4-1', 200, 'alice');
      const via = ['SIP/2.0/WSS h7d.invalid;branch=z9hG4bKcall'];
      b.route({ via, extra }, { ...from('WSS'), flow: 'x4-1' });
      const routes = b.last.message.headers('record-route').map((route) => `Route: ${route}`);
      register(c, 'x4-2', status, user);
      a.serverSends({ method: 'BYE', uri, fromTag: 'server', toTag: 'from1', extra: routes });
      assert.equal(`${a.onFlows[0]?.peer} ${a.onFlows[0]?.flow}`, expected);
    });
  }
});
