import { readUri, type RouteUri, type SipMessage } from '../../protocol/sip/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import type { Recognised } from './recognise.ts';

/** The destinations that a request names in its own headers. */
export interface Addressees {
  /** The top Route after our own Routes have been removed. */
  readonly route: RouteUri | undefined;
  /** The Request-URI, with the rewriting of strict routers undone. */
  readonly target: RouteUri | undefined;
}

/** Returns the next hop and the final target of a request. */
export function addressees(message: SipMessage, recognised: Recognised): Addressees {
  const { nextRoute, requestUri, appendedRoute } = recognised;
  if (appendedRoute !== undefined) {
    const route = requestUri === undefined ? undefined : readUri(requestUri);
    return { route, target: readUri(appendedRoute) };
  }
  return {
    route: nextRoute,
    target: requestUri === undefined ? message.target : readUri(requestUri),
  };
}

/**
 * Returns the instance whose SIP server a request names in its top Route, or else in its Request-URI. In a dialog the
 * Request-URI counts only if no Route remains. An initial request can only address a ready instance.
 */
export function addressedInstance(
  message: SipMessage,
  recognised: Recognised,
  view: ClusterView,
): string | undefined {
  if (view.applications.size === 0) return undefined;
  const isInDialog = message.toTag !== undefined;
  const { route, target } = addressees(message, recognised);
  const named = route === undefined ? undefined : serving(route, view, isInDialog);
  if (named !== undefined || (route !== undefined && isInDialog)) return named;
  return target === undefined ? undefined : serving(target, view, isInDialog);
}

/** Returns the instance whose SIP server is the next hop of a request, even if that instance is out of service. */
export function namedInstance(
  message: SipMessage,
  recognised: Recognised,
  { applications, departed }: ClusterView,
): string | undefined {
  if (applications.size + departed.size === 0) return undefined;
  const { route, target } = addressees(message, recognised);
  const hop = route ?? target;
  return hop && (applications.get(addressOf(hop)) ?? departed.get(addressOf(hop)));
}

/** The headers that refer to another call: RFC 3891, RFC 3911 and RFC 4538. */
const callNamingFields = ['replaces', 'join', 'target-dialog'] as const;

/** Returns the Call-ID in the Replaces, Join or Target-Dialog header of an out-of-dialog request. */
export function namedCall(message: SipMessage): string | undefined {
  for (const field of callNamingFields) {
    const callId = message.header(field)?.split(';', 1)[0]?.trim();
    if (callId !== undefined && callId !== '') return callId;
  }
  return undefined;
}

function serving(uri: RouteUri, view: ClusterView, isInDialog: boolean): string | undefined {
  const name = view.applications.get(addressOf(uri));
  const { status, health } = view.instances.get(name ?? '') ?? {};
  if (status === undefined || status === 'disabled' || health === 'gone') return undefined;
  return isInDialog || status === 'ready' ? name : undefined;
}

/** The latest result, because the routing and the delivery of a request need the same address. */
const last: { uri: RouteUri | undefined; address: string } = { uri: undefined, address: '' };

/** Returns the `host:port` of a URI in the form that instances announce. The scheme supplies a missing port. */
export function addressOf(uri: RouteUri): string {
  if (uri === last.uri) return last.address;
  const lower = uri.hostPort.toLowerCase();
  last.uri = uri;
  last.address = /:\d+$/.test(lower) ? lower : `${lower}:${uri.scheme === 'sips' ? 5061 : 5060}`;
  return last.address;
}
