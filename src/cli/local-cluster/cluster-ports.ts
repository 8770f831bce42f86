import { cliLimits } from '../limits.ts';
import { defaultPorts } from '../../host/config/ports.ts';

/** The address on which all peers of a local cluster listen. */
export const clusterAddress = '127.0.0.1';

/** The ports of one peer. */
export interface PeerPorts {
  readonly name: string;
  /** The SIP port for clients, on UDP and TCP. */
  readonly sip: number;
  /** The SIP port for the application, on UDP and TCP. */
  readonly internal: number;
  readonly http: number;
  readonly admin: number;
  /** The gossip port, on UDP and TCP. */
  readonly gossip: number;
  readonly link: number;
  /** The port of Node's inspector, if the peers are debugged. */
  readonly inspector?: number;
}

export interface ClusterPorts {
  /** The sprayer's SIP port, on UDP and TCP. */
  readonly sip: number;
  readonly http: number;
  readonly peers: readonly PeerPorts[];
}

/** A port that must be free, and its purpose for error messages. */
export interface WantedPort {
  readonly port: number;
  readonly transports: readonly ('udp' | 'tcp')[];
  readonly purpose: string;
  /** The option that selects the port, unless it is `--base-port`. */
  readonly option?: string;
}

/**
 * Assigns the ports of a local cluster. The sprayer uses `basePort` for SIP and the next port for HTTP, or 5060 and
 * 8080 by default. Peer n, counted from 1, uses a block that starts 10·n above the base (default 7100), in the order
 * SIP, internal SIP, HTTP, admin, gossip, link.
 *
 * @param inspectorPort the inspector's port at the first peer; the others follow it
 */
export function clusterPorts(
  peerCount: number,
  basePort: number | undefined,
  inspectorPort?: number,
): ClusterPorts {
  const peerBase = basePort ?? cliLimits.clusterPeerBasePort;
  return {
    sip: basePort ?? defaultPorts.sip,
    http: basePort === undefined ? defaultPorts.http : basePort + 1,
    peers: Array.from({ length: peerCount }, (_, at) => {
      const block = peerBase + cliLimits.clusterPortsEach * (at + 1);
      return {
        name: `peer-${at + 1}`,
        sip: block,
        internal: block + 1,
        http: block + 2,
        admin: block + 3,
        gossip: block + 4,
        link: block + 5,
        ...(inspectorPort !== undefined && { inspector: inspectorPort + at }),
      };
    }),
  };
}

/** Returns the highest base port that leaves room for `peerCount` peers. */
export function basePortMax(peerCount: number): number {
  return 65_535 - cliLimits.clusterPortsEach * (peerCount + 1);
}

export function wantedPorts(ports: ClusterPorts): WantedPort[] {
  const both = ['udp', 'tcp'] as const;
  const tcp = ['tcp'] as const;
  return [
    { port: ports.sip, transports: both, purpose: 'sprayer SIP' },
    { port: ports.http, transports: tcp, purpose: 'sprayer HTTP' },
    ...ports.peers.flatMap((peer): WantedPort[] => [
      { port: peer.sip, transports: both, purpose: `${peer.name} SIP` },
      { port: peer.internal, transports: both, purpose: `${peer.name} internal SIP` },
      { port: peer.http, transports: tcp, purpose: `${peer.name} HTTP` },
      { port: peer.admin, transports: tcp, purpose: `${peer.name} admin` },
      { port: peer.gossip, transports: both, purpose: `${peer.name} gossip` },
      { port: peer.link, transports: tcp, purpose: `${peer.name} link` },
    ]),
    ...ports.peers.flatMap(({ name, inspector: port }) =>
      port === undefined
        ? []
        : [{ port, transports: tcp, purpose: `${name} inspector`, option: '--inspect' }],
    ),
  ];
}
