import { isIP } from 'node:net';
import type { SessionKeeper } from '../../../base/session-keeper.ts';
import { z } from 'zod';
import { formatHostPort } from '../../../base/network.ts';
import { httpLimits, httpTimeouts } from '../../../protocol/http/limits.ts';
import {
  canonicalHost,
  isLoopback,
  isReachedBy,
  parseHostPort,
  type ListenAddress,
} from '../address.ts';
import { type EnvFile, resolveEnvFile } from '../env-file.ts';
import { defaultPorts } from '../ports.ts';
import { repeats, valueError, type ConfigError, type KeyPath } from '../problem.ts';
import { moduleExtensions, type Resolver } from '../resolve.ts';
import {
  dayMs,
  filePath,
  host,
  ipOrIpPort,
  milliseconds,
  port,
  type Parsed,
  type Resolved,
} from '../values.ts';
import { audio } from './audio.ts';
import { floatingServerErrors } from './floating.ts';
import type { HttpConfig } from './http.ts';
import { issuedNamesOf } from './tls.ts';
import {
  inheritedResponseMs,
  resolveServerFiles,
  sipTransport,
  upstreamTls,
  upstreamTlsErrors,
} from './server-settings.ts';
import { resolveStore, store } from './session-store.ts';
import { isOwn, reachErrors, type SipConfig } from './sip.ts';

const upstreamTimeouts = z.strictObject({
  connectMs: milliseconds(10, dayMs)
    .default(httpTimeouts.upstreamConnectMs)
    .describe('Connect timeout, including the TLS handshake.')
    .meta({ reloadable: true }),
  queueMs: milliseconds(250, dayMs)
    .default(httpTimeouts.upstreamQueueMs)
    .describe('Time that a request may wait for a free connection. After it, the client gets 504.')
    .meta({ reloadable: true }),
  responseMs: milliseconds(250, dayMs)
    .default(httpTimeouts.upstreamResponseMs)
    .describe(
      'Time allowed from the end of the request to the response headers. After it, the client gets 504. If unset, it follows a raised `http.timeouts.responseMs`.',
    )
    .meta({ reloadable: true }),
  bodyMs: milliseconds(250, dayMs)
    .default(httpTimeouts.upstreamBodyMs)
    .describe('Time allowed between two chunks of the response body.')
    .meta({ reloadable: true }),
  idleMs: milliseconds(250, dayMs)
    .default(httpTimeouts.upstreamIdleMs)
    .describe("Idle timeout of a keep-alive connection. Keep it below the server's own timeout.")
    .meta({ reloadable: true }),
});

const ejection = z.strictObject({
  failures: z
    .int()
    .min(0)
    .max(1_000)
    .default(5)
    .describe(
      'Number of consecutive requests without a connection or a response, or with a status in `health.statuses`, after which the server is ejected if a probe fails too. 0 disables this passive check.',
    ),
  baseMs: milliseconds(100, dayMs)
    .default(1_000)
    .describe('Length of the first ejection. Each further one is twice as long.'),
  maxMs: milliseconds(100, dayMs).default(30_000).describe('Maximum length of an ejection.'),
});

export const upstreamHttp = z.strictObject({
  host: host.describe('Host name or IP address of the HTTP server.'),
  port: port.min(1).default(defaultPorts.http).describe('Port of the server.'),
  protocol: z
    .enum(['http1', 'http2'])
    .default('http1')
    .describe(
      '`http1` for HTTP/1.1; `http2` for HTTP/2, as gRPC needs: by ALPN with `tls`, and by prior knowledge without.',
    ),
  tls: upstreamTls
    .extend({
      enabled: z
        .boolean()
        .default(true)
        .describe('`false` connects without TLS despite the other keys.'),
      serverNameFromHost: z
        .boolean()
        .exactOptional()
        .describe(
          "Sends the name in each request's Host header as SNI, and verifies the certificate against it. `serverName` remains the name for health checks, and for a Host that is not a DNS name. Defaults to `false`.",
        ),
    })
    .exactOptional()
    .describe('Connects to the server with TLS. `{}` verifies the server against the public CAs.'),
  // Parsing does not fill in this default, because a value that the file sets turns the soft limit off.
  connectionsMax: z
    .int()
    .min(1)
    .max(65_536)
    .exactOptional()
    .describe(
      'Maximum number of connections to the server. Over HTTP/1.1, each event stream or long poll occupies one. Unless the file sets this key, requests also wait while the server rejects new connections.',
    )
    .meta({ default: httpLimits.upstreamConnectionsMax, reloadable: true }),
  streamsMax: z
    .int()
    .min(1)
    .max(1_000_000)
    .exactOptional()
    .describe(
      'Maximum number of concurrent requests to an HTTP/2 or gRPC server, over all connections. Further requests wait as at `connectionsMax`. Defaults to no limit.',
    ),
  queueMax: z
    .int()
    .min(0)
    .max(1_000_000)
    .default(httpLimits.upstreamQueueMax)
    .describe(
      'Maximum number of requests that wait for a free connection. Further requests get 503.',
    )
    .meta({ reloadable: true }),
  timeouts: upstreamTimeouts.prefault({}).describe('Timeouts on the server side.'),
  ejection: ejection
    .prefault({})
    .describe(
      'Passive health check (outlier ejection): a server that keeps failing gets no requests for a while.',
    ),
});

