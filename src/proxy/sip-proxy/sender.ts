import { splitHostPort, type RouteUri, type SipMessage } from '../../protocol/sip/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { isOwn, type Arrival, type SipNames } from './arrival.ts';

/**
 * Returns the instance whose application sent a request, or undefined for a request from outside. A request on an
 * internal listener always counts as an application's. On a default listener the application is identified by the
 * source address and port over UDP, and by the source address and the Via's sent-by over a connection.
 */
export function applicationOf(
  message: SipMessage,
  arrival: Arrival,
  view: ClusterView,
): string | undefined {
  const { listener, transport, address, port } = arrival;
  if (listener.type === 'external') return undefined;
  if (listener.type === 'internal' || view.applications.size > 0) {
    const host = address.includes(':') ? `[${address}]` : address;
    const known =
      transport === 'UDP'
        ? byHostAndPort(view.applications).get(host)?.get(port)
        : view.applications.get(sentByAt(host, message));
    if (known !== undefined) return known;
  }
  return listener.type === 'internal' ? view.instance : undefined;
}

type ByHostAndPort = Map<string, Map<number, string>>;

const indexes = new WeakMap<ClusterView['applications'], ByHostAndPort>();

/** Indexes the applications, so that no `host:port` has to be joined and hashed for each datagram. */
function byHostAndPort(applications: ClusterView['applications']): ByHostAndPort {
  const known = indexes.get(applications);
  if (known !== undefined) return known;
  const index: ByHostAndPort = new Map();
  for (const [address, instance] of applications) {
    const colon = address.lastIndexOf(':');
    const host = address.slice(0, colon);
    index.getOrInsert(host, new Map()).set(Number(address.slice(colon + 1)), instance);
  }
  indexes.set(applications, index);
  return index;
}

/**
 * Returns the sent-by of the top Via if its host is the given source address. A host name there would prove nothing.
 */
function sentByAt(host: string, message: SipMessage): string {
  const via = message.topVia;
  return via?.host === host ? `${host}:${via.port ?? 5060}` : '';
}

/** Whether a next hop is the cluster itself or one of its current or former SIP servers. */
export function staysInside(
  hop: RouteUri,
  names: SipNames,
  { applications, departed, instances }: ClusterView,
): boolean {
  const address = withPort(hop.hostPort);
  const instance = instances.get(applications.get(address) ?? '');
  // Inside the cluster, a new call for a remote server's further port would reach its main port.
  if (instance?.isServer === true && instance.applications.indexOf(address) > 0) return false;
  return applications.has(address) || departed.has(address) || isOwn(names, hop);
}

/** Returns `host:port` in the form that instances announce. */
function withPort(hostPort: string): string {
  const parsed = splitHostPort(hostPort);
  if (parsed === undefined) return hostPort;
  return `${parsed.host.toLowerCase()}:${parsed.port ?? 5060}`;
}
