import { z } from 'zod';
import { formatHostPort } from '../../../base/network.ts';
import { httpSessionCookies } from '../../../proxy/http-proxy/limits.ts';
import { httpDefaults, httpLimits, httpTimeouts } from '../../../protocol/http/limits.ts';
import { isReachedBy, parseHostPort, type ListenAddress } from '../address.ts';
import { configLimits } from '../limits.ts';
import { defaultPorts } from '../ports.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import {
  absolutePath,
  cookieName,
  dayMs,
  host,
  hostPort,
  ipAddress,
  jvmRoute,
  literal,
  milliseconds,
  nameText,
  network,
  parameterName,
  port,
  proxySources,
  type Parsed,
  type Resolved,
} from '../values.ts';
import { access } from './http-access.ts';
import { contextRootErrors, contextRoots, hashBalanceFactor } from './http-applications.ts';
import { headerChanges, headerErrors, headerTexts } from './http-headers.ts';
import { sessionIdErrors, sessionIds } from './http-session-ids.ts';
import { resolveListeners, serverTls, serverTlsErrors } from './tls.ts';

const listener = z
  .strictObject({
    name: z
      .exactOptional(nameText)
      .describe('Name that rules read as `listener.name`. Several listeners may share a name.')
      .meta({ reloadable: true }),
    address: ipAddress.default('127.0.0.1').describe('IP address to listen on.'),
    port: port
      .exactOptional()
      .describe(
        `Port to listen on. 0 selects a free port. Defaults to ${defaultPorts.http}, or ${defaultPorts.https} with \`tls\`.`,
      ),
    tls: z.exactOptional(serverTls).describe('Certificates. With them, the listener serves HTTPS.'),
    http2: z
      .boolean()
      .exactOptional()
      .describe(
        'Accepts HTTP/2 as well as HTTP/1.1: by ALPN with `tls`, and by prior knowledge (h2c) without. Defaults to `true` with `tls`, otherwise `false`.',
      ),
    proxyProtocol: proxySources,
    redirectToHttpsPort: z
      .exactOptional(port.min(1))
      .describe('Redirects every request to the same URL with `https` and this port.')
      .meta({ reloadable: true }),
    requestHeaders: z
      .exactOptional(headerChanges)
      .describe('Changes to the request headers that the backend receives.')
      .meta({ reloadable: true }),
    responseHeaders: z
      .exactOptional(headerChanges)
      .describe("Changes to the response headers, including those of the peer's own responses.")
      .meta({ reloadable: true }),
    locations: headerTexts
      .describe('Rewrites `Location` in responses: maps a URL or path prefix to its replacement.')
      .meta({ reloadable: true }),
    httpsResponses: z
      .exactOptional(z.boolean())
      .describe(
        'For HTTPS clients, changes `http` to `https` in a `Location` for the requested host, and adds `Secure` to cookies. Defaults to `false`.',
      )
      .meta({ reloadable: true }),
    access: z
      .exactOptional(access)
      .describe('Access control for all requests of the listener.')
      .meta({ reloadable: true }),
  })
  .transform((configured) => ({
    ...configured,
    port:
      configured.port ?? (configured.tls === undefined ? defaultPorts.http : defaultPorts.https),
    http2: configured.http2 ?? configured.tls !== undefined,
  }));

const cookies = z.strictObject({
  bekey: cookieName
    .default('BEKEY')
    .describe('Name of the cookie that carries the digest of the routing key.'),
  beroute: cookieName.default('BEROUTE').describe('Name of the cookie that carries the instance.'),
  path: absolutePath.default('/').describe('Path attribute.'),
  domain: z
    .exactOptional(host)
    .describe("Domain attribute. Defaults to that of the application's session cookie."),
  secure: z
    .boolean()
    .default(false)
    .describe(
      "Always sets the Secure attribute, which requires HTTPS towards clients. With `false`, the attribute follows the application's session cookie.",
    ),
  sameSite: z
    .enum(['Lax', 'Strict', 'None'])
    .exactOptional()
    .describe(
      "SameSite attribute. Defaults to that of the application's session cookie, but to `Lax` instead of `Strict`.",
    ),
  maxAgeSeconds: z
    .exactOptional(z.int().min(1).max(34_560_000))
    .describe("Max-Age attribute. Defaults to the lifetime of the application's session cookie."),
  issue: z
    .enum(['auto', 'session', 'always'])
    .default('auto')
    .describe(
      '`session` sets the cookies when a response starts a session; `auto` also sets a hint cookie for a client that has other cookies, unless a shared cache may store the response; `always` sets them on every response.',
    ),
  sessionCookies: z
    .array(literal(cookieName))
    .max(16)
    .exactOptional()
    .describe(
      "Names of the application's cookies that start a session when a response sets them. By default, any cookie does that is not named like a preference, such as `lang`.",
    ),
});

