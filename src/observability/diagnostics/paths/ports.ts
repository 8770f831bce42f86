import { PeerRequest } from '../../../cluster/messages/index.ts';
import { pathLimits } from './limits.ts';

/** A socket of a peer's host that other hosts probe. */
export interface ProbedPort {
  /** `client`: a SIP or HTTP listener; `proxy`: the servers' outbound proxy; `server`: the sidecar's SIP server. */
  readonly role: 'client' | 'proxy' | 'server';
  readonly transport: 'udp' | 'tcp';
  readonly address: string;
  readonly port: number;
  readonly isFloating: boolean;
  /** Whether the servers of other hosts send to it, so that it cannot be closed to them on purpose. */
  readonly isRequired: boolean;
}

/** Sends one probe. `done` receives undefined if it got through, and otherwise a cause such as "no response". */
export type ProbePort = (port: ProbedPort, done: (cause: string | undefined) => void) => void;

/** The result of one prober for one port. */
export interface PathResult {
  /** Omitted if the port is reachable. */
  readonly failure?: { readonly cause: string; readonly forMs: number };
  /** Whether the prober has reached this address and port since it started, at whichever host. */
  readonly hasWorked: boolean;
}

/** A port with the result of each prober that has one. */
export interface PathReport extends ProbedPort {
  readonly results: readonly (PathResult & { readonly from: string })[];
}

/** The results in the order of the ports, with null for a port that has none yet. */
export type PathResults = readonly (PathResult | null)[];

/** Asks a peer to probe some ports. The reply has the results of the earlier requests. */
export const pathRequest = new PeerRequest<
  { readonly from: string; readonly ports: readonly ProbedPort[] },
  PathResults
>('POST', '/paths', pathLimits.requestBytesMax);

export function nameOfPort({ transport, address, port }: ProbedPort): string {
  return `${transport} ${address} ${port}`;
}
