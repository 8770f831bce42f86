import { HeaderId, routeValues, type RouteUri } from '../../../protocol/sip/index.ts';
import type { ClusterView, InstanceView } from '../../../cluster/view/index.ts';
import { addressees, addressOf } from '../addressed.ts';
import type { Recognised } from '../recognise.ts';
import type { SipRequest } from '../request.ts';

/**
 * Redirects a request that names one instance's SIP server but is delivered to another instance. The Route, and the
 * Request-URI if it names the same server, get the address of the new server. Otherwise the new server would forward
 * the request to the failed one.
 *
 * @returns the unchanged request if it names no other instance
 */
export function readdress(
  request: SipRequest,
  instance: InstanceView,
  view: ClusterView,
): SipRequest {
  if (view.applications.size + view.departed.size === 0) return request;
  const { route, target } = addressees(request.message, request.recognised);
  const named = route ?? target;
  const lost = named === undefined ? undefined : otherInstance(named, instance, view);
  if (lost === undefined) return request;
  const [address] = instance.applications;
  const isTargetLost = target !== undefined && otherInstance(target, instance, view) === lost;
  const lostTarget = isTargetLost ? target : undefined;
  if (request.recognised.appendedRoute !== undefined) {
    return { ...request, recognised: strictChange(request.recognised, route, lostTarget, address) };
  }
  const requestUri = withAddress(lostTarget, address) ?? request.recognised.requestUri;
  const recognised = { ...request.recognised, requestUri };
  if (route === undefined) return { ...request, recognised };
  return { ...request, ...routeChange({ ...request, recognised }, route, address) };
}

/**
 * Readdresses a request for a strict router, where the Route has become the Request-URI and the Request-URI the last
 * Route.
 */
function strictChange(
  recognised: Recognised,
  route: RouteUri | undefined,
  target: RouteUri | undefined,
  address: string | undefined,
): Recognised {
  return {
    ...recognised,
    requestUri: withAddress(route, address) ?? recognised.requestUri,
    appendedRoute: withAddress(target, address) ?? recognised.appendedRoute,
  };
}

/**
 * Returns the instance that a URI names, if that is not the one chosen to serve the request. Returns undefined if the
 * chosen instance has the same address.
 */
function otherInstance(
  uri: RouteUri,
  instance: InstanceView,
  { applications, departed }: ClusterView,
): string | undefined {
  const address = addressOf(uri);
  if (instance.applications.includes(address)) return undefined;
  const name = applications.get(address) ?? departed.get(address);
  return name === instance.name ? undefined : name;
}

/** Puts the new server's address into the Route, or removes the Route if the new instance is an embedded module. */
function routeChange(
  { message, recognised }: SipRequest,
  route: RouteUri,
  address: string | undefined,
): Pick<SipRequest, 'readdress' | 'recognised'> {
  const removed = new Set(recognised.removed.map(({ start }) => start));
  const value = routeValues(message, HeaderId.route).find(({ start }) => !removed.has(start));
  if (value === undefined) return { recognised };
  const uri = withAddress(route, address);
  if (uri === undefined) {
    return { recognised: { ...recognised, removed: [...recognised.removed, value] } };
  }
  const { start, end } = value;
  const at = value.text.indexOf(route.uri);
  const text = value.text.slice(0, at) + uri + value.text.slice(at + route.uri.length);
  return { recognised, readdress: { start, end, text } };
}

function withAddress(uri: RouteUri | undefined, address: string | undefined): string | undefined {
  if (uri === undefined || address === undefined) return undefined;
  const { uri: text, hostPort } = uri;
  const at = text.lastIndexOf('@');
  const start = (at < 0 ? text.indexOf(':') : at) + 1;
  return text.slice(0, start) + address + text.slice(start + hostPort.length);
}
