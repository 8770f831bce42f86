import { connect, type Socket, type TcpNetConnectOpts } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { performance } from 'node:perf_hooks';
import { isDeepStrictEqual } from 'node:util';
import type { Counters } from '../../../base/counters.ts';
import type { Health, HealthState, ProbeResult } from '../../../base/health.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { LimitWarning } from '../../../base/limit-warning.ts';
import { effectiveStatus, responseClass } from '../../../base/response-class.ts';
import type { HealthConfig, UpstreamHttpConfig } from '../../config/config.ts';
import { httpLimits, httpTimeouts } from '../../../protocol/http/limits.ts';
import {
  discardBody,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../../protocol/http/index.ts';
import { concurrencyLimits } from '../../../proxy/overload/http-limits.ts';
import type { HttpLimit } from '../../../proxy/overload/http-windows.ts';
import {
  emptyEnvelope,
  type Envelope,
  isFreeChoice,
  lastingKey,
} from '../../../cluster/routing/envelope.ts';
import type { DescriptorBudget } from '../descriptor-budget.ts';
import { Ejection, reportEjection } from '../../../cluster/availability/ejection.ts';
import { HttpHealth, type Verdict } from '../../../cluster/availability/http-health.ts';
import type { ContextRoot } from '../../../proxy/http-proxy/context-root.ts';
import type { MovableRequest } from '../../../proxy/http-proxy/exchange/ports.ts';
import { asksForConnection } from '../../../proxy/http-proxy/long-connection.ts';
import {
  addressedBy,
  timeoutsByRoot,
  type TimeoutsOf,
} from '../../../proxy/http-proxy/root-timeouts.ts';
import { serverNameOfHost } from '../upstream-tls/server-name.ts';
import { type Judge, UpstreamExchange } from './exchange.ts';
import { sharedQueueLimits } from './limits.ts';
import { type Outcome, OverloadQueue } from './overload-queue.ts';
import { UpstreamHttpProbe } from './probe.ts';
import { UpstreamQueue } from './queue.ts';
import type { SharedQueue } from './shared-queue.ts';

/*
 * The connection pool for one upstream HTTP server. The subclasses add the details of HTTP/1.1 and HTTP/2.
 *
 * A request uses an open connection with free capacity, or a new connection up to `connectionsMax`. Otherwise it waits
 * in a FIFO queue that is bounded in length and time. One periodic sweep enforces all timeouts, so a request costs no
 * timer. An HTTP/1.1 pool without a configured `connectionsMax` also has a soft limit: see `soft-limit.ts`. While the
 * server is overloaded, requests wait before they reach the connections: see `overload-queue.ts`.
 * A request without affinity leaves the queue if another server is free first: see `shared-queue.ts`.
 *
 * Each admitted request reports its outcome exactly once to the passive health check, which ejects a failing server.
 * While the server is ejected, requests are reset with `refused` without being sent, so that the ingress peer can
 * safely try the next instance. A probe or a trial request detects recovery.
 *
 * With `tls.serverNameFromHost`, a connection carries only the requests of one server name. All names share the limits
 * and the queue, and the pool keeps no state for a name, because clients choose the names.
 *
 * A failure reaches the caller as a reset code on the response: see `serve`.
 */

export interface UpstreamHttpOptions {
  readonly config: UpstreamHttpConfig;
  /** The name of the server in log lines. */
  readonly instance?: string | undefined;
  /** Opens a TLS connection to the server. Without it, connections are in clear text. */
  readonly connectTls?:
    | ((
        protocol: 'http/1.1' | 'h2',
        options: Partial<TcpNetConnectOpts>,
        serverName?: string,
      ) => TLSSocket)
    | undefined;
  readonly counters: Counters;
  readonly log: { warn(details: object, message: string): void };
  /**
   * The settings for probes. Without them, failures eject the server unconfirmed, and occasional client requests test
   * whether it has recovered.
   */
  readonly health?: HealthConfig;
  /** Returns the connection pools of the other servers in the same pool of instances. */
  readonly otherServers?: () => readonly UpstreamHttpPool[];
  /** Creates a pool without health checks for another port of the server, which `health.port` needs. */
  readonly createPoolAt?: (port: number, config: UpstreamHttpConfig) => UpstreamHttpPool;
  /** Returns whether another instance is available. The last one gets its requests whatever statuses it returns. */
  readonly hasAlternative?: () => boolean;
  /** Returns whether a routing key has calls or connections at the server. */
  readonly isKeyActive?: (digest: KeyDigest) => boolean;
  /** The queue that all remote servers of the peer share. It needs `instance`. */
  readonly sharedQueue?: SharedQueue | undefined;
  /** The context roots, whose `timeouts` take precedence over those of the server. */
  readonly contextRoots?: readonly ContextRoot[];
  /** Whether the concurrency is limited while the server is overloaded. Default false. */
  readonly limitsOverload?: boolean;
  /** Called when {@link UpstreamHttpPool.health}, `isDown` or `isDraining` changes. */
  readonly healthChanged?: () => void;
  /** The file descriptor budget, which the whole peer shares. Default: the file descriptor limit is not checked. */
  readonly descriptors?: DescriptorBudget | undefined;
  /** The resolution of the pool's timeouts. Default `httpTimeouts.sweepIntervalMs`. */
  readonly sweepIntervalMs?: number;
}

/** The warning for each limit of a pool, by the reason under which it is counted. */
const limitMessages = {
  'connections-full':
    'Upstream HTTP server has reached connectionsMax, so requests wait in a queue; raise it in application.http or instances.defaults.http',
  'streams-full':
    'Upstream HTTP server has reached streamsMax, so requests wait in a queue; raise it, or add servers',
  'queue-full':
    'The queue of an upstream HTTP server has reached queueMax, so requests are rejected; raise connectionsMax or add servers',
  'soft-limit-held':
    'Upstream HTTP server accepts no further connections, so requests wait in a queue; raise its connection limit, or set connectionsMax below it',
  'overload-limited':
    'Upstream HTTP server is overloaded and its clients leave before the response, so requests wait in a queue; add servers, or see http.overload.enabled',
  'tunnels-full':
    'Upstream HTTP server has reached the limit of WebSocket connections, so upgrades are rejected; raise http.connections.max, or add servers or worker processes',
} as const;

/** One connection to the server, in either HTTP version. */
export interface PooledConnection {
  /** The number of active exchanges and tunnels of clients, plus their requests that wait for the connection to open. */
  readonly exchanges: number;
  /** The number of requests that wait for an HTTP/2 connection to open. */
  readonly waiting?: number;
  /** The number of request body bytes that are written but not yet sent to the server. */
  readonly bufferedBytes: number;
  /** Starts a request. The connection must have free capacity. */
  begin(exchange: UpstreamExchange): void;
  /** Enforces the connection's timeouts. Called every `sweepIntervalMs`. */
  sweep(): void;
  /** Ends the connection. Resolves when it is closed. */
  close(): Promise<void>;
}

/** A pool of keep-alive connections to an upstream HTTP server, with a bounded queue for waiting requests. */
export abstract class UpstreamHttpPool<Connection extends PooledConnection = PooledConnection> {
  protected options: UpstreamHttpOptions;
  /** The connections that accept requests, oldest first. */
  protected readonly open: Set<Connection> = new Set<Connection>();
  /** The connections that only finish their current requests or tunnel. */
  protected readonly leaving: Set<Connection> = new Set<Connection>();
  /** Whether the Host header of a request selects the TLS server name. */
  protected readonly followsHost: boolean;
  /** The server name of the latest successful handshake. */
  verifiedName: string | undefined;
  protected isStopped = false;
  /** Whether a probe is being dispatched, which may open one connection beyond the limits. */
  protected isProbing = false;
  /** The latest time at which the server accepted a connection or responded to a request. */
  protected aliveAtMs = -Infinity;
  /** The latest time at which the server responded to a request. */
  protected respondedAtMs = -Infinity;
  /** Whether more connections are open than a reloaded `connectionsMax` allows. */
  protected isShrinking = false;
  #connectionsMax: number;
  readonly #queue: UpstreamQueue<UpstreamExchange>;
  readonly #overload: OverloadQueue<UpstreamExchange> | undefined;
  readonly #ejection: Ejection;
  readonly #check: HttpHealth | undefined;
  #timeoutsOf: TimeoutsOf<UpstreamHttpConfig['timeouts']> | undefined;
  readonly #probe: UpstreamHttpProbe | undefined;
  /** The connections to `health.port`, if that is not the server's own port. */
  #probePool: UpstreamHttpPool | undefined;
  /** See {@link mayFailByName}. */
  readonly #namedSockets = new WeakSet<Socket>();
  readonly #sweeper: NodeJS.Timeout;
  readonly #judge: Judge = (admission, outcome, status, exchange) => {
    const check = this.#check;
    const nowMs = this.#nowMs;
    if (status > 0) this.aliveAtMs = this.respondedAtMs = nowMs;
    const verdict = status >= 500 && check !== undefined ? check.verdictOf(status, false) : outcome;
    if (verdict === 'answered') {
      if (check === undefined) this.#ejection.answered(admission, nowMs);
      else check.served(admission, nowMs);
    } else if (verdict === 'unjudged') this.#ejection.unjudged(admission);
    else if (check === undefined) this.#ejection.failed(admission, nowMs, verdict);
    else check.failed(admission, verdict, nowMs, witnessOf(exchange));
    if (outcome !== 'unjudged' && outcome !== 'answered') this.#countFailures(true);
    this.#overload?.ended(exchange, outcomeOf(exchange, outcome, status), performance.now());
  };
  #nowMs = performance.now();
  #isReachable = true;
  #wasDown = false;
  #wasDraining = false;
  /** The number of consecutive requests that have failed or got a 429 or a 5xx. */
  #failures = 0;
  readonly #limitWarning: LimitWarning;

  constructor(options: UpstreamHttpOptions) {
    // All connections share this copy of the timeouts, which `setLimits` changes in place.
    const timeouts = { ...options.config.timeouts };
    this.options = { ...options, config: { ...options.config, timeouts } };
    this.#connectionsMax = options.config.connectionsMax ?? httpLimits.upstreamConnectionsMax;
    this.followsHost =
      options.connectTls !== undefined && options.config.tls?.serverNameFromHost === true;
    this.#limitWarning = new LimitWarning(options.log, () => this.#nowMs);
    this.#queue = new UpstreamQueue(options.config.queueMax, (left) =>
      options.sharedQueue?.delete(left),
    );
    this.#overload = options.limitsOverload === true ? this.#createOverloadQueue() : undefined;
    this.#ejection = new Ejection(options.config.ejection, reportEjection(options), this.#nowMs);
    this.#check = this.#createCheck();
    this.#timeoutsOf = timeoutsByRoot(options.contextRoots ?? [], options.config.timeouts);
    this.#probe = this.#createProbe();
    this.#sweeper = setInterval(
      () => this.sweep(),
      options.sweepIntervalMs ?? httpTimeouts.sweepIntervalMs,
    );
    this.#sweeper.unref();
  }

  /**
   * The server's health: `up`, or `avoided` while it is ejected for failures. It is never `gone`, because each request
   * for an ejected server fails over to another instance individually.
   */
  get health(): Health {
    return this.#ejection.isEjected ? 'avoided' : 'up';
  }

  get healthState(): HealthState {
    const { cause, sinceMs } = this.#ejection;
    const sinceUnixMs = Math.round(Date.now() - (performance.now() - sinceMs));
    return { health: this.health, cause: cause && `http-${cause}`, sinceUnixMs };
  }

  /** See {@link HttpHealth.isDown}. */
  get isDown(): boolean {
    return this.#check?.isDown === true;
  }

  /** See {@link HttpHealth.isDraining}. */
  get isDraining(): boolean {
    return this.#check?.isDraining === true;
  }

  /** A sentence for the operator if the health check is probably misconfigured. */
  get warning(): string | undefined {
    return this.#probe?.warning;
  }

  get lastProbe(): ProbeResult | undefined {
    return this.#probe?.last;
  }

  /** Applies reloaded health settings. The connections and an ejection stay. */
  setHealth(health: HealthConfig): void {
    if (this.#check !== undefined) this.#check.rules = health;
    this.#probe?.cancel();
    void this.#probePool?.stop();
    this.#probePool = undefined;
  }

  /**
   * Applies reloaded `timeouts`, `connectionsMax` and `queueMax`. Running and waiting requests continue, and a
   * connection keeps its current deadline.
   *
   * @param config settings for which {@link differsOnlyInLimits} is true
   */
  setLimits(config: UpstreamHttpConfig, contextRoots: readonly ContextRoot[] = []): void {
    const timeouts = Object.assign(this.options.config.timeouts, config.timeouts);
    this.options = { ...this.options, config: { ...config, timeouts } };
    this.#timeoutsOf = timeoutsByRoot(contextRoots, timeouts);
    this.#queue.lengthMax = config.queueMax;
    this.#probePool?.setLimits({ ...config, port: this.#probePool.options.config.port });
    const before = this.#connectionsMax;
    this.#connectionsMax = config.connectionsMax ?? httpLimits.upstreamConnectionsMax;
    if (this.#connectionsMax < before) this.shrink();
    this.fill();
  }

  /** The number of open connections: busy, idle and tunnelling. */
  get connections(): number {
    return this.open.size + this.leaving.size;
  }

  /** The number of requests that wait for a connection. */
  get waiting(): number {
    return this.#queue.length;
  }

  /** The concurrency limit that overload has caused, and the requests that wait for it. */
  get limit(): HttpLimit | undefined {
    return this.#overload;
  }

  /** The number of active exchanges and tunnels, plus the waiting requests. It omits probes, which must not delay a drain. */
  get exchanges(): number {
    const queued = [...this.#queue.items()].filter(({ isProbe }) => !isProbe).length;
    const waiting = queued + (this.#overload?.waiting ?? 0);
    return this.#all().reduce((sum, { exchanges }) => sum + exchanges, waiting);
  }

  /** The number of request body bytes that wait to be sent to the server. */
  get bufferedBytes(): number {
    return this.#all().reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0);
  }

  /**
   * Sends a fully rewritten request to the server. On failure, the response is reset with one of these codes:
   * - `refused` if the connection fails or the server is ejected
   * - `limit` if the queue is full
   * - `timeout` if the server does not respond in time
   * - `broken` for any other failure
   */
  serve(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    movable?: MovableRequest,
  ): RequestReceiver {
    const mustStay = this.#mustStay(request, envelope);
    const admission = this.isStopped ? undefined : this.#ejection.admit(this.#nowMs, mustStay);
    if (admission === undefined) {
      this.count('turned-away');
      response.reset('refused');
      return discardBody;
    }
    const exchange = new UpstreamExchange(request, envelope, response, admission, this.#judge);
    if (this.options.sharedQueue !== undefined) exchange.movable = movable;
    this.#setTimeouts(exchange);
    if (this.followsHost) exchange.serverName = this.#serverNameOf(request);
    const overload = this.#overload;
    const nowMs = (exchange.sentAtMs = performance.now());
    if (overload === undefined || (overload.size < Infinity && isLongLived(request)))
      this.dispatch(exchange);
    else overload.admit(exchange, nowMs);
    return exchange;
  }

  /** See `SharingServer`. */
  accepts(exchange: UpstreamExchange): boolean {
    return this.#isTaking && (!exchange.asksForTunnel || this.takesUpgrades());
  }

  /** See `SharingServer`. */
  takeOver(exchange: UpstreamExchange): boolean {
    const serverName = this.followsHost ? this.#serverNameOf(exchange.request) : undefined;
    const connection =
      (exchange.asksForTunnel ? this.newConnection?.(serverName) : undefined) ??
      this.connectionWithRoom(serverName);
    // An HTTP/2 connection that is still opening may fail, or allow only one stream.
    if (connection === undefined || (connection.waiting ?? 0) > 0) return false;
    this.count('queue-moved');
    this.#overload?.moved(1);
    this.options.sharedQueue!.serverOf(exchange.envelope.instance)?.handedOver();
    const release = exchange.moveTo(
      this.options.instance!,
      this.#ejection.admit(this.#nowMs, true)!,
      this.#judge,
    );
    exchange.serverName = serverName;
    this.#setTimeouts(exchange);
    connection.begin(exchange);
    release();
    return true;
  }

  /** See `SharingServer`. */
  handedOver(): void {
    this.#overload?.moved(-1);
  }

  /** Opens a connection if there is room for one. An upgrade could not be retried on a stale idle connection. */
  protected newConnection?(serverName: string | undefined): Connection | undefined;

  /** Returns whether a connection of this pool can become another tunnel. */
  protected takesUpgrades(): boolean {
    return false;
  }

  /** Closes the connection reserved for a client ({@link Envelope.client}) after that client has disconnected. */
  abstract clientGone(client: string): void;

  /** Sends a request again after its connection could not carry it. */
  abstract resend(exchange: UpstreamExchange): void;

  /** Closes all connections; running exchanges end with `broken`. */
  async stop(): Promise<void> {
    this.isStopped = true;
    clearInterval(this.#sweeper);
    this.#probe?.cancel();
    for (const held of this.#overload?.all() ?? []) held.giveUp('refused');
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      next.giveUp('refused');
    }
    await Promise.all(this.#all().map((connection) => connection.close()));
    await this.#probePool?.stop();
  }

  // The following methods are called by the pool's connections.

  /** Returns the monotonic time in ms, as updated by the pool's periodic timeout check. */
  nowMs(): number {
    return this.#nowMs;
  }

  count(reason: string): void {
    this.options.counters.count('http_upstream', reason);
  }

  /** Records the final response to a request, whereas the passive health check takes the first, even a 1xx. */
  responded({ envelope }: UpstreamExchange, status: number, grpcStatus?: string): void {
    // A server may pass its probes while it fails every request.
    if (envelope === emptyEnvelope) return;
    const result = responseClass(effectiveStatus(status, grpcStatus));
    this.#countFailures(result === 'throttled' || result === 'failed');
  }

  /** Opens the socket of a new connection, and counts it against the file descriptor limit. */
  openSocket(
    protocol: 'http/1.1' | 'h2',
    serverName: string | undefined,
    options: Partial<TcpNetConnectOpts> = {},
  ): Socket {
    const { config, connectTls } = this.options;
    const { host, port } = config;
    const socket =
      connectTls?.(protocol, options, serverName) ??
      connect({ ...options, host, port, noDelay: true });
    this.options.descriptors?.track('outgoing', socket);
    if (serverName !== undefined) socket.once('connect', () => this.#namedSockets.add(socket));
    return socket;
  }

  /**
   * Returns whether the server has accepted the TCP connection of a socket whose server name a client chose. Any failure
   * of the handshake may then be due to the name: servers send an alert, present a default certificate, or just close.
   */
  mayFailByName(socket: Socket): boolean {
    return this.#namedSockets.has(socket);
  }

  /** Dispatches queued requests while connections have free capacity. */
  fill(): void {
    const { sharedQueue: shared, instance = '' } = this.options;
    while (!this.isStopped) {
      const next =
        shared?.isEmpty === false
          ? shared.nextFor(instance, this.#queue.items(), this.#isTaking)
          : this.#queue.oldest;
      if (next === undefined) return;
      const isOwn = next.movable === undefined || next.envelope.instance === instance;
      if (!(isOwn ? this.#sendQueued(next) : this.takeOver(next)))
        return this.overtake?.(this.#queue);
    }
  }

  #sendQueued(exchange: UpstreamExchange): boolean {
    const connection = this.connectionWithRoom(exchange.serverName);
    if (connection === undefined) return false;
    exchange.waiting!.leave();
    connection.begin(exchange);
    return true;
  }

  /** Dispatches the queued requests that can use a connection although the oldest one cannot. */
  protected overtake?(queue: UpstreamQueue<UpstreamExchange>): void;

  /** Stops giving requests to a connection. Its current requests continue. */
  leaves(connection: Connection): void {
    this.open.delete(connection);
    this.leaving.add(connection);
    this.fill();
  }

  /** Removes a connection that has closed. */
  gone(connection: Connection): void {
    this.open.delete(connection);
    this.leaving.delete(connection);
    this.fill();
  }

  reached(serverName: string | undefined): void {
    this.verifiedName = serverName;
    this.#isReachable = true;
    this.aliveAtMs = this.#nowMs;
  }

  /**
   * Counts a failed connection attempt. Logs only the first failure since the last successful connection.
   *
   * @param isAbsent true if the TCP connection failed, false if the server accepted it but does not speak HTTP/2
   */
  unreachable(error: Error, isAbsent: boolean): void {
    this.count(isAbsent ? 'unreachable' : 'not-http2');
    if (!this.#isReachable) return;
    this.#isReachable = false;
    const { config, log } = this.options;
    const { host, port } = config;
    const message = isAbsent
      ? 'Upstream HTTP server is unreachable; check that it is running at this host and port'
      : 'Upstream HTTP server does not speak HTTP/2: see application.http.protocol, or protocol in instances.defaults.http';
    log.warn({ error: error.message, host, port }, message);
  }

  /** Counts and logs an internal error. */
  defect(error: unknown): void {
    this.options.counters.count('http_defects', 'upstream');
    this.options.log.warn({ error }, 'Upstream HTTP connection failed');
  }

  /** Returns a connection with free capacity, opening a new one if the limits allow. */
  protected abstract connectionWithRoom(serverName: string | undefined): Connection | undefined;

  /** Takes one connection out of use without harm to its requests. Returns false if that is not possible yet. */
  protected abstract retireOne(): boolean;

  /** Retires the connections above `connectionsMax`, as far as that is possible yet. */
  protected shrink(): void {
    do this.isShrinking = this.open.size > this.#connectionsMax;
    while (this.isShrinking && this.retireOne());
  }

  /** Closes an idle connection and frees its slot at once. */
  protected discard(connection: Connection): void {
    this.open.delete(connection);
    void connection.close();
  }

  /** Whether `connectionsMax` and the file descriptor limit allow another connection. */
  protected mayConnect(): boolean {
    return (
      this.open.size < this.#connectionsMax + (this.isProbing ? 1 : 0) && this.#hasDescriptor()
    );
  }

  /**
   * Whether a file descriptor is available for a new connection. A pool's first connection is always allowed, so that
   * idle connections to other servers cannot make this server unreachable.
   */
  #hasDescriptor(): boolean {
    return (
      this.open.size + this.leaving.size === 0 ||
      this.options.descriptors?.hasRoom('outgoing') !== false
    );
  }

  /** Counts that a request has met a limit, and logs a warning at most once in `warningLimits.limitWarningMs`. */
  protected limitReached(reason: keyof typeof limitMessages, limit: number): void {
    this.count(reason);
    const { instance, config } = this.options;
    this.#limitWarning.warn(
      { instance, host: config.host, port: config.port, limit },
      limitMessages[reason],
    );
  }

  /** Sends an admitted request on a connection with free capacity, or queues it. */
  dispatch(exchange: UpstreamExchange): void {
    const connection = this.connectionWithRoom(exchange.serverName);
    if (connection === undefined) this.enqueue(exchange);
    else connection.begin(exchange);
  }

  /** Returns whether requests wait only for other handshakes. They then stay, so that a burst follows the weights. */
  protected isPacing?(): boolean;

  /** Returns whether an HTTP/2 server has as many requests as `streamsMax` allows. A probe may exceed that. */
  protected isAtStreamsMax?(): boolean;

  /** Queues a request for which no connection is free, or rejects it if the queue is full. */
  protected enqueue(exchange: UpstreamExchange): void {
    const { sharedQueue } = this.options;
    if (this.isPacing?.() === true) exchange.movable = undefined;
    if (sharedQueue?.divert(exchange) === true) return;
    // A request that only the soft limit holds back takes one of the unused places of `connectionsMax`.
    const extraPlaces = this.mayConnect() ? this.#connectionsMax - this.open.size : 0;
    if (extraPlaces > 0) this.count('soft-limit-reached');
    else this.#reportHardLimit();
    exchange.queuedAtMs ??= this.#nowMs;
    if (this.#queue.push(exchange, this.#nowMs, extraPlaces)) return sharedQueue?.add(exchange);
    this.#overflow(exchange);
  }

  /** Counts and logs the limit that makes a request wait. */
  #reportHardLimit(): void {
    const { config, descriptors } = this.options;
    if (this.isAtStreamsMax?.() === true) this.limitReached('streams-full', config.streamsMax!);
    else if (this.#hasDescriptor()) this.limitReached('connections-full', this.#connectionsMax);
    else descriptors?.reached('outgoing');
  }

  /** Rejects a request for which the queue has no room, unless a light server is free. */
  #overflow(exchange: UpstreamExchange): void {
    const { config, sharedQueue } = this.options;
    if (sharedQueue?.makeUrgent(exchange) === true) return;
    this.limitReached('queue-full', config.queueMax);
    exchange.giveUp('limit');
  }

  /** Returns a request to its place in the queue after the server has not kept its connection. */
  protected requeue(exchange: UpstreamExchange): void {
    exchange.dropped();
    if (exchange.isOver) return;
    if (this.isPacing?.() === true) exchange.movable = undefined;
    this.#queue.putBack(exchange, (exchange.queuedAtMs ??= this.#nowMs));
    this.options.sharedQueue?.add(exchange);
  }

  /** Lets the waiting requests try another instance, without counting that against this server's health. */
  protected failOverWaiting(): void {
    for (const waiting of [...this.#queue.items()])
      if (waiting.envelope.isLastAttempt !== true) waiting.giveUp('refused');
  }

  /** Offers the requests that have waited for long to the light servers too. */
  #markUrgent(): void {
    const { sharedQueue, config } = this.options;
    if (sharedQueue?.isEmpty !== false) return;
    const untilMs = this.#nowMs - config.timeouts.queueMs * sharedQueueLimits.weightedWaitShare;
    for (const exchange of this.#queue.items()) {
      if (exchange.queuedAtMs! > untilMs) return;
      if (exchange.waiting !== undefined) sharedQueue.makeUrgent(exchange);
    }
  }

  protected sweepQueue(): void {
    this.expire(this.options.config.timeouts.queueMs, (late) => late.giveUp('timeout'));
  }

  /** Removes and ends the requests that have waited in the queue for `waitedMs`. */
  protected expire(waitedMs: number, end: (late: UpstreamExchange) => void): void {
    for (;;) {
      const late = this.#queue.shiftOlder(this.#nowMs - waitedMs);
      if (late === undefined) break;
      this.count('queue-timeout');
      try {
        end(late);
      } catch (error) {
        this.defect(error);
      }
    }
  }

  /** Whether the server takes requests that wait at other servers. */
  get #isTaking(): boolean {
    if (this.isStopped || this.#ejection.isEjected) return false;
    return (
      this.#failures < sharedQueueLimits.failuresMax &&
      (this.#overload?.size ?? Infinity) === Infinity
    );
  }

  #countFailures(hasFailed: boolean): void {
    this.#failures = hasFailed ? this.#failures + 1 : 0;
    if (
      this.#failures === sharedQueueLimits.failuresMax &&
      this.options.sharedQueue?.isEmpty === false
    )
      this.count('queue-withheld');
  }

  #setTimeouts(exchange: UpstreamExchange): void {
    const { envelope, request } = exchange;
    exchange.timeouts = this.#timeoutsOf?.(addressedBy(envelope.contextRoot ?? request.target));
  }

  #serverNameOf({ headers }: RequestHead): string {
    const { tls, host } = this.options.config;
    return serverNameOfHost(headers.get('host')) ?? tls?.serverName ?? host;
  }

  #mustStay(request: RequestHead, envelope: Envelope): boolean {
    if (this.#check?.isOnlyAvoided === true && !isFreeChoice(envelope.reason)) return true;
    return (
      envelope.isLastAttempt === true ||
      (this.#ejection.cause === 'status' && this.#staysDespiteStatus(request, envelope))
    );
  }

  /**
   * Returns whether a request goes to this server although a status has ejected it. The server is still running, so the
   * calls and connections of a routing key are still there, and a failover of single requests would split them.
   * A session without either moves as a whole, including its next WebSocket.
   */
  #staysDespiteStatus({ framing }: RequestHead, envelope: Envelope): boolean {
    const { reason } = envelope;
    const isKeyed = reason === 'rule' || reason === 'plugin' || reason === 'claim';
    const digest = lastingKey(envelope);
    const isActive =
      digest !== '' && (this.options.isKeyActive?.(digest) ?? framing.kind === 'tunnel');
    return isKeyed || isActive || this.options.hasAlternative?.() !== true;
  }

  /** Sends a probe even if the pool is full, as the pool of a hung server soon is. */
  #dispatchProbe(exchange: UpstreamExchange): void {
    this.isProbing = true;
    const connection = this.connectionWithRoom(exchange.serverName);
    this.isProbing = false;
    if (connection === undefined) this.dispatch(exchange);
    else connection.begin(exchange);
  }

  #createOverloadQueue(): OverloadQueue<UpstreamExchange> {
    const { counters } = this.options;
    const { timeouts } = this.options.config;
    // Without the limit, this many requests could be at the server or wait for a connection.
    const queueMax = (): number => this.#queue.lengthMax + this.#connectionsMax;
    return new OverloadQueue<UpstreamExchange>({
      get queueMax(): number {
        return queueMax();
      },
      get waitMsMax(): number {
        return Math.max(timeouts.queueMs, timeouts.responseMs * concurrencyLimits.waitShare);
      },
      send: (exchange, nowMs) => {
        exchange.sentAtMs = nowMs;
        if (this.isStopped) exchange.giveUp('refused');
        else this.dispatch(exchange);
      },
      reject: (exchange, reason) => {
        const { reason: routedBy } = exchange.envelope;
        const isFree = routedBy === 'fallback' || isFreeChoice(routedBy);
        counters.count('http_overload_rejections', isFree ? 'all-full' : 'owner-full');
        this.count(reason);
        try {
          exchange.giveUp(reason === 'queue-full' ? 'limit' : 'timeout');
        } catch (error) {
          this.defect(error);
        }
      },
      changed: (change) => {
        if (change === 'began') this.limitReached('overload-limited', this.#overload!.size);
        else this.count(change === 'calm' ? 'overload-ended' : 'overload-lifted');
      },
    });
  }

  /** Lets the requests that wait for an overloaded server fail over once it is ejected, as new requests do. */
  #failOverHeld(): void {
    if (this.#overload === undefined || !this.#ejection.isEjected) return;
    for (const held of this.#overload.all()) {
      if (!this.#mustStay(held.request, held.envelope)) held.giveUp('refused');
    }
  }

  #createCheck(): HttpHealth | undefined {
    const { health, otherServers } = this.options;
    const others = (): HttpHealth[] => otherServers?.().flatMap((it) => it.#check ?? []) ?? [];
    return health && new HttpHealth(health, this.#ejection, others);
  }

  #createProbe(): UpstreamHttpProbe | undefined {
    const { config, instance, log, createPoolAt } = this.options;
    if (this.#check === undefined) return undefined;
    return new UpstreamHttpProbe({
      config,
      instance,
      log,
      health: this.#check,
      ejection: this.#ejection,
      count: (reason) => this.count(reason),
      dispatch: (exchange, port) => {
        if (port !== config.port) this.#probePool ??= createPoolAt?.(port, this.options.config);
        (this.#probePool ?? this).#dispatchProbe(exchange);
      },
    });
  }

  #all(): Connection[] {
    return [...this.open, ...this.leaving];
  }

  protected sweep(): void {
    this.#nowMs = performance.now();
    this.#probe?.sweep(this.#nowMs);
    if (this.isDown !== this.#wasDown || this.isDraining !== this.#wasDraining)
      this.options.healthChanged?.();
    this.#wasDown = this.isDown;
    this.#wasDraining = this.isDraining;
    // The health check decides when an ejected server is fit again.
    if (this.#ejection.isEjected) this.#failures = 0;
    this.#markUrgent();
    this.sweepQueue();
    this.#failOverHeld();
    this.#overload?.sweep(this.#nowMs);
    for (const connection of this.#all()) connection.sweep();
    if (this.isShrinking) this.shrink();
    // Connections outside this pool may have freed file descriptors.
    this.fill();
  }
}

/** Returns whether {@link UpstreamHttpPool.setLimits} can take a pool from one configuration to the other. */
export function differsOnlyInLimits(one: UpstreamHttpConfig, other: UpstreamHttpConfig): boolean {
  const ignored = { timeouts: 0, connectionsMax: 0, queueMax: 0 };
  return isDeepStrictEqual({ ...one, ...ignored }, { ...other, ...ignored });
}

/**
 * Returns the address of the client of a failed request. An upgrade request is no evidence, because after a deployment
 * every stale browser tab may ask for a WebSocket path that the server drops. Neither is a handshake for a server name
 * that the client chose.
 */
function witnessOf(exchange: UpstreamExchange): string | undefined {
  const isHandshake = exchange.serverName !== undefined && !exchange.wasSent;
  return exchange.asksForTunnel || isHandshake ? undefined : exchange.client;
}

/** Returns whether the client decides how long a request lasts: a WebSocket, an event stream or a large upload. */
function isLongLived(request: RequestHead): boolean {
  const { framing, method } = request;
  if (framing.kind === 'length' && framing.bytes > httpLimits.replayBytesMax) return true;
  // Most gRPC calls are short, and only their response time tells them from streams.
  return method !== 'POST' && asksForConnection(request);
}

/** Returns what the end of a request, or the start of its response, shows about the load of the server. */
function outcomeOf(exchange: UpstreamExchange, verdict: Verdict, status: number): Outcome {
  if (!exchange.wasSent || !exchange.isRequestComplete || exchange.asksForTunnel) return 'failed';
  if (status > 0) return responseClass(status) === 'failed' ? 'failed' : 'served';
  return exchange.isCancelled || verdict === 'silent' ? 'abandoned' : 'failed';
}
