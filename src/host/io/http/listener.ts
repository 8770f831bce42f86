import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { NetworkSet, parseAddress } from '../../../base/network.ts';
import { SourceQuota } from '../../../base/source-quota.ts';
import type { ListenAddress, ServerTlsConfig } from '../../config/config.ts';
import { acceptLimits } from '../accept/limits.ts';
import { httpDefaults, httpLimits, httpTimeouts } from '../../../protocol/http/limits.ts';
import type { ContextRoot } from '../../../proxy/http-proxy/context-root.ts';
import { timeoutsByRoot } from '../../../proxy/http-proxy/root-timeouts.ts';
import type { HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import type { ListenerRules } from '../../../proxy/http-proxy/listener-rules.ts';
import type { HttpPipeline } from '../../../proxy/http-proxy/pipeline.ts';
import { RetryBudget } from '../../../proxy/http-proxy/retry.ts';
import {
  Acceptor,
  ConnectionLimit,
  SourceConnectionLimit,
  type AcceptLimits,
  type AcceptedConnection,
  type AcceptorReport,
} from '../accept/index.ts';
import type { ShownCertificate } from '../certificate-files.ts';
import type { DescriptorBudget } from '../descriptor-budget.ts';
import { openHttp1 } from './client-connection.ts';
import { type HttpClient, closeOnDefect, type OpenClient } from './client.ts';
import { LimitWarning } from '../../../base/limit-warning.ts';
import { LimitedLog } from '../../../base/limited-log.ts';
import type {
  ClientGone,
  HttpTimeouts,
  ServeElsewhere,
  ServeHttp,
} from '../../../proxy/http-proxy/exchange/ports.ts';
import { http2Limits, tcpKeepAlive } from './limits.ts';
import type { ListenerContext } from './listener-context.ts';
import { openByPreface } from './preface-client.ts';
import type { X509Certificate } from 'node:crypto';
import type { IssuedPairs } from '../accept/tls-credentials.ts';

/*
 * One HTTP or HTTPS port on which a peer accepts clients.
 *
 * The acceptor applies the connection limits, the PROXY protocol and TLS. The listener then selects HTTP/1.1 or HTTP/2,
 * by ALPN or, in cleartext, by the connection preface. Each request becomes a `ClientExchange`, which routes it through
 * the pipeline to an instance.
 *
 * Connections and requests have no timers of their own: one periodic sweep updates a shared clock and checks all
 * deadlines. Buffering is bounded in both directions, so a slow client or instance causes back-pressure.
 *
 * Invalid input, a timeout or an internal error ends only the affected connection or stream. While the listener drains,
 * it still serves all requests but asks clients to reconnect, which moves them to other peers.
 */

export interface HttpListenerOptions {
  /** The address to bind. Port 0 selects a free port: see {@link HttpListener.port}. */
  readonly listen: ListenAddress;
  /** The TLS settings, which make this an HTTPS listener. */
  readonly tls?: ServerTlsConfig;
  readonly issued?: IssuedPairs;
  /** The sources that must send a PROXY header. If any are listed, all other sources are rejected. Default: none. */
  readonly proxyProtocol?: readonly string[];
  /** Opens HTTP/2 connections. Without it, the listener serves only HTTP/1.x. */
  readonly openHttp2?: OpenClient;
  readonly pipeline: HttpPipeline;
  readonly serve: ServeHttp;
  /** Sends a request to the fallback server when no instance is available. Without it, such requests get 503. */
  readonly serveElsewhere?: ServeElsewhere;
  /** Called when an authenticated client connection closes. By default, no instance is notified. */
  readonly clientGone?: ClientGone;
  /** The retry budget that a peer's listeners share. Default: a separate one of `httpDefaults.retryBudgetPercent`. */
  readonly retries?: RetryBudget;
  /** Resolves when the ENUM lookup for the number has succeeded or failed. */
  readonly whenNumberKnown: (number: string) => Promise<void>;
  /** Queries the other peers for the instance that issued a session ID. By default, no peer is queried. */
  readonly whenIssuerAsked?: ListenerContext['whenIssuerAsked'];
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
  /** Called with the number of body bytes received from or sent to a client. */
  readonly onBodyBytes?: (bytes: number) => void;
  /** The maximum number of client connections. Default `httpLimits.connectionsMax`. */
  readonly connectionsMax?: number;
  /** The file descriptor budget, which the whole peer shares. Default: the file descriptor limit is not checked. */
  readonly descriptors?: DescriptorBudget | undefined;
  /**
   * The per-source connection limit, which listeners may share. Default: a separate limit of
   * `httpDefaults.connectionsPerSource`, from which trusted proxies are exempt.
   */
  readonly sources?: SourceConnectionLimit;
  /** The maximum concurrent requests on one HTTP/2 connection. Default `httpDefaults.streamsPerConnection`. */
  readonly streamsMax?: number;
  /** The memory for unread HTTP/2 bodies, which listeners may share. Default: a separate `http2Limits.unreadBytesMax`. */
  readonly unreadBodies?: SourceQuota;
  /** Overrides for the HTTP timeouts. Default `httpTimeouts`. */
  readonly timeouts?: Partial<HttpTimeouts>;
  /** The context roots, whose `timeouts` take precedence over those of the listener. */
  readonly contextRoots?: readonly ContextRoot[];
  /** Overrides for the limits on accepting connections. Default `acceptLimits`. */
  readonly acceptLimits?: Partial<AcceptLimits>;
  /** The addresses and networks of proxies whose forwarding headers are trusted. Default: none. */
  readonly trustedProxies?: readonly string[];
  /** Whether client certificate headers from trusted proxies are also trusted. Default: false. */
  readonly trustsProxyCertificates?: boolean;
  /** The listener's rules for redirects, headers and access. By default, it has none. */
  readonly rules?: ListenerRules | undefined;
}

/** The options that can change while a listener runs. */
export type ReloadableOptions = Pick<
  HttpListenerOptions,
  'rules' | 'timeouts' | 'contextRoots' | 'connectionsMax' | 'streamsMax'
>;

/** The ALPN names for HTTP/1.x. A client that offers no listed protocol is rejected (RFC 7301 section 3.2). */
const http1Protocols: readonly string[] = ['http/1.1', 'http/1.0'];

/** Listens for HTTP clients and serves their requests through the pipeline. */
export class HttpListener {
  readonly #options: HttpListenerOptions;
  readonly #context: ListenerContext;
  readonly #trusted: NetworkSet;
  readonly #connectionLimit: ConnectionLimit;
  readonly #acceptor: Acceptor;
  readonly #limits: AcceptLimits;
  readonly #openUnknown: OpenClient;
  readonly #clients = new Set<HttpClient>();
  readonly #countBroken = (): void => this.#context.counters.count('http_connections', 'broken');
  #sweeper: NodeJS.Timeout | undefined;
  #certificateTimer: NodeJS.Timeout | undefined;

  /** Creates the listener. Throws if an entry of `trustedProxies` is neither an address nor a network. */
  constructor(options: HttpListenerOptions) {
    const { tls, openHttp2 } = options;
    this.#options = options;
    this.#context = createContext(options);
    this.#trusted = new NetworkSet(options.trustedProxies ?? []);
    this.#connectionLimit = new ConnectionLimit(
      options.connectionsMax ?? httpLimits.connectionsMax,
      options.descriptors,
    );
    this.#limits = { ...acceptLimits, ...options.acceptLimits };
    // Over TLS, HTTP/2 is negotiated only by ALPN (RFC 9113 section 3.2).
    this.#openUnknown =
      tls === undefined && openHttp2 !== undefined
        ? openByPreface(openHttp1, openHttp2)
        : openHttp1;
    this.#acceptor = new Acceptor({
      listen: options.listen,
      proxyProtocol: options.proxyProtocol ?? [],
      ...(tls === undefined ? {} : { tls, issued: options.issued }),
      protocols: openHttp2 === undefined ? http1Protocols : ['h2', ...http1Protocols],
      // A half-closed client may still expect responses, so the connection decides when to close its own direction.
      sockets: { allowHalfOpen: true, noDelay: true },
      backlog: 1024,
      connectionLimit: this.#connectionLimit,
      sources:
        options.sources ??
        new SourceConnectionLimit(httpDefaults.connectionsPerSource, this.#trusted),
      limits: this.#limits,
      log: this.#context.log,
      report: this.#report(),
      accepted: (connection) => this.#accepted(connection),
    });
  }

  /** Applies new options, also to the next requests of open connections. No connection is closed. */
  configure(options: ReloadableOptions): void {
    Object.assign(this.#context, reloadableContext(options));
    this.#connectionLimit.max = options.connectionsMax ?? httpLimits.connectionsMax;
  }

  /** The bound port; throws before {@link start} has resolved. */
  get port(): number {
    return this.#acceptor.port;
  }

  /** The number of client connections, including those still in their handshake. */
  get connections(): number {
    return this.#connectionLimit.size;
  }

  /** The bytes buffered for all clients: unsent responses and pipelined requests. */
  get bufferedBytes(): number {
    let bytes = 0;
    for (const client of this.#clients) bytes += client.bufferedBytes;
    return bytes;
  }

  /** Binds the address. Rejects with the system's error if binding fails, or if the TLS files are unusable. */
  async start(): Promise<void> {
    await this.#acceptor.start();
    this.#sweeper = setInterval(() => this.#sweep(), this.#context.timeouts.sweepIntervalMs);
    this.#sweeper.unref();
    if (this.#options.tls === undefined) return;
    this.#certificateTimer = setInterval(
      () => void this.reloadCertificates(),
      this.#limits.certificateRefreshMs,
    );
    this.#certificateTimer.unref();
  }

  /** The certificates that the listener may present. Empty without TLS and before `start`. */
  get certificates(): ShownCertificate[] {
    return this.#acceptor.credentials?.shown ?? [];
  }

  /** Reloads the TLS files that have changed. Existing connections are not affected. Never rejects. */
  async reloadCertificates(): Promise<void> {
    await this.#acceptor.reloadCertificates();
  }

  /**
   * Starts draining: responses ask clients to reconnect. New connections are still served, and idle connections stay
   * open, because a request may already be in flight on any of them.
   */
  drain(): void {
    this.#context.isDraining = true;
    this.#each((client) => client.drain());
  }

  /** Stops draining. Connections that were already asked to close still close. */
  undrain(): void {
    this.#context.isDraining = false;
  }

  /**
   * Stops accepting connections, closes idle ones and lets running exchanges finish.
   *
   * @param deadlineMs the time from now after which remaining connections are destroyed. Default
   *   `httpTimeouts.lingerMs`
   */
  async stop(deadlineMs: number = httpTimeouts.lingerMs): Promise<void> {
    clearInterval(this.#certificateTimer);
    this.#context.isDraining = true;
    this.#context.isStopping = true;
    const closed = this.#acceptor.stop();
    this.#each((client) => client.stop());
    await this.#connectionLimit.empty(deadlineMs);
    clearInterval(this.#sweeper);
    await closed;
  }

  #sweep(): void {
    this.#context.nowMs = performance.now();
    this.#context.date = new Date().toUTCString();
    this.#each((client) => client.sweep());
  }

  #accepted({ socket, address, port, protocol, handshake }: AcceptedConnection): void {
    handshake?.done();
    socket.setKeepAlive(true, tcpKeepAlive.idleMs, tcpKeepAlive.intervalMs, tcpKeepAlive.probesMax);
    const { tls, openHttp2, trustsProxyCertificates } = this.#options;
    this.#context.counters.count('http_connections', 'accepted');
    const groups = parseAddress(address);
    const remote: HttpRemote = {
      address,
      port,
      isTls: tls !== undefined,
      isTrusted: groups !== undefined && this.#trusted.has(groups),
      ...(trustsProxyCertificates === undefined
        ? {}
        : { forwardsCertificates: trustsProxyCertificates }),
      ...(tls === undefined || tls.clientCertificates === 'none'
        ? {}
        : { certificateField: certificateField(handshake?.certificate) }),
    };
    const open = protocol === 'h2' && openHttp2 !== undefined ? openHttp2 : this.#openUnknown;
    try {
      this.#keep(socket, open(socket, remote, this.#context));
    } catch (error) {
      this.#context.counters.count('http_defects', 'connection');
      this.#context.log.error({ error }, 'HTTP connection failed');
      socket.destroy();
    }
  }

  #keep(socket: Socket, client: HttpClient): void {
    this.#clients.add(client);
    socket.on('error', this.#countBroken);
    socket.on('close', () => {
      this.#clients.delete(client);
      try {
        client.closed();
      } catch (error) {
        closeOnDefect(client, this.#context, error);
      }
    });
    if (this.#context.isDraining) client.drain();
  }

  #each(step: (client: HttpClient) => void): void {
    for (const client of this.#clients) {
      try {
        step(client);
      } catch (error) {
        closeOnDefect(client, this.#context, error);
      }
    }
  }

  #report(): AcceptorReport {
    const { counters, log } = this.#context;
    const limitWarning = new LimitWarning(log, () => performance.now());
    return {
      rejected: (reason) => {
        counters.count('http_connections', reason === 'limit' ? 'refused' : reason);
        const { listen } = this.#options;
        // The descriptor budget logs its own rejections, which have the reason `limit` too.
        const isFull =
          reason === 'limit' && this.#connectionLimit.size >= this.#connectionLimit.max;
        if (isFull || reason === 'source-limit')
          limitWarning.warn({ address: listen.address, port: listen.port }, limitMessages[reason]);
      },
      failed: (reason) => counters.count('http_handshake_failures', reason),
      notAccepted: (error) => {
        counters.count('http_connections', 'not-accepted');
        log.error({ error }, 'HTTP listener failed');
      },
      reloaded: () => {
        counters.count('http_certificates', 'reloaded');
        log.info({ listen: this.#options.listen }, 'TLS certificates were reloaded');
      },
      broken: ({ message, remedy }, isNewError) => {
        counters.count('http_certificates', 'broken');
        const fields = { fault: message, remedy, listen: this.#options.listen };
        if (isNewError)
          log.warn(
            fields,
            'TLS files could not be reloaded; the previous ones stay in use until you fix the files',
          );
      },
    };
  }
}

function reloadableContext(
  options: ReloadableOptions,
): Pick<ListenerContext, 'rules' | 'timeouts' | 'timeoutsOf' | 'streamsMax'> {
  const { rules, streamsMax = httpDefaults.streamsPerConnection, contextRoots = [] } = options;
  const timeouts = { ...httpTimeouts, ...options.timeouts };
  return {
    rules,
    timeouts,
    timeoutsOf: timeoutsByRoot<HttpTimeouts>(contextRoots, timeouts),
    streamsMax,
  };
}

function createContext(options: HttpListenerOptions): ListenerContext {
  const { pipeline, serve, serveElsewhere, retries, whenNumberKnown, counters } = options;
  const { rules, timeouts, timeoutsOf, streamsMax } = reloadableContext(options);
  return {
    pipeline,
    serve,
    serveElsewhere,
    clientGone: options.clientGone ?? (() => undefined),
    retries: retries ?? new RetryBudget(httpDefaults.retryBudgetPercent),
    whenNumberKnown,
    whenIssuerAsked: options.whenIssuerAsked ?? ((_question, _client, done) => done()),
    counters,
    passed: options.onBodyBytes ?? (() => undefined),
    timeouts,
    timeoutsOf,
    rules,
    log: new LimitedLog(options.log, () => performance.now()),
    streamsMax,
    unreadBodies: options.unreadBodies ?? new SourceQuota(Infinity, http2Limits.unreadBytesMax),
    nowMs: performance.now(),
    date: new Date().toUTCString(),
    isDraining: false,
    isStopping: false,
  };
}

/**
 * Returns the Client-Cert header line that passes a client's certificate to the application (RFC 9440 section 2.2): the
 * DER bytes in base64 between colons. Returns an empty string if there is no certificate or the line would exceed
 * `certificateFieldBytesMax`. The chain is not sent, because a resumed TLS session no longer has it.
 */
function certificateField(certificate: X509Certificate | undefined): string {
  if (certificate === undefined) return '';
  const line = `Client-Cert: :${certificate.raw.toString('base64')}:\r\n`;
  return line.length > httpLimits.certificateFieldBytesMax ? '' : line;
}

const limitMessages = {
  limit:
    'HTTP listener has reached http.connections.max, so it closes new connections; raise it or add peers',
  'source-limit':
    'A source address has reached http.connections.perSourceMax, so its new connections are closed; raise it, or list the address in http.trustedProxies if it is a proxy',
} as const;
