import type { AnnouncedMember } from '../../cluster/view/index.ts';
import { parseHostPort } from '../config/address.ts';
import { defaultPorts } from '../config/ports.ts';

/*
 * Chooses the sent-by address that all peers write into their Via for a remote server.
 *
 * A server identifies a transaction by branch and sent-by (RFC 3261 section 17.2.3). A CANCEL, an ACK or a
 * retransmission may enter at any peer, so the sent-by must not name a peer. It must also stay the same while peers
 * join and leave. Responses do not depend on it, because the server sends them on the connection of the request, or to
 * its source address (RFC 3261 section 18.2.2) and source port (RFC 3581).
 */

/**
 * The placeholder host. It is an IP address because some servers resolve a host name in a Via with a blocking DNS
 * query. It is a loopback address so that a server that takes it literally sends nothing to a third party.
 */
const sharedHost = '127.0.0.2';

/**
 * Returns the sent-by addresses for a UDP server, the preferred one first. The second one serves a server that ignores
 * `rport` and therefore responds to the port in the Via.
 *
 * @param sipInternal the `host:port` of `sip.internal` of the local instance
 */
export function udpSentByCandidates(sipInternal: string): readonly string[] {
  const ports = new Set([defaultPorts.sipInternal, portOf(sipInternal)]);
  return [...ports].map((port) => `${sharedHost}:${port}`);
}

/**
 * Returns the sent-by address for a TCP server. If the connection closes, the server connects to the port in the Via, so
 * that port is the peers' real port whenever they all have the same. Departed peers count too, so that a failure does
 * not change the result.
 */
export function tcpSentBy(members: readonly AnnouncedMember[]): string {
  const ports = new Set(
    members.flatMap(({ announced }) =>
      announced === undefined || announced.isFurtherWorker ? [] : [portOf(announced.sipInternal)],
    ),
  );
  const [port] = ports;
  return `${sharedHost}:${port !== undefined && ports.size === 1 ? port : defaultPorts.sipInternal}`;
}

function portOf(sipInternal: string): number {
  return parseHostPort(sipInternal)?.port ?? defaultPorts.sipInternal;
}