const connections = z.strictObject({
  max: z
    .int()
    .min(1)
    .max(1_000_000)
    .default(httpLimits.connectionsMax)
    .describe(
      'Maximum number of concurrent client connections per listener. A value above the default also raises the limits on tunnels to one server and on requests relayed over one link.',
    ),
  perSourceMax: z
    .int()
    .min(1)
    .max(configLimits.connectionsPerSourceMax)
    .default(httpDefaults.connectionsPerSource)
    .describe(
      'Maximum number of concurrent connections from one IPv4 address or IPv6 /64. `trustedProxies` are exempt.',
    ),
  streamsMax: z
    .int()
    .min(1)
    .max(10_000)
    .default(httpDefaults.streamsPerConnection)
    .describe('Maximum number of concurrent streams per HTTP/2 connection.'),
});

const timeouts = z.strictObject({
  headMs: milliseconds(250, dayMs)
    .default(httpTimeouts.headMs)
    .describe(
      'Time allowed from the first byte of a request to the end of its headers. Slower requests get 408.',
    ),
  bodyMs: milliseconds(250, dayMs)
    .default(httpTimeouts.bodyMs)
    .describe('Time allowed between two chunks of a request body. Slower requests get 408.'),
  idleMs: milliseconds(250, dayMs)
    .default(httpTimeouts.idleMs)
    .describe('Idle timeout of a keep-alive client connection.'),
  responseMs: milliseconds(250, dayMs)
    .default(httpTimeouts.responseMs)
    .describe(
      'Time allowed from the end of the request to the response headers. After it, the client gets 504.',
    ),
  writeMs: milliseconds(250, dayMs)
    .default(httpTimeouts.writeMs)
    .describe('Time that a client may go without reading any of its response.'),
  tunnelIdleMs: milliseconds(0, 7 * dayMs)
    .default(httpTimeouts.tunnelIdleMs)
    .describe(
      'Idle timeout of a tunnel, such as a WebSocket, with no traffic in either direction. 0 means no limit.',
    ),
  requestMs: milliseconds(0, 7 * dayMs)
    .default(httpTimeouts.requestMs)
    .describe('Total time allowed for a request and its response. 0 means no limit.'),
});

const retries = z.strictObject({
  attemptsMax: z
    .int()
    .min(1)
    .max(8)
    .default(httpDefaults.attemptsMax)
    .describe('Maximum number of instances that are tried for one request, including the first.'),
  statuses: z
    .array(z.int().min(400).max(599))
    .max(16)
    .default([])
    .describe(
      'Response statuses, such as 503, after which an idempotent request without affinity is retried on another instance, within the retry budget.',
    ),
  budgetPercent: z
    .int()
    .min(0)
    .max(100)
    .default(httpDefaults.retryBudgetPercent)
    .describe(
      `Retry budget, as a percentage of all requests. ${httpLimits.freeRetriesPerSecond} retries per second are always allowed.`,
    ),
});

const overload = z.strictObject({
  enabled: z
    .boolean()
    .default(true)
    .describe(
      'Limits the concurrency at a server whose queue grows until its clients leave, and steers new sessions away from a slow instance. Set the same value on all peers.',
    ),
});

export const http = z.strictObject({
  listeners: z
    .array(listener)
    .max(configLimits.listenersMax)
    .prefault([])
    .describe('Sockets that receive HTTP.'),
  contextRoots,
  hashBalanceFactor: hashBalanceFactor(
    'Hashing with bounded load, for routing keys that only keep a cache warm: no instance gets more than this multiple of the average open requests, such as 1.25. Such keys take no lease, so rooms would split. By default it is off.',
  ).meta({ reloadable: true }),
  cookies: cookies.prefault({}).describe('The sticky session cookies that carry the stamp.'),
  affinityKeys: z
    .array(parameterName)
    .max(16)
    .default([])
    .describe(
      'URL parameters whose value is the routing key. The first one present is used, and takes precedence over the rules. For a module, a request with two different keys gets 400. Session IDs such as `sid` and `jsessionid` lead to the instance that issued them.',
    ),
  sessionIds,
  jvmRoute: z
    .exactOptional(jvmRoute)
    .describe(
      "Suffix that the local application appends to its session IDs after the last dot, as Tomcat's `jvmRoute`. It is not signed, so a client can choose among the instances that have one.",
    ),
  unavailableHost: z
    .exactOptional(
      z.strictObject({
        host: hostPort.describe('`host:port` of the fallback HTTP server.'),
        mode: z
          .enum(['redirect', 'proxy'])
          .default('redirect')
          .describe(
            '`redirect` redirects clients to the server; `proxy` forwards their requests to it.',
          ),
      }),
    )
    .describe(
      'Fallback (sorry) server for when no instance is available. Without it, clients get 503.',
    ),
  trustedProxies: z
    .array(network)
    .max(256)
    .default([])
    .describe(
      'Addresses and networks of proxies whose `X-Forwarded-*` and `Forwarded` headers are trusted.',
    ),
  via: z
    .exactOptional(nameText)
    .describe(
      'Name of the cluster in a `Via` header towards the backend. By default none is added, because nginx and IIS do not compress responses to requests with `Via`.',
    ),
  traceparent: z
    .boolean()
    .default(true)
    .describe('Adds a `traceparent` header (W3C Trace Context) to requests that have none.'),
  connections: connections
    .prefault({})
    .describe('Limits on client connections.')
    .meta({ reloadable: true }),
  timeouts: timeouts
    .prefault({})
    .describe('Timeouts on the client side.')
    .meta({ reloadable: true }),
  retries: retries.prefault({}).describe('Retries on other instances.').meta({ reloadable: true }),
  overload: overload.prefault({}).describe('Protection of overloaded HTTP servers.'),
});

