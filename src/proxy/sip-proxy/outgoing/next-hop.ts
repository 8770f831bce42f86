import {
  HeaderId,
  readRouteUri,
  readUri,
  routeValues,
  splitHostPort,
  uriParameter,
  type RouteUri,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { ListenerNames, SipNames, SipTransport } from '../arrival.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { isForSips } from '../rewrite/route-uri.ts';
import type { SipDestination, SipTarget } from '../sip-target.ts';
import { dialledTrunk, trunkInTo } from '../trunks/dialled-trunk.ts';
import { orderGateways } from '../trunks/gateway-order.ts';
import {
  onTrunk,
  resolveGateways,
  withoutRepeats,
  withTrunksOfAddresses,
} from '../trunks/gateways.ts';
import { isRedirected } from '../trunks/redirections.ts';
import { isRelayed } from '../trunks/trunk-dialogs.ts';
import type { Trunk } from '../trunks/trunks.ts';
import { dialogTargets, farEndOf } from './dialog-targets.ts';
import { namedListener } from './named-listener.ts';

const supportedTransports: ReadonlySet<string> = new Set<SipTransport>([
  'UDP',
  'TCP',
  'TLS',
  'WS',
  'WSS',
]);

/**
 * Finds the targets of a server's request (RFC 3263) or the gateways of the trunk that it names, in the order in which they are to be tried. All requests of a
 * call order the DNS results with the same seed. Every peer therefore sends a CANCEL to the target of its INVITE, and
 * the answer to a challenge to the machine that sent the challenge.
 *
 * @returns false if the next hop is not a SIP or SIPS URI, in which case `found` is not called
 */
export function findTargets(
  request: SipRequest,
  options: PipelineOptions,
  found: (targets: readonly SipTarget[]) => void,
): boolean {
  const { ports, stamper, trunks, names } = options;
  const { callId } = request.message;
  const trunk = trunks?.named(dialledTrunk(request));
  if (trunks !== undefined && trunk !== undefined) {
    const placeOf = (it: SipTarget) => ({ gateway: it.gateway, address: hostPortOf(it) });
    resolveGateways(trunk, callId, options, (targets) =>
      findRedirected(request, trunk, targets, options, (redirected) => {
        const gateways = orderGateways(targets, placeOf, request.message, trunk, trunks);
        found(withoutRepeats([...redirected, ...gateways]));
      }),
    );
    return true;
  }
  const destination = destinationOf(nextHopOf(request), isForSips(request));
  if (destination === undefined) return false;
  const farEnd = farEndOf(request, stamper);
  // A proxy leaves To as its caller wrote it, and a caller must not choose the account that pays.
  const isOwnChoice = !isRelayed(request) || isRedirected(request.message, stamper);
  const account = isOwnChoice ? trunkInTo(request) : undefined;
  ports.resolve(destination, callId, (resolved) => {
    const targets = farEnd === undefined ? resolved : dialogTargets(farEnd, destination, resolved);
    found(withTrunksOfAddresses(targets, trunks, names, account));
  });
  return true;
}

/**
 * Resolves the host to which a carrier has redirected a call. A trunk that uses TLS keeps it. A callee may name any host, so
 * only one of the trunk's sources or gateways gets the trunk's credentials and headers.
 */
function findRedirected(
  { message }: SipRequest,
  trunk: Trunk,
  gateways: readonly SipTarget[],
  { ports, stamper, names, trunks }: PipelineOptions,
  found: (targets: readonly SipTarget[]) => void,
): void {
  const uri = isRedirected(message, stamper) ? readUri(message.requestUri) : undefined;
  const named = destinationOf(uri, trunk.transport === 'tls');
  if (named === undefined) return found([]);
  const transport = trunk.transport === 'tls' ? 'TLS' : named.transport;
  const placed = (target: SipTarget): SipTarget =>
    gateways.find((it) => hostPortOf(it) === hostPortOf(target)) ??
    (trunks?.at(target.address).includes(trunk) === true ? onTrunk(target, trunk, names) : target);
  ports.resolve({ ...named, transport }, message.callId, (targets) =>
    found(targets.map((target) => ({ ...placed(target), isRedirected: true }))),
  );
}

/** Returns the URI of the next hop: the top remaining Route, or else the Request-URI. */
export function nextHopOf({
  message,
  recognised,
}: Pick<SipRequest, 'message' | 'recognised'>): RouteUri | undefined {
  const requestUri = recognised.requestUri ?? message.text.slice(message.uriStart, message.uriEnd);
  return recognised.nextRoute ?? readUri(requestUri);
}

/**
 * Converts a URI into the input of an RFC 3263 lookup.
 *
 * @param isSecured the request is for a SIPS resource, so every hop must use TLS regardless of its Route (RFC 3261
 *   section 16.6 step 7)
 * @returns undefined if the URI is not a valid SIP or SIPS URI
 */
export function destinationOf(
  uri: RouteUri | undefined,
  isSecured: boolean,
): SipDestination | undefined {
  if (uri === undefined || (uri.scheme !== 'sip' && uri.scheme !== 'sips')) return undefined;
  const parsed = splitHostPort(uri.hostPort);
  if (parsed === undefined) return undefined;
  const transport = uriParameter(uri.parameters, 'transport')?.toUpperCase();
  const maddr = uriParameter(uri.parameters, 'maddr');
  return {
    scheme: isSecured ? 'sips' : uri.scheme,
    host: (maddr ?? parsed.host).replace(/^\[|\]$/g, ''),
    port: parsed.port === undefined ? undefined : Number(parsed.port),
    transport:
      transport !== undefined && supportedTransports.has(transport)
        ? (transport as SipTransport)
        : undefined,
  };
}

/** Returns the top Route if it has `lr`. Otherwise the next hop is a strict router, which the Request-URI names. */
export function looseRoute(message: SipMessage): RouteUri | undefined {
  const [top] = routeValues(message, HeaderId.route);
  const route = top && readRouteUri(top.text);
  return route?.isLoose === true ? route : undefined;
}

/** Returns the listener to name in a request to this target, which then receives the responses. */
export function listenerFor(
  target: SipTarget,
  { listeners }: Pick<SipNames, 'listeners'>,
): ListenerNames | undefined {
  const { transport, address } = target;
  const isV6 = address.includes(':');
  return (
    namedListener(target, listeners) ??
    listeners.find((each) => each.transport === transport && each.isV6 === isV6) ??
    listeners.find((each) => each.transport === transport)
  );
}

export function hostPortOf({ address, port }: Pick<SipTarget, 'address' | 'port'>): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}
