import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import type { Health } from '../../../src/base/health.ts';
import type { Arrival } from '../../../src/proxy/sip-proxy/arrival.ts';
import type { SipTarget } from '../../../src/proxy/sip-proxy/sip-target.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
  type PipelineOverrides,
} from '../../support/pipeline-parts.ts';
import { callOf, PipelinePeer } from '../../support/pipeline-peer.ts';
import type { RequestOptions } from '../../support/sip-text.ts';

const two = { a: 'ready', b: 'ready' } as const;
const sprayer = '192.0.2.10';

/** A request from the sidecar server, which listens on loopback as the manual recommends. */
const fromServer: Arrival = arrivalOf({
  address: '127.0.0.1',
  port: 5062,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '127.0.0.1:5070' }),
});
const serverVia = (branch: string): string[] => [
  `SIP/2.0/UDP 127.0.0.1:5062;branch=z9hG4bK${branch}`,
];

/** All servers have the same loopback address, so the address identifies none of them. */
function loopbackView(self: string): ClusterView {
  const view = clusterView(self, two);
  const shared = { applications: ['127.0.0.1:5062'], sipInternal: '127.0.0.1:5070' };
  const instances = new Map([...view.instances].map(([name, it]) => [name, { ...it, ...shared }]));
  return { ...view, instances, applications: new Map() };
}

function peerNamed(name: string, overrides: PipelineOverrides = {}): PipelinePeer {
  const names = sipNamesOf(name, {
    own: new Set(['sip.example.net:5060', `${sprayer}:5060`, '127.0.0.1:5070']),
    listeners: [listenerNames(), listenerNames({ transport: 'TCP' })],
  });
  const peer = new PipelinePeer(name, loopbackView(name), { names, ...overrides });
  peer.resolve = ({ host, port = 5060 }, _seed, found): void => {
    found(peer.targets.length > 0 ? peer.targets : [udp(host, port)]);
  };
  return peer;
}

function udp(address: string, port = 5060): SipTarget {
  return { transport: 'UDP', address, port, serverName: '' };
}

const asRoutes = (values: readonly string[]): string[] => values.map((it) => `Route: ${it}`);
const recorded = (message: SipMessage): readonly string[] => message.headers('record-route');

describe('A call between two servers that listen on the same loopback address', () => {
  const callId = callOf('b', two);
  const inDialog = { uri: 'sip:127.0.0.1:5062', callId, via: serverVia('later') };

  function call(): { caller: PipelinePeer; invite: SipMessage } {
    const caller = peerNamed('a');
    const invite = { uri: 'sip:bob@sip.example.net', callId, via: serverVia('first') };
    assert.equal(caller.route(invite, fromServer), 'b');
    return { caller, invite: caller.last.message };
  }

  for (const method of ['ACK', 'BYE', 'INVITE']) {
    it(`routes the caller's ${method} to the called server`, () => {
      const { caller, invite } = call();
      const extra = asRoutes(recorded(invite).toReversed());
      assert.equal(caller.route({ ...inDialog, method, toTag: 't', extra }, fromServer), 'b');
      assert.deepEqual(caller.sent, []);
    });
  }

  it("routes the called server's BYE to the caller", () => {
    const extra = asRoutes(recorded(call().invite));
    const bye = { ...inDialog, method: 'BYE', fromTag: 't', toTag: 'from1', extra };
    assert.equal(peerNamed('b').route(bye, fromServer), 'a');
  });

  it('still sends a request out of the cluster when the remote target is outside', () => {
    const { caller, invite } = call();
    const extra = asRoutes(recorded(invite).toReversed());
    const bye = { ...inDialog, uri: 'sip:203.0.113.9', method: 'BYE', toTag: 't', extra };
    caller.hear(bye, fromServer);
    assert.deepEqual(caller.sent.at(-1)?.target, udp('203.0.113.9'));
  });
});

