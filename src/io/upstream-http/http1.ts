import type { UpstreamHttpConfig } from '../../config/config.ts';
import type { ContextRoot } from '../../http-proxy/context-root.ts';
import { httpLimits } from '../../http/limits.ts';
import type { UpstreamExchange } from './exchange.ts';
import { UpstreamHttpConnection } from './http1-connection.ts';
import { softLimits, tlsSoftLimits } from './limits.ts';
import { type UpstreamHttpOptions, UpstreamHttpPool } from './pool.ts';
import { SoftLimit, type SoftLimits } from './soft-limit.ts';

export interface UpstreamHttp1Options extends UpstreamHttpOptions {
  /** Returns the maximum number of concurrent tunnels. Default `httpLimits.upstreamTunnelsMax`. */
  readonly tunnelsMax?: () => number;
  /** Returns the number of other processes that deliver to the same server. Default 0. */
  readonly sharers?: () => number;
  /** Overrides for the constants of the soft limit. Default `softLimits`. */
  readonly softLimits?: Partial<SoftLimits>;
}

/**
 * The connection pool for an upstream HTTP/1.1 server. A connection carries one request at a time. A connection that
 * becomes a tunnel leaves the pool, so that requests do not wait for the tunnel to end.
 */
export class UpstreamHttp extends UpstreamHttpPool<UpstreamHttpConnection> {
  readonly #tunnelsMax: () => number;
  /** The idle connections. They are reused last in, first out, so that surplus connections reach their idle timeout. */
  readonly #idle: UpstreamHttpConnection[] = [];
  /** The idle connections that are authenticated for one client, indexed by {@link UpstreamHttpConnection.client}. */
  readonly #loggedIn = new Map<string, UpstreamHttpConnection>();
  /** The authenticated connection that is closing to free its slot. No other is closed until it has gone. */
  #evicted: UpstreamHttpConnection | undefined;
  /** Undefined if the configuration sets `connectionsMax`. */
  #softLimit: SoftLimit<UpstreamHttpConnection> | undefined;
  readonly #newSoftLimit: () => SoftLimit<UpstreamHttpConnection>;

