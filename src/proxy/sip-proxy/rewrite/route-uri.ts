import type { InstanceView } from '../../../cluster/view/index.ts';
import type { SipTransport } from '../arrival.ts';
import { isApplicationFlow } from '../flows/flow-id.ts';
import { moduleFlow } from '../module-flow.ts';
import type { SipRequest } from '../request.ts';
import type { PipelineConfig } from '../settings.ts';

/**
 * The address of the cluster that faces the servers (inner) or the clients (outer), as a URI in Record-Route or Path
 * names it.
 */
export interface RouteInterface {
  readonly scheme: 'sip' | 'sips';
  /** The user part of the URI: a flow token, or an empty string. */
  readonly user: string;
  /** The address as `host:port`. */
  readonly address: string;
  readonly transport: SipTransport;
}

/** The `transport` URI parameter for each transport. RFC 7118 section 5.1 uses `ws` for both WS and WSS. */
const parameterOf: Readonly<Record<SipTransport, string>> = {
  UDP: '',
  TCP: ';transport=tcp',
  TLS: ';transport=tls',
  WS: ';transport=ws',
  WSS: ';transport=ws',
};

/**
 * Builds a loose-routing URI of this cluster in angle brackets.
 *
 * @param parameters further URI parameters, each preceded by `;`
 */
export function routeValue(
  { scheme, user, address, transport }: RouteInterface,
  parameters: string,
): string {
  const at = user === '' ? '' : `${user}@`;
  return `<${scheme}:${at}${address}${parameterOf[transport]};lr${parameters}>`;
}

/** Returns the interface that faces the client: the advertised address of the listener that received the request. */
export function outerInterface(request: SipRequest, user: string): RouteInterface {
  const { transport, listener } = request.arrival;
  return { scheme: schemeOf(request), user, address: listener.advertised, transport };
}

/**
 * Returns the interface that faces an instance's SIP server, or undefined for an embedded module.
 *
 * @param user the client's flow token, repeated here because some servers keep only the first of two Record-Routes
 */
export function innerInterface(
  instance: InstanceView,
  user: string,
  { sip }: PipelineConfig,
): RouteInterface | undefined {
  if (instance.applications.length === 0) return undefined;
  // A route set never changes (RFC 3261 section 12.2), so only a floating address lets it outlive a peer.
  const address = sip.floating?.internal ?? instance.sipInternal;
  return { scheme: 'sip', user, address, transport: instance.sipTransport };
}

/** Returns the interface that faces an application which calls another one. */
export function callerInterface(request: SipRequest, { sip }: PipelineConfig): RouteInterface {
  const received = outerInterface(request, '');
  const { flow } = request.arrival;
  const address =
    isApplicationFlow(flow) && flow !== moduleFlow ? sip.floating?.internal : undefined;
  return address === undefined ? received : { ...received, address };
}

/** Returns `sips` if the Request-URI or the next Route is a SIPS URI (RFC 3261 section 16.6 step 4). */
export function schemeOf(request: Pick<SipRequest, 'message' | 'recognised'>): 'sip' | 'sips' {
  return isForSips(request) || request.recognised.nextRoute?.scheme === 'sips' ? 'sips' : 'sip';
}

/** Whether the final target of a request is a SIPS URI, regardless of its Routes. */
export function isForSips({
  message,
  recognised,
}: Pick<SipRequest, 'message' | 'recognised'>): boolean {
  const { text, uriStart } = message;
  // If the next hop is a strict router, the Request-URI has moved into the last Route.
  const resource = recognised.appendedRoute ?? recognised.requestUri;
  const scheme = resource?.slice(0, 5) ?? text.slice(uriStart, uriStart + 5);
  return scheme.toLowerCase() === 'sips:';
}
