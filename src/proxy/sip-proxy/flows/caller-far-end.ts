import { parseAddress } from '../../../base/network.ts';
import type { ListenerNames, SipNames } from '../arrival.ts';
import type { SipRequest } from '../request.ts';
import { usableVia, withoutBrackets } from './client-address.ts';
import type { FarEnd } from './far-end.ts';

/**
 * Returns what a dialog must remember about the sender of an incoming request (see `far-end.ts`), or undefined if there
 * is nothing. The source address is not needed, because a caller behind NAT gets a flow token.
 */
export function callerFarEnd(request: SipRequest, names: SipNames): FarEnd | undefined {
  const { arrival, sender } = request;
  if (sender !== undefined) return undefined;
  const { transport } = arrival;
  // A WebSocket client is reachable only on its connection (RFC 7118 section 5.2.4).
  if (transport === 'WS' || transport === 'WSS') return webSocketFarEnd(request);
  const listener = listenerToRemember(arrival.listener, names);
  const serverName = transport === 'TLS' ? callerName(request) : undefined;
  const trunk = request.trunk?.name;
  return (listener ?? serverName ?? trunk) === undefined
    ? undefined
    : { listener, serverName, trunk };
}

/** Only `accept` and `limits` need the trunk of such a dialog. */
function webSocketFarEnd({ trunk }: SipRequest): FarEnd | undefined {
  return trunk && (trunk.accept ?? trunk.limits) ? { trunk: trunk.name } : undefined;
}

/** Returns the flow name of a listener, or undefined if no other listener could be selected in its place. */
export function listenerToRemember(
  { flow, transport, isV6 }: ListenerNames,
  { listeners }: SipNames,
): string | undefined {
  const hasAlternative = listeners.some(
    (other) => other.transport === transport && other.isV6 === isV6 && other.flow !== flow,
  );
  return hasAlternative ? flow : undefined;
}

/**
 * Returns the name that a TLS caller must prove if the peer has to connect to it: the first DNS name in its client
 * certificate, or else the host name in its Via. A false name in the Via gains the caller nothing, because it could put
 * the same name in its Contact, and the new connection verifies the name in either case.
 */
function callerName({ message, arrival }: SipRequest): string | undefined {
  const certified = /;dns="([\w.-]+)[",]/.exec(arrival.clientCertificate ?? '')?.[1];
  const host = withoutBrackets(usableVia(message).host);
  const isName = parseAddress(host) === undefined && !host.endsWith('.invalid');
  return certified ?? (isName ? host : undefined);
}