describe('CANCEL and the ACK to a failure (RFC 3261 sections 9.1 and 17.1.1.3)', () => {
  const call: RequestOptions = { uri: 'sip:bob@203.0.113.9', via: serverVia('out') };
  const padding = [`Identity: ${'x'.repeat(1_300)}`];
  const followers = [{ method: 'CANCEL' }, { method: 'ACK', toTag: 't' }];

  function lastHop(peer: PipelinePeer) {
    const { target, message } = peer.sent.at(-1)!;
    const { transport, sentBy, branch } = parsed(message).topVia!;
    return {
      to: `${target.transport} ${target.address}:${target.port}`,
      transport,
      sentBy,
      branch,
    };
  }

  /** Sends both followers and checks that each takes the hop that the INVITE took last. */
  function assertFollowed(peer: PipelinePeer, to: string, extra: string[] = []): void {
    const invite = lastHop(peer);
    assert.equal(invite.to, to);
    for (const follower of followers) {
      peer.hear({ ...call, ...follower, extra }, fromServer);
      assert.equal(parsed(peer.sent.at(-1)!.message).method, follower.method);
      assert.deepEqual(lastHop(peer), invite);
    }
  }

  it('use TCP when the size of the INVITE made it use TCP', () => {
    const peer = peerNamed('a');
    peer.hear({ ...call, extra: padding }, fromServer);
    assertFollowed(peer, 'TCP 203.0.113.9:5060');
  });

  it('use UDP when the INVITE fell back to UDP', () => {
    const peer = peerNamed('a');
    peer.hear({ ...call, extra: padding }, fromServer);
    peer.sent[0]!.failed();
    assertFollowed(peer, 'UDP 203.0.113.9:5060');
  });

  it('use UDP like the INVITE even when they are large themselves', () => {
    const peer = peerNamed('a');
    peer.hear(call, fromServer);
    assertFollowed(peer, 'UDP 203.0.113.9:5060', padding);
  });

  it('go to the second target when the first one was unreachable', () => {
    const peer = peerNamed('a');
    peer.targets = [udp('203.0.113.1'), udp('203.0.113.2')];
    peer.hear(call, fromServer);
    peer.sent[0]!.failed();
    const ringing = buildResponse(parsed(peer.sent[1]!.message), { status: 180, toTag: 'r' });
    peer.pipeline.receive(ringing, arrivalOf());
    assertFollowed(peer, 'UDP 203.0.113.2:5060');
  });

  it('go to the address of the INVITE after the DNS answer has changed', () => {
    const peer = peerNamed('a');
    peer.targets = [udp('203.0.113.1')];
    peer.hear(call, fromServer);
    peer.targets = [udp('203.0.113.2')];
    assertFollowed(peer, 'UDP 203.0.113.1:5060');
  });

  it('follow the INVITE to UDP when both waited for a connection that failed', () => {
    const peer = peerNamed('a');
    peer.hear({ ...call, extra: padding }, fromServer);
    peer.hear({ ...call, method: 'CANCEL' }, fromServer);
    for (const { failed } of [...peer.sent]) failed();
    assert.deepEqual(
      peer.sent.map(({ target, message }) => `${parsed(message).method} ${target.transport}`),
      ['INVITE TCP', 'CANCEL TCP', 'INVITE UDP', 'CANCEL UDP'],
    );
  });

  it('go over both transports, and are counted, if no peer knows the INVITE', () => {
    const peer = peerNamed('a');
    peer.hear({ ...call, method: 'CANCEL' }, fromServer);
    peer.letAnswersArrive();
    assert.deepEqual(
      peer.sent.map(({ target }) => target.transport),
      ['UDP', 'TCP'],
    );
    assert.equal(peer.counters.counter('sip_outgoing', 'cancel-unmatched').value, 1);
  });
});

describe("A server's BYE to a UDP client whose Contact differs from its source address", () => {
  /** @returns the addresses that the BYE is sent to */
  function hangUp(source: string, contact: string): (string | undefined)[] {
    const peer = peerNamed('a');
    const uri = `sip:ann@${contact}`;
    const via = [`SIP/2.0/UDP ${contact};branch=z9hG4bKann`];
    const callId = callOf('a', two);
    peer.route({ callId, via, extra: [`Contact: <${uri}>`] }, arrivalOf({ address: source }));
    const extra = asRoutes(recorded(peer.last.message));
    const bye = { method: 'BYE', uri, callId, fromTag: 't', toTag: 'from1', extra };
    peer.hear({ ...bye, via: serverVia('bye') }, fromServer);
    const copies = [...peer.onFlows, ...peer.sent];
    for (const { message } of copies) assert.deepEqual(message, copies[0]!.message);
    return copies.map(({ target }) => target?.address);
  }

  for (const [source, contact, why] of [
    [sprayer, '198.51.100.77', 'the source is the public address of the cluster'],
    ['10.0.0.9', '198.51.100.77', 'a private source hides a public client'],
    ['10.0.0.9', '10.2.0.77', 'a private source hides a private client'],
  ] as const) {
    it(`also goes to the Contact when ${why}`, () => {
      assert.deepEqual(hangUp(source, `${contact}:5062`), [source, contact]);
    });
  }

  for (const [source, contact, why] of [
    ['198.51.100.7', '192.168.1.5:5060', 'the client is behind its own NAT'],
    ['198.51.100.7', '203.0.113.5:5060', 'a public client names a third party'],
    [sprayer, '192.168.1.5:5060', 'a client from outside names a private address'],
    ['10.0.0.9', '127.0.0.1:5099', 'a remote client names a loopback address'],
    ['10.0.0.9', `${sprayer}:5060`, 'the Contact names the cluster itself'],
  ] as const) {
    it(`goes to the source alone when ${why}`, () => {
      assert.deepEqual(hangUp(source, contact), [source]);
    });
  }
});

describe('OPTIONS for the cluster', () => {
  function ping(view: ClusterView, overrides: PipelineOverrides = {}): number | undefined {
    const peer = peerNamed('a', { isUnready: () => false, ...overrides });
    peer.view = view;
    peer.hear({ method: 'OPTIONS', uri: 'sip:sip.example.net' });
    return peer.answered[0]?.message.status;
  }

  function withHealth(states: Readonly<Record<string, Exclude<Health, 'up'>>>): ClusterView {
    const view = clusterView('a', two);
    const instances = new Map(view.instances);
    for (const [name, health] of Object.entries(states)) {
      instances.set(name, { ...instances.get(name)!, health });
    }
    return { ...view, instances };
  }

  it('gets 200 from a peer without an application of its own while a server is up', () => {
    assert.equal(ping(clusterView('a', { a: 'disabled', b: 'ready' })), 200);
  });

  it('gets 200 while the local server is down and another one is up', () => {
    assert.equal(ping(withHealth({ a: 'gone' })), 200);
  });

  it('gets 503 when no instance accepts calls', () => {
    assert.equal(ping(withHealth({ a: 'gone', b: 'gone' })), 503);
    assert.equal(ping(withHealth({ a: 'gone', b: 'avoided' })), 503);
    assert.equal(ping(clusterView('a', { a: 'disabled' })), 503);
  });

  it('gets 200 when only the HTTP servers are down', () => {
    const view = withHealth({ a: 'gone', b: 'gone' });
    assert.equal(ping(view, { acceptsCalls: (instance) => instance === 'a' }), 200);
  });
});