  constructor(options: UpstreamHttp1Options) {
    super(options);
    this.#tunnelsMax = options.tunnelsMax ?? (() => httpLimits.upstreamTunnelsMax);
    this.#newSoftLimit = () =>
      this.#createSoftLimit(
        { ...softLimits, ...(options.connectTls && tlsSoftLimits), ...options.softLimits },
        options.sharers ?? (() => 0),
      );
    if (options.config.connectionsMax === undefined) this.#softLimit = this.#newSoftLimit();
  }

  override setLimits(config: UpstreamHttpConfig, contextRoots?: readonly ContextRoot[]): void {
    if (config.connectionsMax === undefined) {
      this.#softLimit ??= this.#newSoftLimit();
    } else {
      this.#softLimit?.cancel();
      this.#softLimit = undefined;
    }
    super.setLimits(config, contextRoots);
  }

  /** The number of connections that carry a tunnel. */
  get tunnels(): number {
    return this.leaving.size;
  }

  /** Takes back a connection that is ready for another request. */
  free(connection: UpstreamHttpConnection): void {
    if (connection.isUnderTest) return this.#softLimit?.connected(connection);
    const { client } = connection;
    if (client === '' || (client !== undefined && this.#loggedIn.has(client))) {
      void connection.close();
      return;
    }
    if (client === undefined) this.#idle.push(connection);
    else this.#loggedIn.set(client, connection);
    if (this.isShrinking) this.shrink();
    this.fill();
  }

  override clientGone(client: string): void {
    void this.#takeLoggedIn(client)?.close();
  }

  /** Resends a request whose keep-alive connection was stale. It uses a new connection, which cannot be stale. */
  override resend(exchange: UpstreamExchange): void {
    this.count('stale');
    if (this.isStopped) exchange.giveUp('refused');
    else this.#connect(exchange.serverName).begin(exchange);
  }

  override gone(connection: UpstreamHttpConnection): void {
    if (connection.isUnderTest) this.#softLimit?.closed(connection);
    const at = this.#idle.indexOf(connection);
    if (at >= 0) this.#idle.splice(at, 1);
    const { client = '' } = connection;
    if (this.#loggedIn.get(client) === connection) this.#loggedIn.delete(client);
    if (this.#evicted === connection) this.#evicted = undefined;
    super.gone(connection);
  }

  override dispatch(exchange: UpstreamExchange): void {
    const { client } = exchange.envelope;
    const own = client === undefined ? undefined : this.#takeOwn(client, exchange.serverName);
    if (own?.isUsable === true) {
      own.begin(exchange);
    } else if (!exchange.asksForTunnel) {
      super.dispatch(exchange);
    } else if (this.leaving.size >= this.#tunnelsMax()) {
      this.limitReached('tunnels-full', this.#tunnelsMax());
      exchange.giveUp('limit');
    } else if (this.#mayConnectUntested()) {
      // Send an upgrade request on a new connection. An idle connection would be lost to the pool as a tunnel, and if
      // the server had already closed it, the upgrade could not be retried.
      this.#connect(exchange.serverName).begin(exchange);
    } else {
      super.dispatch(exchange);
    }
  }

  protected override connectionWithRoom(
    serverName: string | undefined,
  ): UpstreamHttpConnection | undefined {
    let idle = this.#takeIdle(serverName);
    while (idle?.isUsable === false) idle = this.#takeIdle(serverName);
    if (idle !== undefined) return idle;
    if (this.#mayConnectUntested()) return this.#connect(serverName);
    // Any remaining idle connection has another server name, and gives up its slot.
    if (this.#idle.length > 0 && this.retireOne()) return this.#connect(serverName);
    if (this.#evicted !== undefined || !this.#lacksOneSlot()) return undefined;
    // Close the authenticated connection that has been idle longest, to free its slot. Its client must authenticate
    // again.
    const [longest] = this.#loggedIn.keys();
    if (longest !== undefined) this.#evicted = this.#takeLoggedIn(longest);
    void this.#evicted?.close();
    return undefined;
  }

  protected override retireOne(): boolean {
    const [client = ''] = this.#loggedIn.keys();
    const idle = this.#idle.shift() ?? this.#takeLoggedIn(client);
    if (idle !== undefined) this.discard(idle);
    return idle !== undefined;
  }

  protected override enqueue(exchange: UpstreamExchange): void {
    super.enqueue(exchange);
    this.#softLimit?.queued();
  }

  protected override sweepQueue(): void {
    const soft = this.#softLimit;
    if (soft === undefined || !this.mayConnect()) return super.sweepQueue();
    // The configured timeout is meant for a pool that has reached `connectionsMax`, so here it only lengthens the wait.
    const { queueMs } = this.options.config.timeouts;
    const silentMs = Math.max(queueMs, soft.limits.silentMsMin);
    // A dead host fails the tests just as a full server does, but it sends no responses either.
    if (soft.isHeld && this.nowMs() - this.aliveAtMs >= silentMs)
      this.expire(silentMs, (late) => late.fail('refused'));
    this.expire(Math.max(queueMs, soft.limits.queueMsMin), (late) => late.giveUp('timeout'));
  }

  protected override sweep(): void {
    super.sweep();
    this.#softLimit?.sweep();
  }

  #mayConnectUntested(): boolean {
    return (this.#softLimit?.hasRoom !== false || this.isProbing) && this.mayConnect();
  }

  /** Returns whether closing a connection is the only way to make room for another, and is enough. */
  #lacksOneSlot(): boolean {
    const soft = this.#softLimit;
    return !this.mayConnect() || (soft?.isHeld === true && this.open.size === soft.value);
  }

  #createSoftLimit(limits: SoftLimits, sharers: () => number): SoftLimit<UpstreamHttpConnection> {
    const soft = new SoftLimit<UpstreamHttpConnection>(limits, {
      nowMs: () => this.nowMs(),
      waiting: () => this.waiting,
      size: () => this.open.size,
      sharers,
      // The name of a waiting request may be unknown to the server, which would then seem to be full.
      connect: () => (this.mayConnect() ? this.#connect(this.verifiedName) : undefined),
      passed: (connections) => {
        this.count('soft-limit-raised');
        this.#idle.push(...connections);
        // A short request would otherwise wait until thousands of earlier long polls have got their connections.
        this.fillWithNewest(Math.floor(connections.length / 2));
        this.fill();
      },
      failed: () => {
        if (!this.isStopped) this.limitReached('soft-limit-held', soft.value);
        this.fill();
      },
    });
    return soft;
  }

  #takeIdle(serverName: string | undefined): UpstreamHttpConnection | undefined {
    if (!this.followsHost) return this.#idle.pop();
    const at = this.#idle.findLastIndex((idle) => idle.serverName === serverName);
    return at < 0 ? undefined : this.#idle.splice(at, 1)[0];
  }

  /** Takes a client's authenticated connection. A client has only one, so one with another server name is closed. */
  #takeOwn(client: string, serverName: string | undefined): UpstreamHttpConnection | undefined {
    const own = this.#takeLoggedIn(client);
    if (own === undefined || own.serverName === serverName) return own;
    this.discard(own);
    return undefined;
  }

  #takeLoggedIn(client: string): UpstreamHttpConnection | undefined {
    const connection = this.#loggedIn.get(client);
    this.#loggedIn.delete(client);
    return connection;
  }

  #connect(serverName: string | undefined): UpstreamHttpConnection {
    this.count('connect');
    const { timeouts } = this.options.config;
    const connection = new UpstreamHttpConnection(
      (onread) => this.openSocket('http/1.1', serverName, { allowHalfOpen: true, onread }),
      timeouts,
      this,
      serverName,
    );
    this.open.add(connection);
    return connection;
  }
}
