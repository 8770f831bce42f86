/** The configuration of three peers that all receive load, and route it by a rule. */
import { join } from 'node:path';
import { httpPeer, portsOf, remoteSipPeer, sipPeer, type PeerFile } from './peers.ts';
import { ports as sharedPorts, type SipPorts } from './ports.ts';

/** The layouts in which the peers forward to servers. Two of three sidecar peers share a server. */
export type ProxyLayout = 'remote' | 'sidecar';
export type Layout = 'embedded' | ProxyLayout;

const names = ['first', 'second', 'third'];
const files = join(import.meta.dirname, 'peers');

/** Returns the port of each peer, for SIP over UDP and for HTTP. */
export function ingressPorts({ subject, peers }: SipPorts): readonly number[] {
  return names.map((_, index) => (index === 0 ? subject : portsOf(peers, index).outside));
}

export function sitePeers(layout: Layout, ports: SipPorts): readonly PeerFile[] {
  const rules = { file: join(files, 'caller-rules.xml') };
  return names.map((name, index) => {
    if (layout !== 'embedded') {
      const file =
        layout === 'remote'
          ? remoteSipPeer(name, index, ports)
          : sipPeer(name, index, ports, index === 0 ? 0 : 1);
      return { ...file, settings: { ...file.settings, rules } };
    }
    const file = sipPeer(name, index, ports, 0);
    const application = { kind: 'embedded', module: join(files, 'answer.mjs'), store: 'memory' };
    const http = { listeners: [{ port: ingressPorts(ports)[index] }] };
    return { ...file, settings: { ...file.settings, rules, application, http } };
  });
}

/** Returns three peers in front of the web servers. */
export function webPeers(layout: ProxyLayout, ports: SipPorts): readonly PeerFile[] {
  const list = sharedPorts.origins.map((port, index) => ({
    name: `server-${index}`,
    http: `127.0.0.1:${port}`,
  }));
  const remote = layout === 'remote' && { application: undefined, instances: { list } };
  return names.map((name, index) => {
    const file = httpPeer(name, index, index === 0 ? 0 : 1, ports);
    return { ...file, settings: { ...file.settings, ...remote } };
  });
}

/** Returns the first of the embedded peers, or all three, with the module that uses every interface. */
export function interfacesPeers(count: 1 | 3, ports: SipPorts, store: string): readonly PeerFile[] {
  const application = { kind: 'embedded', module: join(files, 'interfaces.mjs'), store };
  const environment = { PHONE: `127.0.0.1:${ports.callees[1]}` };
  return sitePeers('embedded', ports)
    .slice(0, count)
    .map((file) => ({ ...file, environment, settings: { ...file.settings, application } }));
}
