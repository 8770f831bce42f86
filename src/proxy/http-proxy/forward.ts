import type { Counters } from '../../base/counters.ts';
import { memoized } from '../../base/memoized.ts';
import {
  clientAddress,
  endToEndRequestHeaders,
  type HeaderChanges,
  type ForwardedHop,
  forwardedLines,
  HeaderBlock,
  plainName,
  realIpLine,
  type ReceivedRequest,
  type RequestHead,
  teLine,
} from '../../protocol/http/index.ts';
import { own } from '../../base/bounded-cache.ts';
import { NetworkSet } from '../../base/network.ts';
import type { AccessRule } from './access-rule.ts';
import { tracedHeaders, type TraceIdSource } from './traceparent.ts';

/** The login state of a client connection. NTLM and Negotiate authenticate a connection instead of a single request. */
export interface ConnectionLogin {
  /**
   * An unguessable ID of the client connection. It is sent with the requests, so that the serving peer can reserve an
   * authenticated upstream connection for this client. Undefined before the first NTLM or Negotiate request.
   */
  readonly client: string | undefined;
  /** The instance to which this client connection last sent NTLM or Negotiate credentials. */
  readonly instance: string | undefined;
  /** All instances to which it has sent such credentials, the latest one last. They may be in several pools. */
  readonly instances?: Iterable<string>;
  /** Records that a request with NTLM or Negotiate credentials is being sent to `instance`. */
  begin(instance: string): void;
}

/** The properties of a request on which the appended headers depend. */
type RequestTraits = Pick<ReceivedRequest, 'host' | 'version' | 'acceptsTrailers'>;

/** The cached forwarding headers of a client connection. Most requests on a connection are for the same host. */
export interface CachedForwardingHeaders {
  /** The headers that the peer appended last, with their inputs; undefined until the connection's first request. */
  last:
    | (RequestTraits & { readonly viaName: string | undefined; readonly headers: HeaderBlock })
    | undefined;
}

export interface ResponseRules {
  readonly changes: HeaderChanges | undefined;
  /** The URL prefixes to replace in a response's Location header, each with its replacement, longest prefix first. */
  readonly locations: readonly (readonly [from: string, to: string])[];
  /** Whether the application's redirects and cookies are rewritten for HTTPS when the client uses HTTPS. */
  readonly isForHttps: boolean;
}

/** The choices of a deciding stage for one request. They take precedence over the configuration and the rules. */
export interface Decided {
  readonly pool: string | undefined;
  /** The routing key. */
  readonly key: string | undefined;
  /** The headers that the stage has set or removed, each as its `plainName`. */
  readonly headerNames: ReadonlySet<string>;
}

/** A client connection, as its ingress peer sees it, with the rules of its listener for the current request. */
export interface HttpRemote {
  /** Set if the client is this peer's module, which names the session itself. */
  readonly internal?: { readonly routingKey: string; readonly pool: string };
  /** The `name` of the listener. */
  readonly listener?: string | undefined;
  /** The Forwarded and X-Forwarded-* headers set in the configuration. They override those that a proxy sent. */
  readonly stated?: HeaderBlock | undefined;
  readonly requestChanges?: HeaderChanges | undefined;
  readonly responseRules?: ResponseRules | undefined;
  readonly access?: AccessRule | undefined;
  /** The value of `$request_id`, if a header of the listener uses it. */
  readonly requestId?: string | undefined;
  readonly decided?: Decided;
  readonly address: string;
  readonly port: number;
  readonly isTls: boolean;
  /** Whether the remote address is a trusted proxy, whose forwarding headers are accepted. */
  readonly isTrusted: boolean;
  /** If set, the listener redirects clear-text requests to HTTPS on this port. */
  readonly redirectToHttpsPort?: number | undefined;
  /**
   * The header line that passes the client's certificate to the application. It is empty if the client presented none,
   * and omitted if the listener requests none.
   */
  readonly certificateField?: string;
  /** Whether this peer accepts a Client-Cert header if the connection comes from a trusted proxy. */
  readonly forwardsCertificates?: boolean;
  /** The connection's NTLM or Negotiate state. Omitted for HTTP/2, which has no connection-based authentication. */
  readonly login?: ConnectionLogin;
  /**
   * The cache for this connection's forwarding headers. Omitted if those headers depend on more than the connection, as
   * they do behind a trusted proxy.
   */
  readonly cachedHeaders?: CachedForwardingHeaders | undefined;
}

/** The inputs that are the same for every request that a peer forwards. */
export interface ForwardTools {
  readonly counters: Counters;
  readonly routing: { readonly trustedProxies: readonly string[] };
  /** The generator of new trace IDs. If it is undefined, `traceparent` is passed on unchanged. */
  readonly newTraceIds?: TraceIdSource | undefined;
}

/**
 * Builds the request line and headers that the application receives.
 *
 * @param viaName the pseudonym for the Via header; if it is empty, no Via is added
 */
