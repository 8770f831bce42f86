import type { MediaKeys } from '../../base/media-profile.ts';
import { uriParameter, type RouteUri } from '../../protocol/sip/index.ts';
import type { FlowId, SipTransport } from './flows/flow-id.ts';

export type { SipTransport };

/**
 * The senders that a listener serves. An `external` listener serves only clients, an `internal` one only the cluster's
 * applications, and a `default` one serves clients and applications.
 */
export type ListenerType = 'default' | 'internal' | 'external';

/**
 * The addresses under which a listener appears in SIP messages. All messages received at a listener share one such
 * object.
 */
export interface ListenerNames extends MediaKeys {
  readonly type: ListenerType;
  /** The transport that clients use. It is TLS even if TLS is terminated in front of the listener. */
  readonly transport: SipTransport;
  /**
   * The `host:port` that clients see in Record-Route and Path: the sprayer's address, or `own` if there is no sprayer.
   */
  readonly advertised: string;
  /** The `host:port` of the socket itself, for the Via of outgoing requests. */
  readonly own: string;
  /** The listener's `name` in the configuration, by which a trunk or a rule selects it. */
  readonly name?: string;
  /** Whether the listener rejects requests that come from neither a trunk nor a server. */
  readonly trunksOnly?: boolean;
  /** Whether the socket uses IPv6. */
  readonly isV6: boolean;
  /** The prefix of the listener's flow IDs; omitted for the sockets that face applications. */
  readonly flow?: string;
}

/** The transport details of a received SIP message. */
export interface Arrival {
  readonly transport: SipTransport;
  /** The source address, without brackets. */
  readonly address: string;
  readonly port: number;
  /** The flow on which the message arrived, and on which its responses leave. */
  readonly flow: FlowId;
  readonly listener: ListenerNames;
  /** The description of the client's TLS certificate for the application; omitted if the client presented none. */
  readonly clientCertificate?: string;
  /**
   * The number of times that an instance failed to accept the request and it was returned for rerouting; omitted if
   * that never happened.
   */
  readonly returnCount?: number;
  /** The trunk that has logged in. A request that returns for rerouting no longer has its credentials. */
  readonly trunk?: string;
}

/** The names under which clients know this cluster. */
export interface SipNames {
  /** The name of this peer. */
  readonly self: string;
  /** The `host:port` in Record-Route and Path: the sprayer's address, or the peer's own if there is no sprayer. */
  readonly publicAddress: string;
  /** Whether {@link publicAddress} is the sprayer's, so that every peer recognises it as its own. */
  readonly isPublicShared: boolean;
  /** Every `host:port` that means this cluster, in lower case: the public address, the aliases and the listeners. */
  readonly own: Set<string>;
  /** The internal addresses of all live peers. A server may send a request to one peer although its Route names another. */
  readonly ofPeers?: () => ReadonlySet<string>;
  /** The part of {@link own} that trunks advertise, to which a reload may add. */
  readonly ofTrunks: Set<string>;
  /** The listeners that serve clients, in the order of the configuration. */
  readonly listeners: readonly ListenerNames[];
}

/**
 * @param publicAddress the sprayer's `host:port`; if undefined, clients see the first listener
 * @param aliases further names of this cluster, as `host:port` or as `host` with the default port 5060
 * @param listeners the names of this peer's listeners
 */
export function sipNames(
  self: string,
  publicAddress: string | undefined,
  aliases: readonly string[],
  listeners: readonly ListenerNames[],
): SipNames {
  const own = new Set<string>();
  const outside = listeners.filter(({ type }) => type !== 'internal');
  for (const name of [
    ...listeners.flatMap((listener) => [listener.own, listener.advertised]),
    ...aliases,
    ...(publicAddress === undefined ? [] : [publicAddress]),
  ]) {
    const lower = bracketed(name.toLowerCase());
    own.add(lower);
    if (!hasPort(lower)) own.add(`${lower}:5060`);
  }
  return {
    self,
    publicAddress: publicAddress ?? outside[0]?.advertised ?? '',
    isPublicShared: publicAddress !== undefined,
    own,
    ofTrunks: new Set(),
    listeners: outside,
  };
}

/** Puts a bare IPv6 address in brackets, as URIs require. */
function bracketed(host: string): string {
  const isBareV6 = !host.startsWith('[') && host.indexOf(':') !== host.lastIndexOf(':');
  return isBareV6 ? `[${host}]` : host;
}

/**
 * Whether a URI names this cluster. A URI without a port matches the default port of its transport (RFC 3261 section
 * 19.1.2). It also matches port 5060, because the names of a cluster behind a TLS terminator have that port.
 */
export function isOwn(
  { own, ofPeers }: SipNames,
  { hostPort, scheme, parameters }: Pick<RouteUri, 'hostPort' | 'scheme' | 'parameters'>,
): boolean {
  if (own.has(hostPort)) return true;
  const lower = hostPort.toLowerCase();
  if (own.has(lower) || ofPeers?.().has(lower) === true) return true;
  if (hasPort(lower)) return false;
  if (own.has(`${lower}:5060`)) return true;
  const transport = uriParameter(parameters, 'transport')?.toLowerCase();
  // `transport=ws` stands for both WS and WSS (RFC 7118 section 5.1).
  if (transport === 'ws') return own.has(`${lower}:443`) || own.has(`${lower}:80`);
  return (scheme === 'sips' || transport === 'tls') && own.has(`${lower}:5061`);
}

function hasPort(address: string): boolean {
  return /:\d+$/.test(address);
}
