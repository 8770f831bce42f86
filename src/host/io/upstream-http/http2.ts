import type { UpstreamHttpConfig } from '../../config/config.ts';
import type { ContextRoot } from '../../../proxy/http-proxy/context-root.ts';
import { upstreamHttp2Limits } from './limits.ts';
import type { UpstreamExchange } from './exchange.ts';
import { UpstreamHttp } from './http1.ts';
import { type UpstreamHttpOptions, UpstreamHttpPool } from './pool.ts';
import { type UpstreamHttp2Limits, UpstreamHttp2Session } from './http2-session.ts';
import type { UpstreamQueue } from './queue.ts';

export interface UpstreamHttp2Options extends UpstreamHttpOptions {
  /** Overrides for the limits on HTTP/2 connections to the server. Default `upstreamHttp2Limits`. */
  readonly limits?: Partial<UpstreamHttp2Limits>;
}

/**
 * The connection pool for an upstream HTTP/2 server, over TLS by ALPN (RFC 9113 section 3.2) or in cleartext with prior
 * knowledge (h2c, section 3.3).
 * Requests share sessions, and a new session opens only when the existing ones have reached their stream limit.
 */
export class UpstreamHttp2 extends UpstreamHttpPool<UpstreamHttp2Session> {
  readonly #limits: UpstreamHttp2Limits;
  /** The HTTP/1.1 connections for WebSocket upgrades, which HTTP/2 lacks. Only ALPN lets one port serve both versions. */
  readonly #upgrades: UpstreamHttp | undefined;

  constructor(options: UpstreamHttp2Options) {
    super(options);
    this.#limits = { ...upstreamHttp2Limits, ...options.limits };
    const { config, instance, connectTls, counters, log, descriptors } = options;
    this.#upgrades =
      connectTls && new UpstreamHttp({ config, instance, connectTls, counters, log, descriptors });
  }

  override get exchanges(): number {
    return super.exchanges + (this.#upgrades?.exchanges ?? 0);
  }

  override dispatch(exchange: UpstreamExchange): void {
    if (this.#upgrades !== undefined && exchange.asksForTunnel) this.#upgrades.dispatch(exchange);
    else super.dispatch(exchange);
  }

  override setLimits(config: UpstreamHttpConfig, contextRoots?: readonly ContextRoot[]): void {
    super.setLimits(config, contextRoots);
    this.#upgrades?.setLimits(config);
  }

  override async stop(): Promise<void> {
    await Promise.all([super.stop(), this.#upgrades?.stop()]);
  }

  override get waiting(): number {
    return [...this.open].reduce((sum, { waiting }) => sum + waiting, super.waiting);
  }

  override clientGone(): void {
    // HTTP/2 has no connection-based authentication, so no connection belongs to a single client.
  }

  /** Dispatches a request again after its HTTP/2 connection could not carry it. */
  override resend(exchange: UpstreamExchange): void {
    if (exchange.isOver) return;
    if (this.isStopped) exchange.giveUp('refused');
    else this.dispatch(exchange);
  }

  /**
   * Returns an HTTP/2 connection that can take a request. It prefers the oldest ready one, so that newer ones become
   * idle and close, and otherwise uses one that is still opening.
   */
  protected override connectionWithRoom(
    serverName: string | undefined,
  ): UpstreamHttp2Session | undefined {
    if (this.isAtStreamsMax()) return undefined;
    let opening: UpstreamHttp2Session | undefined;
    for (const session of this.open) {
      if (session.serverName !== serverName || !session.hasRoom) continue;
      if (session.isReady) return session;
      opening ??= session;
    }
    if (opening !== undefined) return opening;
    return this.mayConnect() || this.#makeRoomFor(serverName)
      ? this.#connect(serverName)
      : undefined;
  }

  protected override mayConnect(): boolean {
    return !this.isAtStreamsMax() && super.mayConnect();
  }

  protected override isAtStreamsMax(): boolean {
    const { streamsMax } = this.options.config;
    if (streamsMax === undefined || this.isProbing) return false;
    const sessions = [...this.open, ...this.leaving];
    return sessions.reduce((sum, { load }) => sum + load, 0) >= streamsMax;
  }

  protected override overtake(queue: UpstreamQueue<UpstreamExchange>): void {
    if (!this.followsHost) return;
    const free = [...this.open].filter(({ hasRoom }) => hasRoom);
    if (free.length === 0) return;
    const byName = new Map(free.map((session) => [session.serverName, session]));
    for (const exchange of queue.items()) {
      if (this.isAtStreamsMax()) return;
      const session = byName.get(exchange.serverName);
      if (session?.hasRoom !== true || exchange.waiting === undefined) continue;
      exchange.waiting.leave();
      session.begin(exchange);
    }
  }

  /** Closes idle HTTP/2 connections of other server names until a new one fits. Returns whether it does. */
  #makeRoomFor(serverName: string | undefined): boolean {
    if (!this.followsHost) return false;
    for (const session of this.open) {
      if (session.serverName === serverName || !session.isReady || session.load > 0) continue;
      this.discard(session);
      if (this.mayConnect()) return true;
    }
    return false;
  }

  protected override retireOne(): boolean {
    const newest = [...this.open].findLast(({ isReady }) => isReady);
    newest?.leave();
    return newest !== undefined;
  }

  #connect(serverName: string | undefined): UpstreamHttp2Session {
    this.count('connect');
    const session = new UpstreamHttp2Session(this.options.config, this.#limits, this, serverName);
    this.open.add(session);
    return session;
  }
}
