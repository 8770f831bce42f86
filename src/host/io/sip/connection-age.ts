import type { TransportContext } from './transport-context.ts';

/** Tracks when a connection was opened and last used, to enforce its idle timeout and maximum lifetime. */
export class ConnectionAge {
  readonly #context: TransportContext;
  readonly #openedMs: number;
  #activeMs: number;
  #messageMs: number;
  #pingedMs = -Infinity;
  /** Whether the connection has carried a call or a registration. */
  #isReliedOn = false;

  constructor(context: TransportContext) {
    this.#context = context;
    this.#openedMs = context.now();
    this.#activeMs = this.#openedMs;
    this.#messageMs = this.#openedMs;
  }

  /** Records any traffic, including keep-alives, and returns the current time. */
  active(): number {
    this.#activeMs = this.#context.now();
    return this.#activeMs;
  }

  /**
   * Records a SIP message in either direction.
   * @param startsReliance whether the message shows that a call or a registration may depend on the connection
   */
  message(startsReliance = false): void {
    this.#messageMs = this.active();
    this.#isReliedOn ||= startsReliance;
  }

  /** Whether the connection has had no traffic for longer than the idle timeout. */
  isIdle(nowMs: number): boolean {
    return nowMs - this.#activeMs > this.#context.connections.idleMs;
  }

  /**
   * Returns whether a keep-alive ping is due, and records it. Pings stop when the connection is no longer in use, so
   * that their pongs do not keep it open forever.
   */
  takePing(nowMs: number): boolean {
    const { connections, limits } = this.#context;
    const isInUse = nowMs - this.#messageMs < connections.idleMs || this.#mayBeNeeded(nowMs);
    const quietMs = nowMs - Math.max(this.#messageMs, this.#pingedMs);
    if (!isInUse || quietMs < limits.pingIntervalMs) return false;
    this.#pingedMs = nowMs;
    return true;
  }

  /**
   * A call sends no SIP between its ACK and its BYE, and a NAT or firewall may not let a new connection through for the
   * BYE. The end of a call is not tracked, because its BYE may take another connection. A registered phone may be
   * as quiet for an hour, and gets its calls only on this connection.
   */
  #mayBeNeeded(nowMs: number): boolean {
    return this.#isReliedOn && nowMs - this.#messageMs <= this.#context.limits.callIdleMs;
  }

  /**
   * Returns the reason to close the connection now, if any. The maximum lifetime makes clients reconnect, so that a
   * restarted peer gets its share of them. It need not be exact, so closing waits for a period without SIP messages,
   * when no transaction is likely to be active.
   */
  overdue(nowMs: number): 'idle' | 'lifetime' | undefined {
    const { connections, limits } = this.#context;
    if (this.isIdle(nowMs) && !this.#mayBeNeeded(nowMs)) return 'idle';
    const overMs = nowMs - this.#openedMs - connections.lifetimeMs;
    if (connections.lifetimeMs === 0 || overMs <= 0) return undefined;
    const isQuiet = nowMs - this.#messageMs >= limits.quietMs;
    return isQuiet || overMs > limits.lifetimeGraceMs ? 'lifetime' : undefined;
  }
}
