import { parseAddress } from '../../../base/network.ts';
import {
  HeaderId,
  readRouteUri,
  splitHostPort,
  uriParameter,
  type RouteUri,
  type SipMessage,
  type Via,
} from '../../../protocol/sip/index.ts';
import { isOwn, type Arrival, type SipNames } from '../arrival.ts';
import { addressText, readAddress } from './flow-token.ts';
import { isClientUdpFlow } from './flow-id.ts';

const defaultPort = 5060;

/**
 * Returns the port on which a UDP client receives. This is normally the Via's sent-by port (RFC 3261 section 18.2.2).
 * It is the source port if the client asks for `rport` (RFC 3581), or if its Via names another IP address: the client
 * is then behind NAT, which admits only packets to the source port.
 */
export function listeningPort(
  via: Via,
  { address, port }: Pick<Arrival, 'address' | 'port'>,
): number {
  const isAtSource = via.rport !== undefined || isOther(via.host, address);
  return isAtSource ? port : (via.port ?? defaultPort);
}

/** A short placeholder that means "the address in the client's own Via". */
const asNamed = '!';

/**
 * Encodes the address to which the responses for a UDP client go; {@link readAnsweredAt} decodes it. The result is
 * empty if the client uses a connection.
 */
export function answeredAt(via: Via, arrival: Arrival): string {
  const { transport, address } = arrival;
  if (transport !== 'UDP') return '';
  const port = listeningPort(via, arrival);
  const isAsNamed = via.host === address && (via.port ?? defaultPort) === port;
  return isAsNamed ? asNamed : addressText(address, port);
}

/**
 * Decodes the result of {@link answeredAt}, or returns undefined for any other text.
 *
 * @param via the client's Via in the response
 */
export function readAnsweredAt(
  text: string,
  via: Via,
): Pick<Arrival, 'address' | 'port'> | undefined {
  if (text === asNamed) return { address: via.host, port: via.port ?? defaultPort };
  return readAddress(text);
}

/** Names the flow that a request came in on, for a flow token. A UDP flow is followed by the client's address. */
export function flowOf(via: Via, arrival: Arrival): string {
  const { transport, flow, address } = arrival;
  if (transport !== 'UDP') return flow;
  return `${flow}!${addressText(address, listeningPort(via, arrival))}`;
}

/** Removes the local address from the flow of a wildcard UDP listener: `u0-c0000201` becomes `u0`. */
export function withoutLocalAddress(flow: string): string {
  const at = isClientUdpFlow(flow) ? flow.indexOf('-') : -1;
  if (at < 0) return flow;
  const end = flow.indexOf('!');
  if (end < 0) return flow.slice(0, at);
  return end < at ? flow : flow.slice(0, at) + flow.slice(end);
}

/**
 * Whether a UDP client is unreachable at the address in its Via or Contact. It is then behind NAT, or has written the
 * cluster's name into its Contact, so that requests to that URI would come back.
 */
export function isNamedElsewhere(
  message: SipMessage,
  via: Via,
  arrival: Arrival,
  names: SipNames,
): boolean {
  const { address } = arrival;
  const ownPort = via.port ?? defaultPort;
  const uri = ownContact(message, via);
  if (uri !== undefined && isOwn(names, uri)) return true;
  const contact = uri && addressIn(uri, address);
  if (isOther(via.host, address) || (contact && isOther(contact.host, address)) === true) {
    return true;
  }
  // If the Contact has the Via's address but another port, it belongs to a different program on whose behalf this
  // client registers.
  return ownPort !== listeningPort(via, arrival) && (contact?.port ?? ownPort) === ownPort;
}

/** Returns undefined for a client behind a proxy, whose Contact belongs to another host than the source. */
function ownContact(message: SipMessage, via: Via): RouteUri | undefined {
  return isFirstHop(message, via) ? readRouteUri(message.header('contact') ?? '') : undefined;
}

/** Whether the request has a single Via, so that no proxy lies between the client and this peer. */
export function isFirstHop(message: SipMessage, via: Via): boolean {
  const line = message.line(HeaderId.via);
  return via.end >= message.valueEnd(line) && message.line(HeaderId.via, line + 1) < 0;
}

/**
 * Returns the IP address in a client's Contact, with the port only if the Contact uses UDP. Returns undefined for a host
 * name, which could resolve to any address.
 */
function addressIn(
  uri: RouteUri,
  address: string,
): { host: string; port: number | undefined } | undefined {
  const named = splitHostPort(uri.hostPort);
  if (named === undefined) return undefined;
  if (named.host !== address && !isAddress(named.host)) return undefined;
  const transport = uriParameter(uri.parameters, 'transport') ?? 'udp';
  const isUdp = uri.scheme === 'sip' && transport.toLowerCase() === 'udp';
  return { host: named.host, port: isUdp ? Number(named.port ?? defaultPort) : undefined };
}

/** Whether `host` is an IP address other than `address`. */
function isOther(host: string, address: string): boolean {
  const written = withoutBrackets(host);
  if (written === address) return false;
  const groups = parseAddress(written);
  return groups !== undefined && groups.join() !== parseAddress(address)?.join();
}

function isAddress(host: string): boolean {
  return parseAddress(withoutBrackets(host)) !== undefined;
}

export function withoutBrackets(host: string): string {
  return host.startsWith('[') ? host.slice(1, -1) : host;
}

/** Returns the client's Via. `classify` has already dropped every request without one. */
export function usableVia({ topVia }: SipMessage): Via {
  if (topVia === undefined) throw new Error('A request without a usable Via is not routed');
  return topVia;
}
