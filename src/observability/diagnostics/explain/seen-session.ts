import type { OpaqueNames } from '../../../cluster/routing/opaque-names.ts';
import {
  HeaderId,
  readRouteUri,
  readUri,
  routeValues,
  type RouteUri,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Recognised } from '../../../proxy/sip-proxy/recognise.ts';
import type { SeenFlow, SeenStamp } from './explanation.ts';

/**
 * Returns the stamp of a SIP request, with the reason if it is invalid.
 * @param stampKeys the ids of the verifying keys
 */
export function seenStamp(
  message: SipMessage,
  { stamp }: Recognised,
  stampKeys: readonly string[],
  opaqueNames: OpaqueNames,
): SeenStamp {
  if (stamp !== undefined) return { state: 'valid', instance: stamp.beroute, digest: stamp.bekey };
  const requestUri = readUri(message.text.slice(message.uriStart, message.uriEnd));
  const routes = routeValues(message, HeaderId.route).map(({ text }) => readRouteUri(text));
  const uri = [requestUri, ...routes].find(isStamped);
  if (uri === undefined) return { state: 'none' };
  const { beroute = '', besig = '' } = uri;
  return {
    state: 'invalid',
    instance: opaqueNames.reveal(beroute),
    why: whyInvalid(besig, stampKeys, 'the Call-ID or the Route'),
  };
}

export function seenFlow({ flow, isFlowForged }: Recognised): SeenFlow {
  if (flow !== undefined) return { state: 'valid', peer: flow.peer, flow: flow.flowText };
  return { state: isFlowForged ? 'invalid' : 'none' };
}

/**
 * Returns the most likely reason why a stamp's signature is invalid.
 *
 * @param signature the signature in the form `<keyId>.<mac>`
 * @param stampKeys the ids of the verifying keys
 * @param signed a description of the signed data, for the message
 */
export function whyInvalid(
  signature: string,
  stampKeys: readonly string[],
  signed: string,
): string {
  const end = signature.indexOf('.');
  if (end < 1) return 'its signature is missing';
  const id = signature.slice(0, end);
  if (stampKeys.includes(id)) {
    return `it was not signed with the key "${id}" of this peer: the secrets differ, or ${signed} was changed`;
  }
  return `it was signed with a key "${id}", and stamps.keys of this peer has only ${stampKeys.join(', ')}`;
}

function isStamped(uri: RouteUri | undefined): uri is RouteUri {
  return uri !== undefined && (uri.besig !== undefined || uri.beroute !== undefined);
}