export function forwardHead(
  request: ReceivedRequest,
  remote: HttpRemote,
  viaName: string,
  tools: ForwardTools,
): RequestHead {
  const { newTraceIds } = tools;
  const { method, target, framing, connectionOptions } = request;
  const isTunnel = framing.kind === 'tunnel';
  const kept = endToEndRequestHeaders(request.headers, connectionOptions, isTunnel, remote);
  const passed = adjusted(kept, request);
  const traced = newTraceIds === undefined ? passed : tracedHeaders(passed, newTraceIds);
  const { requestChanges } = remote;
  const headers =
    requestChanges === undefined
      ? traced.joinedWith(appended(request, remote, viaName, tools))
      : requestChanges
          .applyTo(traced.joinedWith(appended(request, remote, undefined, tools)))
          .followedBy(hopLines(request, viaName));
  return { method, target, headers: withDecided(headers, request, remote), framing };
}

/** Restores the headers of a deciding stage, which neither the configuration nor the client's Connection header may change. */
function withDecided(
  headers: HeaderBlock,
  request: ReceivedRequest,
  { decided }: HttpRemote,
): HeaderBlock {
  if (decided === undefined || decided.headerNames.size === 0) return headers;
  const isDecided = (lower: string): boolean => decided.headerNames.has(plainName(lower));
  return headers
    .filtered((lower) => !isDecided(lower))
    .joinedWith(request.headers.filtered(isDecided));
}

/** Returns the Via and TE headers, which a listener's rules cannot change. */
function hopLines({ version, acceptsTrailers }: ReceivedRequest, viaName: string): string {
  return (viaName === '' ? '' : `Via: ${version} ${viaName}\r\n`) + (acceptsTrailers ? teLine : '');
}

/**
 * Returns the forwarding headers, the client certificate header and the {@link hopLines}.
 * @param viaName undefined omits the Via and TE headers
 */
function appended(
  request: ReceivedRequest,
  remote: HttpRemote,
  viaName: string | undefined,
  { counters, routing }: ForwardTools,
): HeaderBlock {
  const { cachedHeaders: cache, certificateField = '' } = remote;
  const last = cache?.last;
  if (last !== undefined && last.viaName === viaName && isAlike(last, request)) return last.headers;
  const hop = hopOf(request, remote);
  const lines =
    forwardedLines(request.headers, hop, counters) +
    (remote.isTrusted ? realIpLine(request.headers, remote.address, proxiesOf(routing)) : '') +
    certificateField +
    (viaName === undefined ? '' : hopLines(request, viaName));
  if (cache === undefined) return HeaderBlock.checked(lines);
  // A flattened string is written to the socket faster than a concatenated one.
  const headers = HeaderBlock.indexed(own(lines));
  const { host, version, acceptsTrailers } = request;
  cache.last = { host: own(host), version, acceptsTrailers, viaName, headers };
  return headers;
}

export const proxiesOf = memoized(
  (routing: ForwardTools['routing']): NetworkSet => new NetworkSet(routing.trustedProxies),
);

function isAlike(one: RequestTraits, other: RequestTraits): boolean {
  return (
    one.host === other.host &&
    one.version === other.version &&
    one.acceptsTrailers === other.acceptsTrailers
  );
}

/**
 * Returns the details of the client's connection and request from which the Forwarded and X-Forwarded-* headers are
 * built.
 */
export function hopOf({ host }: ReceivedRequest, remote: HttpRemote): ForwardedHop {
  const { address, isTls, isTrusted, stated } = remote;
  return { remoteAddress: address, isTls, host, isTrusted, stated };
}

/** Returns the client's IP address from the connection and from trusted proxies, whatever headers the listener sets. */
export function trustedClientAddress(
  { headers, host }: Pick<ReceivedRequest, 'headers' | 'host'>,
  { address, isTls, isTrusted }: HttpRemote,
  proxies: NetworkSet,
): string {
  const client = clientAddress(
    headers,
    { remoteAddress: address, isTls, isTrusted, host },
    proxies,
  );
  return client.replace(/^::ffff:(?=\d+\.)|%.*/gi, '');
}

/** Whether a request's Via shows that it has already passed a proxy with this pseudonym (RFC 9110 section 7.6.3). */
export function hasPassed(headers: HeaderBlock, viaName: string): boolean {
  return headers
    .all('via')
    .some((value) =>
      value.split(',').some((element) => element.trim().split(/[ \t]+/)[1] === viaName),
    );
}

/** Removes an Expect header that has no effect, and decrements the Max-Forwards of an OPTIONS request. */
function adjusted(headers: HeaderBlock, request: ReceivedRequest): HeaderBlock {
  const result =
    request.expectation === 'vain' ? headers.filtered((lower) => lower !== 'expect') : headers;
  return request.method === 'OPTIONS' ? withOneHopLess(result) : result;
}

/** Whether a request is an OPTIONS with `Max-Forwards: 0`, to which this hop must respond (RFC 9110 section 7.6.2). */
export function endsHere(request: ReceivedRequest): boolean {
  if (request.method !== 'OPTIONS') return false;
  const hops = request.headers.get('max-forwards');
  return hops !== undefined && /^0+$/.test(hops);
}

function withOneHopLess(headers: HeaderBlock): HeaderBlock {
  const hops = headers.get('max-forwards');
  if (hops === undefined || !/^[0-9]{1,9}$/.test(hops)) return headers;
  const others = headers.filtered((lower) => lower !== 'max-forwards');
  return others.followedBy(`Max-Forwards: ${Number(hops) - 1}\r\n`);
}