export const upstreamSip = z.strictObject({
  host: host.describe('Host name or IP address of the SIP server.'),
  port: port.min(1).default(defaultPorts.sip).describe('Port of the server.'),
  transport: sipTransport.default('udp').describe('Transport towards the server.'),
  extraServerNodes: z
    .array(ipOrIpPort)
    .max(4)
    .default([])
    .describe(
      "Additional `ip` or `ip:port` addresses from which the server sends; the port defaults to `port`. Messages from them are trusted as the application's, so no other sender may use them. In-dialog requests go to the one that the server's Contact names, if it names `transport` too.",
    ),
  tls: upstreamTls.exactOptional().describe('Certificates for `transport: tls`.'),
});

export const application = z
  .discriminatedUnion('kind', [
    z
      .strictObject({
        kind: z.literal('embedded').describe("Runs a module inside the peer's process."),
        module: filePath.describe('Path of the module, or `demo` for the built-in demo.'),
        envFile: z
          .exactOptional(filePath)
          .describe(
            "File in the `.env` format with the module's settings and secrets. Its variables are added to `process.env`, and also serve `{env: NAME}`. A variable that is already set keeps its value.",
          ),
        store,
        idleMs: z
          .exactOptional(milliseconds(1_000, 3_650 * dayMs))
          .describe(
            "Time after which an unused session of a rule's routing key loses its values. By default, values in a database do not expire.",
          ),
        audio: z
          .exactOptional(audio)
          .describe('Where the module receives audio. A module without audio binds no port.'),
      })
      .describe('An embedded application.'),
    z
      .strictObject({
        kind: z
          .literal('upstream')
          .describe('Forwards to the SIP and HTTP servers for which this peer is the sidecar.'),
        sip: z.exactOptional(upstreamSip).describe('The SIP server.'),
        http: z.exactOptional(upstreamHttp).describe('The HTTP server. Set `sip`, `http` or both.'),
        proxyKeep: z
          .exactOptional(z.boolean())
          .describe(
            'Lets the servers store values in replicated sessions with the `proxy-keep` header. It must be the same on all peers. Defaults to `false`.',
          ),
      })
      .describe('An upstream application.'),
  ])
  .describe("The backend of this peer's own instance. Optional if `instances` is set.");

/** The kind is `none` when the file has no `application`: the peer only routes to other instances. */
export type ApplicationSettings = Parsed<typeof application> | { readonly kind: 'none' };
type EmbeddedSettings = Extract<ApplicationSettings, { kind: 'embedded' }>;
export type ApplicationConfig =
  | Exclude<ApplicationSettings, EmbeddedSettings>
  | Resolved<EmbeddedSettings, { store?: string; envFile?: EnvFile }>;
export type UpstreamConfig = Extract<ApplicationConfig, { kind: 'upstream' }>;
export type UpstreamSipConfig = NonNullable<UpstreamConfig['sip']>;
export type UpstreamHttpConfig = Parsed<typeof upstreamHttp>;
export type UpstreamHttpTimeoutsConfig = UpstreamHttpConfig['timeouts'];

/** The other configuration sections that are needed to validate `application`. */
interface Related {
  readonly application: ApplicationSettings;
  readonly sip: SipConfig;
  readonly http: HttpConfig;
  readonly instances?: object;
  readonly processes: number | 'auto';
}

