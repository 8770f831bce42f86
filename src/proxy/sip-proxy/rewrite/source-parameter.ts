import { viaParameter, type SipMessage } from '../../../protocol/sip/index.ts';
import { flowTransports, type SipTransport } from '../flows/flow-id.ts';
import { addressText, readAddress } from '../flows/flow-token.ts';
import type { SipRequest } from '../request.ts';
import { trunkHeader } from './trusted-headers.ts';
import { readUnverified } from './return-path.ts';

/*
 * Only the ingress peer knows where a request came from, but an embedded module on any peer needs to know it. The
 * ingress peer therefore writes the source into its own Via. That Via is always the top one when the module reads it,
 * so a client cannot forge it.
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
  if (text === undefined) return undefined;
  const source = readAddress(text);
  return source && { ...source, transport, trunk: message.header(trunkHeader) };
}
