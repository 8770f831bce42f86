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
 * before it is written, so that the close arrives first.
 */

export type SoftLimits = Readonly<Record<keyof typeof softLimits, number>>;

/** The pool as its soft limit uses it. */
export interface SoftLimitPool {
  nowMs(): number;
  /** Returns the number of connections, including tunnels and those that are still opening. */
  size(): number;
  /** Returns the number of other processes that deliver to the same server. */
  sharers(): number;
  /** Called when the server has kept a connection above the limit. */
  raised(): void;
}

/** The number of connections that a full server has accepted, and the connections that it has yet to accept. */
export class SoftLimit {
  readonly limits: SoftLimits;
  /** Infinity unless the server has lately been full. */
  value = Infinity;
  readonly #pool: SoftLimitPool;
  /** The connections that are connecting, each with the size that it gave the pool. */
  readonly #connecting = new Map<object, number>();
  readonly #pausing = new Set<object>();
  #rejectedAtMs = -Infinity;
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

  /** Whether the server has just rejected a connection, so that the limit cannot rise for now. */
  get isHeld(): boolean {
    return this.#pool.nowMs() - this.#rejectedAtMs < this.limits.retryMs;
  }

  /** The number of connections that are past their handshake and their pause. */
  get working(): number {
    return this.#pool.size() - this.#connecting.size - this.#pausing.size;
  }

  /** Whether the pool may open a connection for a request. */
  get hasRoom(): boolean {
    const { initial, connectingMax } = this.limits;
    const size = this.#pool.size();
    if (size >= initial && this.#connecting.size >= connectingMax) return false;
    return size < this.value || (!this.isHeld && size - this.working <= this.working - this.value);
  }

  opened(connection: object): void {
    this.#connecting.set(connection, this.#pool.size());
  }

  /**
   * Calls `proceed` when a request may be written to a connection that has just connected.
   * @param isRepeatable whether the request can be sent again if the server closes the connection
   */
  connected(connection: object, isRepeatable: boolean, proceed: () => void): void {
    const { initial, pauseMs, longPauseMs, connectingMax } = this.limits;
    const rank = this.#connecting.get(connection) ?? 0;
    this.#connecting.delete(connection);
    const end = (): void => {
      this.#pausing.delete(connection);
      if (rank > this.value) this.#pool.raised();
      proceed();
    };
    const mayBeFull = this.isFull || this.#pool.nowMs() - this.#droppedAtMs < longPauseMs;
    const isAtRisk = !isRepeatable && rank * (this.#pool.sharers() + 1) > initial;
    if (pauseMs === 0 || !(mayBeFull || isAtRisk)) return end();
    this.#pause(connection, pauseMs, () => {
      // A server that is full, or is working through a burst, may take much longer to look at a new connection.
      const isBusy = rank > this.value || this.#pool.size() > this.#settledSize + connectingMax;
      if (isBusy && !isRepeatable) this.#pause(connection, longPauseMs, end);
      else end();
    });
  }

  closed(connection: object): void {
    this.#connecting.delete(connection);
    this.#pausing.delete(connection);
  }

  /** Call this when the server has rejected a connection that the pool no longer counts. */
  rejected(): void {
    this.value = this.#pool.size();
    this.#rejectedAtMs = this.#pool.nowMs();
  }

  /**
   * Call this when the server has closed a new connection after a request was written. The request itself may be the
   * cause, so only a pause on the next connections can show that the server is full.
   */
  dropped(): void {
    this.#droppedAtMs = this.#pool.nowMs();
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

  #pause(connection: object, durationMs: number, then: () => void): void {
    this.#pausing.add(connection);
    // After a stall of this process, timers run before sockets are read. The immediate lets a close be noticed first.
    setTimeout(() => setImmediate(() => this.#pausing.has(connection) && then()), durationMs);
  }
}