export type HttpListenerConfig = Parsed<typeof listener> & ListenAddress;
export type HttpConfig = Resolved<
  Parsed<typeof http>,
  { listeners: readonly HttpListenerConfig[] }
>;
export type CookieConfig = HttpConfig['cookies'];

/** Checks the relations between the keys of `http`. */
export function httpErrors(http: HttpConfig): ConfigError[] {
  return [
    ...http.listeners.flatMap((listener, at) => listenerErrors(listener, at)),
    ...contextRootErrors(http.contextRoots),
    ...repeatErrors(http),
    ...sessionIdErrors(http.sessionIds),
    ...cookieErrors(http.cookies),
    ...unavailableHostErrors(http),
  ];
}

function listenerErrors(listener: HttpListenerConfig, at: number): ConfigError[] {
  const path: KeyPath = ['http', 'listeners', at];
  const { tls, port, redirectToHttpsPort } = listener;
  const errors = headerErrors(listener, path);
  if (tls !== undefined) errors.push(...serverTlsErrors(tls, [...path, 'tls']));
  if (redirectToHttpsPort === undefined) return errors;
  if (tls !== undefined)
    errors.push({
      path: [...path, 'redirectToHttpsPort'],
      at: 'key',
      message:
        'this listener already serves HTTPS, so redirectToHttpsPort would cause a redirect loop',
      remedy: 'remove redirectToHttpsPort, or move it to a listener without tls',
    });
  else if (redirectToHttpsPort === port)
    errors.push(
      valueError(
        [...path, 'redirectToHttpsPort'],
        `port ${port} is this listener itself, which does not serve HTTPS`,
        'write the HTTPS port that clients connect to',
      ),
    );
  return errors;
}

function repeatErrors(http: HttpConfig): ConfigError[] {
  return repeats(http.affinityKeys).map((at) =>
    valueError(
      ['http', 'affinityKeys', at],
      `the URL parameter ${http.affinityKeys[at]!} is listed twice`,
      'remove the duplicate',
    ),
  );
}

function cookieErrors(cookies: CookieConfig): ConfigError[] {
  const errors: ConfigError[] = [];
  const { bekey, beroute, sessionCookies = httpSessionCookies } = cookies;
  if (cookies.sameSite === 'None' && !cookies.secure)
    errors.push(
      valueError(
        ['http', 'cookies', 'sameSite'],
        'browsers reject cookies with SameSite=None that are not Secure',
        'set http.cookies.secure: true or choose Lax',
      ),
    );
  if (bekey === beroute || sessionCookies.includes(beroute))
    errors.push(sameName(cookies, 'beroute'));
  if (sessionCookies.includes(bekey)) errors.push(sameName(cookies, 'bekey'));
  return [...errors, ...prefixErrors(cookies, 'bekey'), ...prefixErrors(cookies, 'beroute')];
}

function sameName(cookies: CookieConfig, key: 'bekey' | 'beroute'): ConfigError {
  return valueError(
    ['http', 'cookies', key],
    `two cookies would have the name ${cookies[key]}`,
    'give bekey, beroute and the session cookies different names',
  );
}

/**
 * Checks the attributes that browsers require for the prefixes `__Host-` and `__Secure-`, in any case (RFC 6265bis
 * section 4.1.3).
 */
function prefixErrors(cookies: CookieConfig, key: 'bekey' | 'beroute'): ConfigError[] {
  const name = cookies[key].toLowerCase();
  const isHost = name.startsWith('__host-');
  if (!isHost && !name.startsWith('__secure-')) return [];
  const isBound = cookies.path === '/' && cookies.domain === undefined;
  if (cookies.secure && (isBound || !isHost)) return [];
  const needs = isHost ? 'secure: true, path: / and no domain' : 'secure: true';
  return [
    valueError(
      ['http', 'cookies', key],
      `browsers reject a cookie named ${cookies[key]} without ${needs}`,
      `set http.cookies to ${needs}, or choose another name`,
    ),
  ];
}

function unavailableHostErrors(http: HttpConfig): ConfigError[] {
  const server = http.unavailableHost && parseHostPort(http.unavailableHost.host);
  if (server === undefined || !http.listeners.some((listen) => isReachedBy(listen, server)))
    return [];
  return [
    valueError(
      ['http', 'unavailableHost', 'host'],
      `the fallback server ${formatHostPort(server.host, server.port)} is this peer itself`,
      'write the address of another server',
    ),
  ];
}

export function resolveHttp(http: HttpConfig, resolver: Resolver): HttpConfig {
  return { ...http, listeners: resolveListeners('http', http.listeners, resolver) };
}
