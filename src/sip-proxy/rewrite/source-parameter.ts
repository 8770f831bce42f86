import { HeaderId, readVia, viaParameter, type SipMessage } from '../../sip/index.ts';
import { withoutBrackets } from '../flows/client-address.ts';
import { flowTransports, type SipTransport } from '../flows/flow-id.ts';
import { addressText, readAddress } from '../flows/flow-token.ts';
import type { SipRequest } from '../request.ts';
import { trunkHeader } from './trusted-headers.ts';
import { readUnverified } from './return-path.ts';

/*
 * Only the ingress peer knows where a request came from, but an embedded module on any peer needs to know it. The
 * ingress peer therefore writes the source into its own Via. That Via is always the top one when the module reads it,
 * so a client cannot forge it, and it passes unchanged through peers of every release.
 */

/** The origin of a request from outside the cluster. */
export interface RequestSource {
  readonly address: string;
  readonly port: number;
  readonly transport: SipTransport;
  readonly trunk: string | undefined;
}

/** The value of the parameter in a request from one of the cluster's own applications. */
const fromApplication = 'app';

/** Returns the `src` parameter for our Via in a request to an embedded module. */
export function sourceParameter({ arrival, sender }: SipRequest): string {
  return `;src=${sender === undefined ? addressText(arrival.address, arrival.port) : fromApplication}`;
}

/** Reads the source of a request that a peer has rewritten. Returns undefined if an application of the cluster sent it. */
export function readSource(message: SipMessage): RequestSource | undefined {
  const via = message.topVia;
  const transport = via && flowTransports[readUnverified(via).flow.charAt(0)];
  if (via === undefined || transport === undefined) return undefined;
  const text = viaParameter(via.parameters, 'src');
  if (text === undefined) return sourceAtReleasedPeer(message, transport);
  const source = readAddress(text);
  return source && { ...source, transport, trunk: message.header(trunkHeader) };
}

/**
 * Peers of 0.1.0 and 0.2.0 record only the address, in the client's Via. They pass on an `rport` value and a trunk
 * header that the client wrote, so neither is used.
 */
function sourceAtReleasedPeer(
  message: SipMessage,
  transport: SipTransport,
): RequestSource | undefined {
  const line = message.line(HeaderId.via, message.line(HeaderId.via) + 1);
  const via =
    line < 0 ? undefined : readVia(message.text, message.valueStart(line), message.valueEnd(line));
  if (via === undefined) return undefined;
  const address = withoutBrackets(via.received ?? via.host);
  return { address, port: 0, transport, trunk: undefined };
}