export function applicationErrors(settings: Related): ConfigError[] {
  const { application, sip, http } = settings;
  if (application.kind !== 'upstream') return [];
  const errors = [
    ...ejectionErrors(application.http, ['application', 'http']),
    ...upstreamTlsErrors(application.http?.tls, ['application', 'http']),
    ...unservedErrors(settings, application),
    ...keepErrors(settings, application),
    ...httpLoop(http.listeners, application.http),
  ];
  const server = application.sip;
  if (server === undefined) return errors;
  errors.push(
    ...reachErrors(sip, server, ['application', 'sip', 'host']),
    ...nodeErrors(sip, server),
    ...sipTlsErrors(server),
    ...floatingServerErrors(sip, server.host, application.proxyKeep),
  );
  if (!isLoopback(server.host) && isLoopback(sip.internal.address))
    errors.push(
      valueError(
        ['application', 'sip', 'host'],
        `the SIP server at ${server.host} cannot reach the loopback address ${sip.internal.address}`,
        'set sip.internal.address to an address of this machine that the application reaches',
      ),
    );
  const own = [...sip.listeners, sip.internal];
  if (own.some((listen) => isReachedBy(listen, server)))
    errors.push(loop('sip', server.host, server.port));
  return errors;
}

function sipTlsErrors({ tls, transport }: UpstreamSipConfig): ConfigError[] {
  if (tls === undefined || transport === 'tls')
    return upstreamTlsErrors(tls, ['application', 'sip']);
  return [
    valueError(
      ['application', 'sip', 'tls'],
      `a ${transport} server does not use its tls settings, so its traffic would be unencrypted`,
      'add transport: tls, or remove tls',
    ),
  ];
}

function unservedErrors(
  { instances, sip, http }: Related,
  upstream: UpstreamConfig,
): ConfigError[] {
  if (upstream.sip === undefined && upstream.http === undefined)
    return [
      valueError(
        ['application'],
        'an upstream application needs a SIP server, an HTTP server or both',
        'add application.sip: {host, port} or application.http: {host, port}',
      ),
    ];
  // Remote servers may serve a protocol that the local application does not.
  if (instances !== undefined) return [];
  const isChallenged = [...sip.listeners, ...http.listeners].some(({ tls }) => issuedNamesOf(tls));
  if (upstream.http === undefined && http.listeners.length > 0)
    return isChallenged ? challengeErrors(http) : [notServed('http')];
  if (upstream.sip === undefined && sip.listeners.length > 0) return [notServed('sip')];
  return [];
}

/** The peer itself responds to the HTTP-01 challenge (RFC 8555 section 8.3), so a listener that redirects all other requests needs no server. */
function challengeErrors({ listeners }: HttpConfig): ConfigError[] {
  if (listeners.every(({ redirectToHttpsPort }) => redirectToHttpsPort !== undefined)) return [];
  const remedy =
    'add application.http: {host, port}, or keep only the listener for ACME: { address: 0.0.0.0, port: 80, redirectToHttpsPort: 443 }';
  return [{ ...notServed('http'), remedy }];
}

/**
 * Rejects `proxyKeep` (session replication for an external server) if the peer has several worker processes. Replicas
 * are stored at other instances, and each process would hold separate sessions for the same server.
 */
function keepErrors({ processes }: Related, { proxyKeep }: UpstreamConfig): ConfigError[] {
  if (proxyKeep !== true || processes === 1) return [];
  return [
    valueError(
      ['application', 'proxyKeep'],
      'application.proxyKeep does not work with several worker processes',
      'remove processes or application.proxyKeep',
    ),
  ];
}

function notServed(protocol: 'sip' | 'http'): ConfigError {
  return valueError(
    [protocol, 'listeners'],
    `${protocol}.listeners is set, but the application has no ${protocol.toUpperCase()} server`,
    `add application.${protocol}: {host, port} or remove ${protocol}.listeners`,
  );
}

function httpLoop(
  listeners: readonly ListenAddress[],
  upstream: { host: string; port: number } | undefined,
): ConfigError[] {
  if (upstream === undefined || !listeners.some((listen) => isReachedBy(listen, upstream)))
    return [];
  return [loop('http', upstream.host, upstream.port)];
}

function loop(protocol: 'sip' | 'http', host: string, port: number): ConfigError {
  return valueError(
    ['application', protocol, 'port'],
    `the application at ${formatHostPort(host, port)} would be this peer itself`,
    'write the address of your application server',
  );
}

