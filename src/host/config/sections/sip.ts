import { isIP, isIPv6 } from 'node:net';
import { z } from 'zod';
import { lostCallModes } from '../../../base/lost-calls.ts';
import { algorithms } from '../../../base/algorithm.ts';
import { fallbackKeys } from '../../../base/fallback-key.ts';
import { formatHostPort } from '../../../base/network.ts';
import { isCountry } from '../../../base/number-formats.ts';
import { banDefaults } from '../../features/bans/limits.ts';
import { sipLimits } from '../../../protocol/sip/limits.ts';
import {
  canonicalHost,
  isReachedBy,
  isWildcard,
  overlaps,
  parseAdvertised,
  parseHostPort,
  type ListenAddress,
} from '../address.ts';
import { configLimits, trunkConfigLimits } from '../limits.ts';
import { defaultPorts } from '../ports.ts';
import { valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { isReservedHeader } from '../reserved-sip-headers.ts';
import type { Resolver } from '../resolve.ts';
import {
  advertisedAddress,
  dayMs,
  filePath,
  hostOrHostPort,
  hostPort,
  ipAddress,
  literal,
  milliseconds,
  nameText,
  network,
  pattern,
  port,
  nameServers,
  proxySources,
  type Parsed,
  type Resolved,
} from '../values.ts';
import { sipFailover } from './failover.ts';
import { floating, floatingErrors } from './floating.ts';
import { mediaOptions, mediaSetting } from './media.ts';
import { resolveListeners, serverTls, serverTlsErrors } from './tls.ts';

/** The default port of each transport (RFC 3261 section 19.1.2, RFC 7118 section 7). */
export const transportPorts = {
  udp: defaultPorts.sip,
  tcp: defaultPorts.sip,
  tls: 5_061,
  ws: 80,
  wss: 443,
};

const userAgentStart = pattern(
  /^[\x21-\x7e](?:[\x20-\x7e]{0,62}[\x21-\x7e])?$/u,
  'is not a valid User-Agent prefix; use 1 to 64 printable ASCII characters without leading or trailing spaces',
);

/** The name of a header that the peer may overwrite. */
export const customHeaderName = pattern(
  /^[A-Za-z][\w-]{0,63}$/u,
  'is not a valid header name; use up to 64 letters, digits and hyphens, for example X-Real-IP',
).refine((name) => !isReservedHeader(name), {
  error: 'is a header that SIP or Sailring needs; choose a name of your own, for example X-Real-IP',
});

const listener = z
  .strictObject({
    name: z
      .exactOptional(nameText)
      .describe(
        'Name by which a trunk selects this listener, and that rules read as `listener.name`. Several listeners may share a name.',
      ),
    transport: z.enum(['udp', 'tcp', 'tls', 'ws', 'wss']).describe('Transport protocol.'),
    address: ipAddress.default('127.0.0.1').describe('IP address to listen on.'),
    port: port
      .exactOptional()
      .describe(
        `Port to listen on. 0 selects a free port. Defaults to ${transportPorts.udp} for \`udp\` and \`tcp\`, ${transportPorts.tls} for \`tls\`, ${transportPorts.ws} for \`ws\` and ${transportPorts.wss} for \`wss\`.`,
      ),
    type: z
      .enum(['default', 'internal', 'external'])
      .default('default')
      .describe(
        '`internal` accepts only your SIP servers and responds with 403 to other sources. `external` treats all traffic as coming from outside. `default` distinguishes the two by source address.',
      ),
    trunksOnly: z
      .boolean()
      .exactOptional()
      .describe(
        "Responds with 403 to requests that come neither from a trunk's `sources` nor from your SIP servers. OPTIONS pings and requests of established dialogs still pass. Off by default.",
      ),
    advertise: z
      .exactOptional(advertisedAddress)
      .describe(
        '`host:port` that Record-Route and Path show for this listener. UDP and TCP default to `sip.publicAddress` with its port, so set this for a second public port. Other transports default to its host with their own port. Without that key, the default is the listen address. Write `tls:host:port` or `wss:host:port` when TLS is terminated in front of the peer.',
      ),
    media: mediaSetting(
      "this listener's clients",
      '`webrtc` for `ws` and `wss`, and otherwise to `rtp`',
    ),
    mediaOptions,
    proxyProtocol: proxySources,
    tls: z
      .exactOptional(serverTls)
      .describe(
        'Certificates. Required for `tls` and `wss`, and not allowed for other transports.',
      ),
  })
  .transform(({ advertise, ...given }) => ({
    ...given,
    port: given.port ?? transportPorts[given.transport],
    ...advertisedAs(advertise, given.transport),
  }));

const internal = z.strictObject({
  address: ipAddress.default('127.0.0.1').describe('IP address to listen on.'),
  port: port
    .default(defaultPorts.sipInternal)
    .describe('Port to listen on. 0 selects a free port.'),
  advertise: z
    .exactOptional(hostPort)
    .describe('`host:port` to which your SIP servers send. Defaults to the listen address.'),
});

const connections = z.strictObject({
  idleMs: milliseconds(1_000, 86_400_000)
    .default(660_000) // The default idle timeout exceeds the 10 minutes after which many clients refresh a flow.
    .describe(
      'Time after which a connection without traffic is closed. One that has carried a call or a registration stays open for at least 12 h.',
    ),
  lifetimeMs: milliseconds(0, 604_800_000)
    .default(0)
    .describe('Age after which a connection is closed as soon as it is quiet. 0 means never.'),
  perSourceMax: z
    .int()
    .min(1)
    .max(configLimits.connectionsPerSourceMax)
    .default(1_000) // The default connection limit per source is high, because many clients may share one NAT address.
    .describe('Maximum number of concurrent connections from one source address.'),
  serverCa: z
    .exactOptional(filePath)
    .describe(
      'PEM file of the CAs for verifying servers on outgoing TLS connections. Defaults to the CAs of Node.js.',
    ),
  wildcardCertificates: z
    .exactOptional(z.boolean())
    .describe(
      'Accepts a certificate for `*.example.com` from `sip.example.com` on outgoing TLS connections. Defaults to `false`, as RFC 5922 requires.',
    ),
});

const dns = z.strictObject({
  servers: nameServers,
  timeoutMs: milliseconds(10, 30_000).default(2_000).describe('Timeout of one DNS query.'),
});

const ban = z.strictObject({
  failures: z
    .int()
    .min(1)
    .max(100)
    .default(banDefaults.failures)
    .describe(
      'Number of wrong passwords after which an account is banned at their source. A source that tries four or more accounts, and has had no successful call or login, is banned as a whole.',
    )
    .meta({ reloadable: true }),
  withinMs: milliseconds(5_000, dayMs)
    .default(banDefaults.withinMs)
    .describe('Time for which a wrong password counts.')
    .meta({ reloadable: true }),
  forMs: milliseconds(1_000, 365 * dayMs)
    .default(banDefaults.forMs)
    .describe('Duration of an automatic ban.')
    .meta({ reloadable: true }),
});

const protection = z
  .strictObject({
    requestsPerSecond: z
      .int()
      .min(0)
      .max(1_000_000)
      .default(0)
      .describe(
        'Rate limit for requests from one IPv4 address or IPv6 /64. Excess requests are dropped. 0 means no limit.',
      )
      .meta({ reloadable: true }),
    burst: z
      .int()
      .min(1)
      .max(1_000_000)
      .exactOptional()
      .describe(
        'Number of requests that one source may send at once. Defaults to twice `requestsPerSecond`.',
      )
      .meta({ reloadable: true }),
    allow: z
      .array(network)
      .max(configLimits.allowedSourcesMax)
      .default([])
      .describe('Addresses and networks that are exempt from the limits and from bans.'),
    ban: z
      .union([z.literal(false), ban])
      .exactOptional()
      .describe(
        'Bans sources that guess passwords, on all peers. By default, only public addresses are banned, and they may still try a password every 30 s. With a group, even `{}`, bans allow no attempts and apply to private addresses too. With `false`, guessers are only logged. Use the same values on all peers.',
      )
      .meta({ reloadable: true }),
    droppedUserAgents: z
      .array(literal(userAgentStart))
      .max(64)
      .default([])
      .describe(
        'Requests whose User-Agent starts with one of these prefixes are dropped without a response. Case is ignored.',
      )
      .meta({ reloadable: true }),
  })
  .transform((configured) => ({
    ...configured,
    burst: configured.burst ?? Math.max(1, configured.requestsPerSecond * 2),
  }));

const overload = z.strictObject({
  windows: z
    .boolean()
    .default(true)
    .describe(
      'Limits the new sessions at a server that responds late. They wait at the peer, and get 503 if the overload lasts. `false` forwards everything.',
    )
    .meta({ reloadable: true }),
  eventLoopDelayMs: milliseconds(0, 10_000)
    .default(500) // The default overload threshold is T1, the SIP retransmission delay (RFC 3261 section 17.1.1.1).
    .describe(
      'Longest wait of a message for this peer. New sessions get 503 while the peer is too busy to keep waits below 60 % of it. 0 disables this protection.',
    ),
  retryAfterSeconds: z
    .int()
    .min(1)
    .max(3_600)
    .default(5)
    .describe(
      'Smallest Retry-After in such a 503 to a REGISTER. Values are spread up to three times this. Calls get none.',
    ),
});

export const sip = z.strictObject({
  publicAddress: z
    .exactOptional(hostPort)
    .describe(
      '`host:port` at which clients reach the cluster, usually the load balancer in front. It is written into Record-Route and Path.',
    ),
  useIpLoadBalancerAddressInViaHeaders: z
    .boolean()
    .default(false)
    .describe(
      "Always writes `publicAddress` into the Via of outgoing requests. Otherwise a peer writes its own address where its port differs from the public port, except on a client's connection.",
    ),
  pathUnasked: z
    .boolean()
    .default(true)
    .describe(
      'Adds Path, and `path` in Supported, to every REGISTER. With `false`, Path is added only if the client lists it in Supported.',
    ),
  lostCalls: z
    .enum(lostCallModes)
    .default('ignore')
    .describe(
      'What happens to the answered calls of a server that has died: nothing, a BYE to the other party, or a new INVITE to another server. The last two also end its ringing calls. It must be the same on all peers.',
    )
    .meta({ reloadable: true }),
  country: z
    .string()
    .refine(isCountry, { error: 'is not a country; write its code in capitals, such as GB or US' })
    .exactOptional()
    .describe(
      'Two-letter ISO 3166 code of the country whose national and emergency numbers your servers dial.',
    )
    .meta({ reloadable: true }),
  emergencyNumbers: z
    .array(pattern(/^\+?\d{2,15}$/u, "is not a number; write digits in quotes, such as '933'"))
    .max(trunkConfigLimits.emergencyNumbersMax)
    .exactOptional()
    .describe(
      "Emergency numbers besides 112, 911 and those of the countries in `country` and the trunks' `numbers`. No limit of a trunk applies to calls to a listed number.",
    )
    .meta({ reloadable: true }),
  registrationAffinity: z
    .boolean()
    .default(true)
    .describe(
      'Sends the requests of a routing key to the server that last accepted a REGISTER with that key, until the registration expires. Set `false` on all peers if your registrars share their registrations, so that a drain does not wait for phones to register again.',
    )
    .meta({ reloadable: true }),
  sourceHeader: z
    .exactOptional(customHeaderName)
    .describe(
      'Header, such as `X-Real-IP`, in which your servers receive the source address of each request from outside. The peer removes all other copies of it. Set it on all peers.',
    ),
  resubscribeEvents: z
    .array(pattern(/^[\w.+-]+$/u, 'is not an event package; write for example dialog'))
    .default(['dialog', 'presence'])
    .describe(
      'Event packages whose subscriptions follow their routing key. If it has moved to another instance, a refresh gets 481, so that the phone subscribes anew. `[]` turns this off. Use the same value on all peers.',
    )
    .meta({ reloadable: true }),
  aliases: z
    .array(hostOrHostPort)
    .max(256)
    .default([])
    .describe(
      'Additional `host` or `host:port` values that identify this cluster in Route and Request-URI.',
    ),
  bodyBytesMax: z
    .int()
    .min(1_024)
    .max(sipLimits.bodyBytesMax)
    .default(65_536) // The default body size limit is about the most that a UDP datagram can carry.
    .describe('Maximum size of a request body in bytes. A larger request is rejected with 513.'),
  algorithm: z
    .enum(algorithms)
    .default('consistent-hash')
    .describe(
      'Load balancing algorithm for initial requests for which no rule yields a routing key. `least-calls` sends an INVITE to the instance with the fewest calls relative to its weight.',
    )
    .meta({ reloadable: true }),
  fallbackKey: z
    .enum(fallbackKeys)
    .default('call-id')
    .describe(
      'Routing key of a request for which no rule yields one. It must be the same on all peers, or related requests reach different instances.',
    ),
  failover: sipFailover,
  listeners: z
    .array(listener)
    .max(configLimits.listenersMax)
    .prefault([])
    .describe('Sockets that receive SIP.'),
  internal: internal
    .prefault({})
    .describe('UDP and TCP socket for traffic between the peer and your SIP servers.'),
  floating: z
    .exactOptional(floating)
    .describe(
      'Addresses that keepalived moves between the hosts of the peers, all of them together. `internal` may instead be the address of an inner sprayer. Use the same values on all peers.',
    ),
  connections: connections.prefault({}).describe('Settings of TCP, TLS and WebSocket connections.'),
  dns: dns.prefault({}).describe('DNS resolution of SIP URIs (RFC 3263).'),
  protection: protection.prefault({}).describe('Rate limiting, scanner blocking and bans.'),
  overload: overload.prefault({}).describe('Overload protection.'),
});

export type SipListenerConfig = Parsed<typeof listener> & ListenAddress;
export type SipConfig = Resolved<Parsed<typeof sip>, { listeners: readonly SipListenerConfig[] }>;
export type SipConnectionsConfig = SipConfig['connections'];

/** Splits `advertise` into address and transport. A prefix that equals the listener's own transport is dropped. */
function advertisedAs(
  text: string | undefined,
  own: string,
): { advertise?: string; advertisedTransport?: 'tls' | 'wss' } {
  if (text === undefined) return {};
  const { address, transport } = parseAdvertised(text);
  const isInFront = transport !== undefined && transport !== own;
  return { advertise: address, ...(isInFront ? { advertisedTransport: transport } : {}) };
}

/**
 * Checks the relations between the keys of `sip`.
 * @param hasServers whether there are SIP servers: an upstream application or `instances`
 */
export function sipErrors(sip: SipConfig, hasServers: boolean): ConfigError[] {
  const ofListeners = sip.listeners.flatMap((listener, at) => {
    const path: KeyPath = ['sip', 'listeners', at];
    return [
      ...typeErrors(listener, hasServers, path),
      ...addressErrors(sip, listener, path),
      ...advertisedErrors(listener, path),
      ...tlsErrors(listener, path),
      ...proxyErrors(listener, path),
    ];
  });
  return [...ofListeners, ...internalErrors(sip), ...floatingErrors(sip), ...viaErrors(sip)];
}

/** Warns of a listener that lets everybody in on a port whose other transport is restricted. */
export function sipWarnings({ listeners }: SipConfig): ConfigError[] {
  const isRestricted = ({ trunksOnly, type, tls }: SipListenerConfig): boolean =>
    trunksOnly === true || type === 'internal' || tls?.clientCertificates === 'required';
  return listeners.flatMap((open, at) => {
    const { transport, port } = open;
    const isForBrowsers = transport === 'ws' || transport === 'wss';
    if (isRestricted(open) || open.trunksOnly === false || isForBrowsers) return [];
    const closed = listeners.find(
      (other) =>
        isRestricted(other) &&
        overlaps(open, other) &&
        // A name of its own shows that the listener is meant for other clients.
        (open.name ?? other.name) === other.name,
    );
    if (closed === undefined) return [];
    return valueError(
      ['sip', 'listeners', at, 'transport'],
      `port ${port} is restricted over ${closed.transport}, but serves everybody over ${transport}`,
      'add trunksOnly: true to this listener, or trunksOnly: false if it is meant to be open',
    );
  });
}

function typeErrors(
  { type }: SipListenerConfig,
  hasServers: boolean,
  path: KeyPath,
): ConfigError[] {
  if (type !== 'internal' || hasServers) return [];
  return [
    valueError(
      [...path, 'type'],
      'an internal listener accepts only your SIP servers, but no upstream SIP server is configured',
      'add application: {kind: upstream, sip: {host, port}} or choose another type',
    ),
  ];
}

function addressErrors(sip: SipConfig, listener: SipListenerConfig, path: KeyPath): ConfigError[] {
  const { address, advertise, type } = listener;
  if (!isWildcard(address) || advertise !== undefined) return [];
  if (type === 'internal')
    return [
      valueError(
        [...path, 'address'],
        `SIP servers cannot send to the wildcard address ${address}`,
        'add advertise: host:port to this listener, or write an address of this machine',
      ),
    ];
  if (sip.publicAddress !== undefined) return [];
  return [
    valueError(
      [...path, 'address'],
      `clients cannot send to the wildcard address ${address}`,
      'add sip.publicAddress: host:port, which is written into Record-Route, or advertise: host:port to this listener',
    ),
  ];
}

/**
 * Checks that a `tls:` or `wss:` prefix in `advertise` fits the listener's transport. The prefix means that TLS is
 * terminated in front of the peer, so `tls:` requires a TCP listener and `wss:` a WS listener.
 */
function advertisedErrors(
  { transport, advertisedTransport: seen }: SipListenerConfig,
  path: KeyPath,
): ConfigError[] {
  const left = seen === 'tls' ? 'tcp' : 'ws';
  if (seen === undefined || transport === left) return [];
  return [
    valueError(
      [...path, 'advertise'],
      `the prefix ${seen}: means that TLS is terminated in front of a ${left} listener, but this listener uses ${transport}`,
      'write tls:host:port for tcp, wss:host:port for ws, or host:port if TLS is not terminated in front',
    ),
  ];
}

function tlsErrors({ transport, tls }: SipListenerConfig, path: KeyPath): ConfigError[] {
  const isSecure = transport === 'tls' || transport === 'wss';
  if (tls === undefined) {
    if (!isSecure) return [];
    const message = `a ${transport} listener cannot start without a certificate`;
    return [
      valueError([...path, 'transport'], message, 'add tls: {certificate, key} to this listener'),
    ];
  }
  if (!isSecure)
    return [
      {
        path: [...path, 'tls'],
        at: 'key',
        message: `a ${transport} listener does not use its certificate, so its traffic would be unencrypted`,
        remedy: `choose transport: ${transport === 'ws' ? 'wss' : 'tls'}, or remove tls`,
      },
    ];
  return serverTlsErrors(tls, [...path, 'tls']);
}

function proxyErrors(
  { transport, proxyProtocol }: SipListenerConfig,
  path: KeyPath,
): ConfigError[] {
  if (transport !== 'udp' || proxyProtocol.length === 0) return [];
  return [
    valueError(
      [...path, 'proxyProtocol'],
      'the PROXY protocol is not supported on a UDP listener',
      'remove proxyProtocol, or choose another transport',
    ),
  ];
}

function internalErrors({ internal }: SipConfig): ConfigError[] {
  if (!isWildcard(internal.address) || internal.advertise !== undefined) return [];
  return [
    valueError(
      ['sip', 'internal', 'address'],
      `SIP servers cannot send responses to the wildcard address ${internal.address}`,
      'write the address of this machine that the application reaches, or add sip.internal.advertise: host:port',
    ),
  ];
}

function viaErrors(sip: SipConfig): ConfigError[] {
  if (!sip.useIpLoadBalancerAddressInViaHeaders || sip.publicAddress !== undefined) return [];
  return [
    valueError(
      ['sip', 'useIpLoadBalancerAddressInViaHeaders'],
      'useIpLoadBalancerAddressInViaHeaders needs a public address to write into Via',
      'add sip.publicAddress: host:port',
    ),
  ];
}

/** Checks that a SIP server is reachable from `sip.internal` and is not the cluster itself. Errors point at `path`. */
export function reachErrors(
  sip: SipConfig,
  server: { readonly host: string; readonly port: number },
  path: KeyPath,
): ConfigError[] {
  const { address } = sip.internal;
  const from = canonicalHost(address);
  const to = canonicalHost(server.host);
  // A socket on `::` also handles IPv4, and a host name may have addresses of both families.
  const isSplit = isIP(to) !== 0 && isIP(to) !== isIP(from) && !(isWildcard(from) && isIPv6(from));
  const errors: ConfigError[] = [];
  if (isSplit)
    errors.push(
      valueError(
        path,
        `${server.host} cannot be reached from ${address}: one is IPv6 and one is IPv4`,
        'set sip.internal.address to an address of the same family',
      ),
    );
  if (isOwnName(sip, { host: to, port: server.port }))
    errors.push(
      valueError(
        path,
        `the application at ${formatHostPort(server.host, server.port)} would be this cluster itself`,
        'write the address of your application server',
      ),
    );
  return errors;
}

/** Returns whether an address belongs to this peer or to its cluster. */
export function isOwn(sip: SipConfig, node: { host: string; port: number }): boolean {
  const isHere = [...sip.listeners, sip.internal].some((listen) => isReachedBy(listen, node));
  return isHere || isOwnName(sip, node);
}

/** The result of {@link ownNames} for each section, because thousands of servers and gateways are compared with it. */
const ownNamesBySection = new WeakMap<SipConfig, ReadonlySet<string>>();

function isOwnName(sip: SipConfig, node: { host: string; port: number }): boolean {
  const names = ownNamesBySection.getOrInsertComputed(sip, ownNames);
  return names.has(formatHostPort(node.host, node.port));
}

/** Returns every `host:port` that identifies the cluster, with the host in its canonical form. */
function ownNames(sip: SipConfig): ReadonlySet<string> {
  const names = [
    ...[...sip.listeners, sip.internal].map(({ advertise }) => advertise),
    sip.publicAddress,
    sip.floating?.internal,
    ...sip.aliases,
  ];
  return new Set(
    names
      .filter((name) => name !== undefined)
      .map((name) => parseHostPort(name) ?? { host: name, port: defaultPorts.sip })
      .map((node) => formatHostPort(canonicalHost(node.host), node.port)),
  );
}

export function resolveSip(sip: SipConfig, resolver: Resolver): SipConfig {
  const { serverCa, ...connections } = sip.connections;
  return {
    ...sip,
    listeners: resolveListeners('sip', sip.listeners, resolver),
    connections: {
      ...connections,
      ...(serverCa === undefined ? {} : resolver.pemFiles(['sip', 'connections'], { serverCa })),
    },
  };
}
