import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import { locateFailover } from '../../../src/cluster/routing/locate.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import type { Arrival } from '../../../src/proxy/sip-proxy/arrival.ts';
import { returnResponse } from '../../../src/proxy/sip-proxy/return-response.ts';
import { buildResponse } from '../../../src/protocol/sip/index.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  pipelineOptions,
  RecordedPorts,
} from '../../support/pipeline-parts.ts';
import { PipelinePeer } from '../../support/pipeline-peer.ts';

const all = { a: 'ready', b: 'ready', c: 'ready', d: 'ready' } as const;
const callId = 'call-1@client';

/** Returns the callee's 200 to an INVITE that the server of instance `b` sent through peer `a`. */
function responseToServer(via: string, arrival: Partial<Arrival> = {}): string {
  const peer = new PipelinePeer('a', clusterView('a', all));
  peer.targets = [{ transport: 'UDP', address: '203.0.113.9', port: 5060, serverName: '' }];
  const listener = listenerNames({ type: 'internal' });
  peer.hear(
    { uri: 'sip:carol@203.0.113.9', via: [`${via};branch=z9hG4bKapp;rport`] },
    arrivalOf({ address: '10.0.0.2', port: 5080, flow: 'a0', listener, ...arrival }),
  );
  return buildResponse(parsed(peer.sent[0]!.message), {
    status: 200,
    reason: 'OK',
    toTag: 'callee',
  }).toString();
}

/** Lets a peer forward a response. A peer other than `a` has no link to `a`. */
function forwarded(response: string, view: ClusterView, acceptsCalls = false): RecordedPorts {
  const ports = new RecordedPorts();
  if (view.self !== 'a') ports.unreachable.add('a');
  const options = pipelineOptions(view.self, ports, () => view, {
    acceptsCalls: () => acceptsCalls,
  });
  returnResponse(parsed(Buffer.from(response)), options);
  return ports;
}

function withDeadServer(self: string): ClusterView {
  const view = clusterView(self, all);
  return {
    ...view,
    instances: new Map(view.instances).set('b', { ...view.instances.get('b')!, health: 'gone' }),
    unavailable: new Map([['b', { health: 'gone', cause: 'reported' }]]),
  };
}

describe("a response to a server's request", () => {
  const udp = 'SIP/2.0/UDP 10.0.0.2:5080';
  const senders: readonly [string, Partial<Arrival>][] = [
    [udp, {}],
    ['SIP/2.0/UDP pbx.example.com', {}],
    [udp, { flow: 'u0', listener: listenerNames() }],
    ['SIP/2.0/TCP 10.0.0.2:5080', { transport: 'TCP', port: 41_000, flow: 'a1-7' }],
  ];
  for (const [via, arrival] of senders) {
    it(`ignores received and rport in ${via} on flow ${arrival.flow ?? 'a0'}`, () => {
      for (const replacement of ['', ';rport=9;received=203.0.113.77']) {
        const response = responseToServer(via, arrival).replace(
          /(z9hG4bKapp).*/,
          `$1${replacement}`,
        );
        const { address, port } = forwarded(response, clusterView('a', all)).answered[0]!.target;
        assert.deepEqual([address, port], ['10.0.0.2', 5080]);
      }
    });
  }

  it('reaches the server through another peer if the ingress peer is lost', () => {
    const { deliveredResponses } = forwarded(responseToServer(udp), clusterView('c', all));
    assert.deepEqual(
      deliveredResponses.map(({ instance }) => instance),
      ['b'],
    );
  });

  for (const self of ['a', 'c']) {
    it(`goes from peer ${self} to the failover target of a dead server`, () => {
      for (const failoverTarget of ['c', 'd']) {
        const view = {
          ...withDeadServer(self),
          failover: new Map([['b', { heir: failoverTarget }]]),
        };
        const { answered, deliveredResponses } = forwarded(responseToServer(udp), view);
        const { instance } = locateFailover({ beroute: 'b', bekey: digestOf(callId) }, view, false);
        assert.equal(instance, failoverTarget);
        assert.deepEqual(answered, []);
        assert.deepEqual(
          deliveredResponses.map((each) => [each.instance, parsed(each.message).topVia?.sentBy]),
          [[failoverTarget, view.instances.get(failoverTarget)?.applications[0]]],
        );
      }
    });
  }

  it('stays with a SIP server whose instance is gone only because of its HTTP server', () => {
    assert.equal(forwarded(responseToServer(udp), withDeadServer('a'), true).answered.length, 1);
  });
});

describe('a response for a stream client of a lost peer', () => {
  function targets(transport: Arrival['transport'], flow: string): unknown[] {
    const peer = new PipelinePeer('a', clusterView('a', all));
    const via = [`SIP/2.0/${transport} sbc.example.org:5071;branch=z9hG4bKc;rport`];
    peer.route({ via }, arrivalOf({ transport, flow, port: 41_000 }));
    const response = buildResponse(peer.last.message, {
      status: 200,
      reason: 'OK',
      toTag: 'callee',
    }).toString();
    return forwarded(response, clusterView('c', all)).answered.map(({ target }) => [
      target.address,
      target.port,
      target.serverName,
    ]);
  }

  it("goes to the client's source address at the port in its Via", () => {
    assert.deepEqual(targets('TCP', 't1-7'), [['198.51.100.7', 5071, undefined]]);
    assert.deepEqual(targets('TLS', 's2-7'), [['198.51.100.7', 5071, 'sbc.example.org']]);
  });

  it('is dropped for a WebSocket client, which accepts no connections', () => {
    assert.deepEqual(targets('WSS', 'x3-7'), []);
  });
});
