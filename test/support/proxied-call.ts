import assert from 'node:assert/strict';
import { oldestLevel } from '../../src/cluster/features.ts';
import type { Arrival } from '../../src/proxy/sip-proxy/arrival.ts';
import { createRing } from '../../src/protocol/ring/index.ts';
import type { SipMessage } from '../../src/protocol/sip/index.ts';
import type { ClusterView } from '../../src/cluster/view/index.ts';
import * as parts from './pipeline-parts.ts';
import { arrivalOf, clusterView, instanceOf, listenerNames, parsed } from './pipeline-parts.ts';
import { PipelinePeer } from './pipeline-peer.ts';
import { request, type RequestOptions } from './sip-text.ts';

/** A cluster of two, with names as people give them; `peer-1` alone takes what is new. */
export function viewOf(self: string): ClusterView {
  const instances = [instanceOf('peer-1', 1), instanceOf('peer-2', 2)];
  const applications = instances.map(({ name, applications: [address] }) => [address!, name]);
  return clusterView(
    self,
    {},
    {
      level: oldestLevel,
      ring: createRing([{ name: 'peer-1', weight: 1 }]),
      instances: new Map(instances.map((instance) => [instance.name, instance])),
      applications: new Map(applications as [string, string][]),
    },
  );
}

/** @param release what {@link PipelinePeer} is in another version; default: today's */
export function peerNamed(name: string, release: typeof PipelinePeer = PipelinePeer): PipelinePeer {
  const own = new Set(['sip.example.net:5060', `10.0.0.${name.at(-1)!}:5090`]);
  const peer = new release(name, viewOf(name), { names: parts.sipNamesOf(name, { own }) });
  peer.targets = [{ transport: 'UDP', address: called.address, port: 5070, serverName: '' }];
  return peer;
}

/** The socket on which the application beside `peer-1` sends. */
export const proxy: Arrival = arrivalOf({
  address: '10.0.0.1',
  port: 5080,
  flow: 'a0',
  listener: listenerNames({ type: 'internal', advertised: '10.0.0.1:5090' }),
});

export const caller: Arrival = arrivalOf();
export const called: Arrival = arrivalOf({ address: '198.51.100.8' });

/** Via and Record-Route of the proxy, as long as Kamailio's. */
export const proxyVia =
  'SIP/2.0/UDP 10.0.0.1:5080;branch=z9hG4bK1f3e.5a3ff0a8c9bd9c0b6c2d6b7cdcc4c2bb.0';
export const proxyRoute = '<sip:10.0.0.1:5080;lr>';

/** As the caller sends it. */
export const invite: RequestOptions = {
  uri: 'sip:alice@198.51.100.8:5070',
  extra: ['Contact: <sip:bob@198.51.100.7:5070>'],
};

/** An INVITE from phone to phone: in at `peer-2`, through the proxy beside `peer-1`, out at that peer. */
export function proxiedCall(): {
  readonly ingress: PipelinePeer;
  readonly owner: PipelinePeer;
  /** As it is called by. */
  readonly sent: SipMessage;
} {
  const [ingress, owner] = [peerNamed('peer-2'), peerNamed('peer-1')];
  ingress.route(invite, caller);
  const own = `\r\nVia: ${proxyVia}\r\nRecord-Route: ${proxyRoute}\r\n`;
  const passedOn = ingress.last.message.text.replace('\r\n', own);
  owner.pipeline.receive(Buffer.from(passedOn, 'latin1'), proxy);
  assert.deepEqual(owner.defects, []);
  return { ingress, owner, sent: parsed(owner.sent[0]!.message) };
}

/** How many bytes the INVITE has grown by when it comes to the phone that is called. */
export function growthOf(sent: SipMessage): number {
  return sent.bytes.length - request(invite).length;
}

export function routes(values: readonly string[]): string[] {
  return values.map((value) => `Route: ${value}`);
}
