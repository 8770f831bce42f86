import { stringify } from 'yaml';
import { formatHostPort } from '../../base/network.ts';
import type { ClusterPorts, PeerPorts } from './cluster-ports.ts';

/** The address on which all peers of a local cluster listen. */
export const clusterAddress = '127.0.0.1';

/** The rules and the application that all peers run. */
export interface ClusterFiles {
  /** The path of the rule file. */
  readonly rules: string;
  /** The path of the application module, or `demo`. */
  readonly module: string;
  /** The value of `application.store`. */
  readonly store: string;
}

/** Generates the configuration file for one peer of `sailring cluster`. */
export function clusterPeerYaml(
  peer: PeerPorts,
  ports: ClusterPorts,
  secret: string,
  { rules, module, store }: ClusterFiles,
): string {
  const listen = (port: number): { address: string; port: number } => ({
    address: clusterAddress,
    port,
  });
  const seeds = ports.peers
    .filter((other) => other !== peer)
    .map((other) => formatHostPort(clusterAddress, other.gossip));
  return stringify({
    name: peer.name,
    // The folder is beside this file, and is removed with it.
    dataDir: peer.name,
    gossip: { listen: listen(peer.gossip), seeds, profile: 'fast' },
    link: { listen: listen(peer.link) },
    stamps: { keys: [{ id: 'cluster', secret }] },
    sip: {
      publicAddress: formatHostPort(clusterAddress, ports.sip),
      listeners: [
        { transport: 'udp', ...listen(peer.sip) },
        { transport: 'tcp', ...listen(peer.sip) },
      ],
      internal: listen(peer.internal),
    },
    http: {
      listeners: [listen(peer.http)],
      contextRoots: [{ path: '/', kind: 'converged' }],
      cookies: { sessionCookies: ['CONFSESSION'] },
    },
    rules: { file: rules },
    application: { kind: 'embedded', module, store },
    admin: { listen: listen(peer.admin) },
    // Loopback loses no packets, so a drain need not wait for retransmissions.
    drainQuietMs: 1_000,
    drainStreamsMs: 0,
    log: { level: 'warn' },
  });
}
