/** The configuration of three peers that all receive load, and route it by a rule. */
import { join } from 'node:path';
import { portsOf, remoteSipPeer, sipPeer, type PeerFile } from './peers.ts';
import type { SipPorts } from './ports.ts';

export type Layout = 'embedded' | 'remote';

const names = ['first', 'second', 'third'];
const files = join(import.meta.dirname, 'peers');

/** Returns the port of each peer, for SIP over UDP and for HTTP. */
export function ingressPorts({ subject, peers }: SipPorts): readonly number[] {
  return names.map((_, index) => (index === 0 ? subject : portsOf(peers, index).outside));
}

export function sitePeers(layout: Layout, ports: SipPorts): readonly PeerFile[] {
  const rules = { file: join(files, 'caller-rules.xml') };
  return names.map((name, index) => {
    if (layout === 'remote') {
      const file = remoteSipPeer(name, index, ports);
      return { ...file, settings: { ...file.settings, rules } };
    }
    const file = sipPeer(name, index, ports, 0);
    const application = { kind: 'embedded', module: join(files, 'answer.mjs'), store: 'memory' };
    const http = { listeners: [{ port: ingressPorts(ports)[index] }] };
    return { ...file, settings: { ...file.settings, rules, application, http } };
  });
}

/** Returns the first of those peers, or all three, with the module that uses every interface. */
export function interfacesPeers(count: 1 | 3, ports: SipPorts, store: string): readonly PeerFile[] {
  const application = { kind: 'embedded', module: join(files, 'interfaces.mjs'), store };
  const environment = { PHONE: `127.0.0.1:${ports.callees[1]}` };
  return sitePeers('embedded', ports)
    .slice(0, count)
    .map((file) => ({ ...file, environment, settings: { ...file.settings, application } }));
}
