import type { Stamp, Stamper } from '../../../cluster/routing/stamp.ts';
import type { Via } from '../../../protocol/sip/index.ts';
import type { Arrival } from '../arrival.ts';
import { answeredAt } from '../flows/client-address.ts';
import { addressText } from '../flows/flow-token.ts';

/** The SIP server that sent a request, as the signed return path in our Via records it. */
export interface CallingServer {
  readonly instance: string;
  /** The address for the responses, which `readAnsweredAt` decodes. */
  readonly answeredAt: string;
}

/**
 * Encodes the sender of a server's request as `<instance>*<address>` for the `beroute` part of the return path. The
 * responses then do not depend on `received` and `rport` in the server's Via, which some callees rewrite or remove.
 *
 * @param instance the sender; empty if it has the name of the ingress peer
 */
export function callingServerText(instance: string, via: Via, arrival: Arrival): string {
  // If a connection closes, the response goes to the source address at the Via's port (RFC 3261 section 18.2.2).
  const address =
    arrival.transport === 'UDP'
      ? answeredAt(via, arrival)
      : addressText(arrival.address, via.port ?? 5060);
  return `${instance}*${address}`;
}

/** Reveals the name of the instance in the stamp of a return path, in which an address may follow that name. */
export function withRealSender(stamp: Stamp, stamper: Stamper): Stamp {
  const { bekey, beroute } = stamp;
  const at = beroute.indexOf('*');
  if (at <= 0) return stamper.revealed(stamp);
  return { bekey, beroute: stamper.opaqueNames.reveal(beroute.slice(0, at)) + beroute.slice(at) };
}

/** Decodes the result of {@link callingServerText}, or returns undefined for any other text. */
export function readCallingServer(beroute: string, ingressPeer: string): CallingServer | undefined {
  const at = beroute.indexOf('*');
  if (at < 0) return undefined;
  return { instance: beroute.slice(0, at) || ingressPeer, answeredAt: beroute.slice(at + 1) };
}
