import type { softLimits } from './limits.ts';

/*
 * Decides when a pool without a configured `connectionsMax` may open another HTTP/1.1 connection, and when it may write
 * to that connection.
 *
 * There is no limit until the server rejects a new connection while others work. The limit is then the number of the
 * other connections, and further requests wait in the pool's queue. After `retryMs` the oldest request tries a new
 * connection, and each one that the server keeps allows two more.
 *
 * A full server may accept a connection and close it at once. A POST that was written to that connection is lost,
 * because a proxy must not repeat it (RFC 9110 section 9.2.2). Where the server may be full, a request therefore pauses
 * before it is written, so that the close arrives first. A busy server closes late, so the pause is longer in a burst.
 */

export type SoftLimits = Readonly<Record<keyof typeof softLimits, number>>;

/** The pool as its soft limit uses it. */
export interface SoftLimitPool {
  readonly isTls: boolean;
  nowMs(): number;
  /** Returns the number of connections, including tunnels and those that are still opening. */
  size(): number;
  tunnels(): number;
  /** Returns the number of other processes that deliver to the same server. */
  sharers(): number;
  /** Called when the server has kept a connection above the limit. */
  raised(): void;
}

/** The number of connections that a full server has accepted, and the connections that it has yet to accept. */
export class SoftLimit<Connection extends object> {
  readonly limits: SoftLimits;
  /** Infinity unless the server has lately been full. */
  value = Infinity;
  readonly #pool: SoftLimitPool;
  /** The connections that are connecting, each with the size that it gave the pool. */
  readonly #connecting = new Map<Connection, number>();
  readonly #pausing = new Set<Connection>();
  readonly #pausingLong = new Set<Connection>();
  #rejectedAtMs = -Infinity;
  #wasRefused = false;
  #freedAtMs = -Infinity;
  #droppedAtMs = -Infinity;
  #sweptSize = 0;
  /** A size that the pool had before the previous sweep. A burst is a growth beyond it. */
  #settledSize = 0;

  constructor(limits: SoftLimits, pool: SoftLimitPool) {
    this.limits = limits;
    this.#pool = pool;
  }

  get isFull(): boolean {
    return this.value !== Infinity;
  }

  /**
   * Whether the limit cannot rise for now. A large pool that is getting connections back does not try a new one: a full
   * nginx makes room for it by closing keep-alive connections, and a POST may be on its way to one of them.
   */
  get isHeld(): boolean {
    const freedAtMs = this.value >= this.limits.initial ? this.#freedAtMs : -Infinity;
    return (
      this.isFull &&
      this.#pool.nowMs() - Math.max(this.#rejectedAtMs, freedAtMs) < this.limits.retryMs
    );
  }

  /** The number of connections that are past their handshake and their pause. */
  get working(): number {
    return this.#pool.size() - this.#connecting.size - this.#pausing.size;
  }

  /** Whether the pool may open a connection for a request. */
  get hasRoom(): boolean {
    const { initial, connectingMax } = this.limits;
    const size = this.#pool.size();
    if ((size >= initial || this.#pool.isTls) && this.#connecting.size >= connectingMax)
      return false;
    return size < this.value || (!this.isHeld && size - this.working <= this.working - this.value);
  }

  opened(connection: Connection): void {
    this.#connecting.set(connection, this.#pool.size());
  }

  /**
   * Calls `proceed` when a request may be written to a connection that has just connected.
   * @param isRepeatable whether the request can be sent again if the server closes the connection
   */
  connected(connection: Connection, isRepeatable: boolean, proceed: () => void): void {
    const { initial, pauseMs, longPauseMs, connectingMax } = this.limits;
    const rank = this.#connecting.get(connection) ?? 0;
    this.#connecting.delete(connection);
    const end = (): void => {
      this.remove(connection);
      if (rank > this.value) this.#pool.raised();
      proceed();
    };
    const mayBeFull = this.isFull || this.#pool.nowMs() - this.#droppedAtMs < longPauseMs;
    const isAtRisk = !isRepeatable && rank * (this.#pool.sharers() + 1) > initial;
    // A TLS handshake has already shown that the server keeps the connection.
    if (this.#pool.isTls || !(mayBeFull || isAtRisk)) return end();
    this.#pause(connection, pauseMs, () => {
      // A server that is full, or is working through a burst, may take much longer to look at a new connection.
      const isGrowing = this.#pool.size() > this.#settledSize + connectingMax;
      const isInBurst = isGrowing && rank - this.#pool.tunnels() > initial;
      // A server that has refused a connection may only have restarted.
      const isAboveLimit = rank > this.value && !this.#wasRefused;
      if (isRepeatable || !(isInBurst || isAboveLimit)) return end();
      this.#pausingLong.add(connection);
      this.#pause(connection, longPauseMs, end);
    });
  }

  /** Call this when a connection has become free. Returns the connection whose request has had to pause longest, if any. */
  freed(): Connection | undefined {
    this.#freedAtMs = this.#pool.nowMs();
    return this.#pausingLong.size === 0 ? undefined : this.#pausingLong.values().next().value;
  }

  /** Call this when a connection has closed. */
  remove(connection: Connection): void {
    this.#connecting.delete(connection);
    this.#pausing.delete(connection);
    this.#pausingLong.delete(connection);
  }

  /** Call this when the server has rejected a connection that the pool no longer counts. */
  rejected(wasRefused: boolean): void {
    this.#wasRefused = wasRefused;
    this.value = this.#pool.size();
    this.#rejectedAtMs = this.#pool.nowMs();
  }

  /**
   * Call this when the server has closed a new connection after a request was written. The request itself may be the
   * cause, so only a pause on the next connections can show that the server is full.
   */
  dropped(): void {
    this.#droppedAtMs = this.#pool.nowMs();
    // The replacement is then above the limit, where a request that is sent again gets the long pause.
    if (this.isFull) this.value = Math.min(this.value, this.#pool.size());
  }

  sweep(): void {
    const { queueMsMin, connectingMax } = this.limits;
    const size = this.#pool.size();
    // The factor keeps the ups and downs of a server without keep-alive from counting as bursts.
    this.#settledSize = Math.min(Math.max(this.#settledSize, this.#sweptSize), 2 * size);
    this.#sweptSize = size;
    const isOld = this.#pool.nowMs() - this.#rejectedAtMs >= queueMsMin;
    if (isOld || this.working > this.value + connectingMax) this.value = Infinity;
  }

  #pause(connection: Connection, durationMs: number, then: () => void): void {
    this.#pausing.add(connection);
    // After a stall of this process, timers run before sockets are read. The immediate lets a close be noticed first.
    setTimeout(
      () => setImmediate(() => this.#pausing.has(connection) && then()),
      durationMs,
    ).unref();
  }
}
