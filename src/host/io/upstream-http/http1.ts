import type { UpstreamHttpConfig } from '../../config/config.ts';
import type { ContextRoot } from '../../../proxy/http-proxy/context-root.ts';
import { httpLimits, httpTimeouts } from '../../../protocol/http/limits.ts';
import type { UpstreamExchange } from './exchange.ts';
import { type Rejection, UpstreamHttpConnection } from './http1-connection.ts';
import { softLimits } from './limits.ts';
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
  #fullSinceMs = 0;

  constructor(options: UpstreamHttp1Options) {
    super(options);
    this.#tunnelsMax = options.tunnelsMax ?? (() => httpLimits.upstreamTunnelsMax);
    const limits = { ...softLimits, ...options.softLimits };
    this.#newSoftLimit = () =>
      new SoftLimit(limits, {
        isTls: options.connectTls !== undefined,
        nowMs: () => this.nowMs(),
        size: () => this.connections,
        tunnels: () => this.tunnels,
        sharers: options.sharers ?? (() => 0),
        raised: () => this.count('soft-limit-raised'),
      });
    if (options.config.connectionsMax === undefined) this.#softLimit = this.#newSoftLimit();
  }

  override setLimits(config: UpstreamHttpConfig, contextRoots?: readonly ContextRoot[]): void {
    if (config.connectionsMax === undefined) this.#softLimit ??= this.#newSoftLimit();
    else this.#softLimit = undefined;
    super.setLimits(config, contextRoots);
  }

  override get warning(): string | undefined {
    const soft = this.#softLimit;
    if (soft?.isFull !== true || this.waiting === 0) return super.warning;
    const { instance, config } = this.options;
    return `the HTTP server of ${instance ?? config.host} accepts no further connections, so requests wait; raise its connection limit, or set connectionsMax below it`;
  }

  /** The number of connections that carry a tunnel. */
  get tunnels(): number {
    return this.leaving.size;
  }

  /** Calls `proceed` when a request may be written to a connection that has just connected. */
  connected(
    connection: UpstreamHttpConnection,
    exchange: UpstreamExchange | undefined,
    proceed: () => void,
  ): void {
    if (this.#softLimit === undefined) return proceed();
    const isRepeatable = exchange === undefined || (exchange.isRepeatable && !exchange.wasSent);
    this.#softLimit.connected(connection, isRepeatable, () => {
      proceed();
      this.fill();
    });
    this.fill();
  }

  /** Handles a new connection that the server has not kept. Returns whether its request now waits for another one. */
  rejected(
    connection: UpstreamHttpConnection,
    exchange: UpstreamExchange,
    how: Rejection,
  ): boolean {
    const soft = this.#softLimit;
    if (soft === undefined || this.isStopped) return false;
    this.open.delete(connection);
    soft.remove(connection);
    if (soft.working === 0 || (how === 'refused' && !this.#mayRefuseAsFull())) {
      soft.value = Infinity;
      // The waiting requests would otherwise find out only `connectingMax` at a time that the server is down.
      if (how === 'refused') this.expire(0, (late) => late.fail('refused'));
      return false;
    }
    if (how === 'dropped') {
      soft.dropped();
      if (!exchange.isRepeatable || (soft.isFull ? !exchange.canMove : exchange.wasResent))
        return false;
    } else {
      if (!soft.isFull) this.#fullSinceMs = this.nowMs();
      soft.rejected(how === 'refused');
      exchange.hasMetFullServer = true;
      this.limitReached('soft-limit-held', soft.working);
    }
    this.requeue(exchange);
    return true;
  }

  /** Takes back a connection that is ready for another request. */
  free(connection: UpstreamHttpConnection): void {
    const { client } = connection;
    if (client === '' || (client !== undefined && this.#loggedIn.has(client))) {
      void connection.close();
      return;
    }
    if (client === undefined) this.#idle.push(connection);
    else this.#loggedIn.set(client, connection);
    if (this.isShrinking) this.shrink();
    const pausing = this.#softLimit?.freed();
    if (pausing !== undefined && client === undefined && this.waiting === 0)
      this.#endPause(pausing);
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
    this.#softLimit?.remove(connection);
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
    } else if (!this.takesUpgrades()) {
      this.limitReached('tunnels-full', this.#tunnelsMax());
      exchange.giveUp('limit');
    } else if (this.#hasRoom()) {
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
    if (this.#hasRoom()) return this.#connect(serverName);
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

  protected override newConnection(serverName?: string): UpstreamHttpConnection | undefined {
    return this.#hasRoom() ? this.#connect(serverName) : undefined;
  }

  protected override isPacing(): boolean {
    return this.#softLimit?.isFull === false && this.mayConnect();
  }

  protected override takesUpgrades(): boolean {
    return this.tunnels < this.#tunnelsMax();
  }

  protected override retireOne(): boolean {
    const [client = ''] = this.#loggedIn.keys();
    const idle = this.#idle.shift() ?? this.#takeLoggedIn(client);
    if (idle !== undefined) this.discard(idle);
    return idle !== undefined;
  }

  protected override sweepQueue(): void {
    const soft = this.#softLimit;
    if (soft === undefined || !this.mayConnect()) return super.sweepQueue();
    // Long polls or downloads may occupy a full server for hours, while another instance has room.
    const stuckMs = this.nowMs() - Math.max(this.respondedAtMs, this.#fullSinceMs);
    if (
      soft.isHeld &&
      stuckMs >= httpTimeouts.upstreamQueueMs &&
      this.options.hasAlternative?.() === true
    )
      this.failOverWaiting();
    // The configured timeout is meant for a pool that has reached `connectionsMax`, so here it only lengthens the wait.
    const { queueMs } = this.options.config.timeouts;
    this.expire(Math.max(queueMs, soft.limits.queueMsMin), (late) => late.giveUp('timeout'));
  }

  protected override sweep(): void {
    super.sweep();
    this.#softLimit?.sweep();
  }

  /** Closes a connection in its pause, so that its request takes the connection that has become free. */
  #endPause(connection: UpstreamHttpConnection): void {
    const exchange = connection.detach();
    this.#softLimit?.remove(connection);
    this.discard(connection);
    if (exchange !== undefined) this.requeue(exchange);
  }

  #hasRoom(): boolean {
    return (this.#softLimit?.hasRoom !== false || this.isProbing) && this.mayConnect();
  }

  /** Returns whether closing a connection is the only way to make room for another, and is enough. */
  #lacksOneSlot(): boolean {
    const soft = this.#softLimit;
    return !this.mayConnect() || (soft?.isHeld === true && soft.working === soft.value);
  }

  /**
   * Returns whether a request waits after a refused or timed-out connection. A server that shuts down also refuses
   * connections while it finishes its requests, so the request fails over if it can.
   */
  #mayRefuseAsFull(): boolean {
    const isAlive = this.nowMs() - this.aliveAtMs < httpTimeouts.upstreamQueueMs;
    return isAlive && this.options.hasAlternative?.() !== true;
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
    this.#softLimit?.opened(connection);
    return connection;
  }
}
