import {
  parseNameAddress,
  readRouteUri,
  readUri,
  uriParameter,
  type Rejection,
} from '../../../protocol/sip/index.ts';
import { isOwn, type SipNames } from '../arrival.ts';
import type { Readdress, SipRequest } from '../request.ts';
import { isForSips } from '../rewrite/route-uri.ts';
import type { Trunks } from './trunks.ts';

/*
 * A server names the trunk of an outgoing request in one of two places. Both are repeated in a CANCEL and in the ACK to
 * a failure (RFC 3261 sections 9.1 and 17.1.1.3), which a custom header is not.
 *
 * - The Route to the peer has a parameter: `<sip:10.0.0.1:5080;lr;trunk=acme>`. This suits a server with an outbound
 *   proxy setting, and leaves the Request-URI, and with it the `uri` of digest credentials, as the server wrote it.
 * - The host of the Request-URI is `acme.trunk.invalid`. The domain `invalid` never resolves (RFC 6761 section 6.4), so
 *   a request that bypasses the peer fails instead of reaching a stranger.
 */

const trunkHost = /^([^:]*)\.trunk\.invalid\.?(?::\d+)?$/iu;

/** The parts of a request that can name a trunk. */
export type Dialling = Pick<SipRequest, 'message' | 'recognised' | 'sender' | 'route' | 'decided'>;

/** Returns the name of the trunk through which a server sends a request, or undefined if it names none and takes no route. */
export function dialledTrunk(request: Dialling): string | undefined {
  const { route, sender, decided } = request;
  if (decided?.pool !== undefined) return undefined;
  if (route !== undefined) return route.trunks[route.at];
  return sender === undefined ? undefined : namedTrunk(request);
}

export function namedTrunk(request: Dialling): string | undefined {
  return (nameInRoute(request) ?? nameInRequestUri(request))?.toLowerCase();
}

/** The To of a call still names its trunk after a redirection has replaced the Request-URI (RFC 3261 section 8.1.3.4). */
export function trunkInTo({ message }: Dialling): string | undefined {
  const uri = readUri(parseNameAddress(message.header('to') ?? '')?.uri ?? '');
  return trunkHost.exec(uri?.hostPort ?? '')?.[1]?.toLowerCase();
}

export function isTrunkHost(hostPort = ''): boolean {
  return trunkHost.test(hostPort);
}

function nameInRoute({ message, recognised }: Dialling): string | undefined {
  // Some servers put their outbound proxy on top of every request. An in-dialog request must follow its route set.
  const isAckToFailure = message.method === 'ACK' && recognised.stamp === undefined;
  if (message.toTag !== undefined && !isAckToFailure) return undefined;
  for (const { text } of recognised.removed) {
    const uri = /;trunk/iu.test(text) ? readRouteUri(text) : undefined;
    const name = uri && uriParameter(uri.parameters, 'trunk');
    if (name !== undefined) return name;
  }
  return undefined;
}

function nameInRequestUri({ message, recognised }: Dialling): string | undefined {
  if (recognised.nextRoute !== undefined || recognised.requestUri !== undefined) return undefined;
  const text = message.text.slice(message.uriStart, message.uriEnd);
  if (!/\.trunk\.invalid/iu.test(text)) return undefined;
  return trunkHost.exec(readUri(text)?.hostPort ?? '')?.[1];
}

/** Returns the response to a request that cannot be sent through the trunk that it names, or else undefined. */
export function trunkRejection(
  request: SipRequest,
  trunks: Trunks | undefined,
): Rejection | undefined {
  const name = dialledTrunk(request);
  if (name === undefined) return undefined;
  const trunk = trunks?.named(name);
  if (trunk === undefined) return { status: 404, reason: 'Unknown Trunk', cause: 'trunk-unknown' };
  const cause = 'trunk-unusable';
  if (trunk.gateways.length === 0) return { status: 404, reason: 'Trunk Has No Gateways', cause };
  // RFC 3261 section 26.2.2: every hop towards a SIPS URI must use TLS.
  const isDowngrade = trunk.transport !== 'tls' && isForSips(request);
  return isDowngrade ? { status: 416, reason: 'Trunk Does Not Use TLS', cause } : undefined;
}

/**
 * Returns the edit that replaces a Request-URI host which means nothing to the carrier: `NAME.trunk.invalid`, the
 * cluster itself, or a host that was meant for another trunk. The parameters that described the hop to the peer are removed with it.
 */
export function carrierRequestUri(
  request: SipRequest,
  trunk: string,
  hostPort: string,
  names: SipNames,
  isInside = false,
): Readdress | undefined {
  const { message, recognised, route } = request;
  if (recognised.requestUri !== undefined) return undefined;
  const text = message.text.slice(message.uriStart, message.uriEnd);
  const uri = readUri(text);
  if (uri?.scheme.startsWith('sip') !== true) return undefined;
  const isOfOther = route !== undefined && namedTrunk(request) !== trunk;
  if (!isInside && !isOfOther && !isTrunkHost(uri.hostPort) && !isOwn(names, uri)) return undefined;
  const hostStart = Math.max(text.lastIndexOf('@'), text.indexOf(':')) + 1;
  const parameters = text
    .slice(hostStart)
    .replace(/^[^;?]*/u, '')
    .replaceAll(/;(?:transport|maddr|rd)=[^;?]*/giu, '');
  return { start: message.uriStart + hostStart, end: message.uriEnd, text: hostPort + parameters };
}