export function ejectionErrors(
  server: UpstreamHttpConfig | undefined,
  path: KeyPath,
): ConfigError[] {
  if (server === undefined || server.ejection.baseMs <= server.ejection.maxMs) return [];
  return [
    valueError(
      [...path, 'ejection', 'baseMs'],
      `ejection.baseMs (${server.ejection.baseMs} ms) is greater than ejection.maxMs (${server.ejection.maxMs} ms)`,
      'set baseMs to no more than maxMs',
    ),
  ];
}

/**
 * Checks `extraServerNodes`. Messages from these addresses are trusted as the application's, so none may be an address
 * of the cluster.
 */
function nodeErrors(sip: SipConfig, server: UpstreamSipConfig): ConfigError[] {
  const path: KeyPath = ['application', 'sip', 'extraServerNodes'];
  const errors = repeats(applicationAddresses(server))
    .filter((at) => at > 0)
    .map((at) =>
      valueError(
        [...path, at - 1],
        `${server.extraServerNodes[at - 1]!} is listed already, or is the server itself`,
        'remove the duplicate',
      ),
    );
  server.extraServerNodes.forEach((node, at) => {
    if (isOwn(sip, applicationNode(node, server.port)))
      errors.push(
        valueError(
          [...path, at],
          `${node} is an address of this peer or its cluster, not of the application`,
          'write the address from which the application sends',
        ),
      );
  });
  return errors;
}

/** Matches the content of a file that sets the response timeout of the sidecar server. */
const withOwnResponseMs = z.object({
  application: z.object({ http: z.object({ timeouts: z.object({ responseMs: z.number() }) }) }),
});

/** Gives the sidecar server the inherited response timeout, unless the file's `content` sets one. */
export function inheritTimeouts(
  application: ApplicationSettings,
  http: { readonly timeouts: { readonly responseMs: number } },
  content: unknown,
): ApplicationSettings {
  if (application.kind !== 'upstream' || application.http === undefined) return application;
  if (withOwnResponseMs.safeParse(content).success) return application;
  const timeouts = { ...application.http.timeouts, responseMs: inheritedResponseMs(http.timeouts) };
  return { ...application, http: { ...application.http, timeouts } };
}

export function resolveApplication(
  application: ApplicationSettings,
  resolver: Resolver,
): ApplicationConfig {
  if (application.kind === 'upstream')
    return resolveServerFiles(application, ['application'], resolver);
  if (application.kind !== 'embedded') return application;
  const { module, store, envFile, ...rest } = application;
  const path = ['application', 'module'];
  return {
    ...rest,
    module: module === 'demo' ? module : resolver.fileOfType(path, module, moduleExtensions),
    ...(envFile !== undefined && { envFile: resolveEnvFile(envFile, resolver) }),
    ...(store !== undefined && { store: resolveStore(store, resolver) }),
  };
}

/**
 * Returns the `host:port` of all SIP servers of an upstream application, in the canonical form that sockets report. The
 * main server comes first, followed by `extraServerNodes`. An entry without a port gets the main server's port.
 */
export function applicationAddresses(
  sip: Pick<UpstreamSipConfig, 'host' | 'port' | 'extraServerNodes'>,
): readonly string[] {
  return [
    formatHostPort(canonicalHost(sip.host), sip.port),
    ...sip.extraServerNodes.map((node) => {
      const { host, port } = applicationNode(node, sip.port);
      return formatHostPort(host, port);
    }),
  ];
}

/**
 * Returns the IP addresses from which the application's SIP servers send. A host name is omitted, because it is not
 * resolved here.
 */
export function applicationSources(application: ApplicationConfig): readonly string[] {
  if (application.kind !== 'upstream' || application.sip === undefined) return [];
  const { host, port, extraServerNodes } = application.sip;
  const nodes = extraServerNodes.map((node) => applicationNode(node, port).host);
  return [canonicalHost(host), ...nodes].filter((source) => isIP(source) !== 0);
}

/** Parses an entry of `extraServerNodes` into its canonical address and its port, or `defaultPort` if it has none. */
export function applicationNode(node: string, defaultPort: number): { host: string; port: number } {
  const { host, port } = parseHostPort(node) ?? { host: node, port: defaultPort };
  return { host: canonicalHost(host), port };
}

/** Returns what keeps replicated sessions at a peer, or undefined if its application has none. */
export function sessionKeeperOf(application: ApplicationConfig): SessionKeeper | undefined {
  if (application.kind === 'embedded') return 'module';
  return application.kind === 'upstream' && application.proxyKeep === true ? 'server' : undefined;
}
