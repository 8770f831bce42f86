import type { softLimits } from './limits.ts';

/*
 * Finds out how many HTTP/1.1 connections a server accepts, without putting a request at risk.
 *
 * Some servers accept only a few hundred connections, and others hold thousands of long polls. A full server may accept
 * a connection and close it at once. A POST that was written to that connection is lost, because a proxy must not
 * repeat it (RFC 9110 section 9.2.2).
 *
 * Requests above the soft limit therefore wait in the pool's queue. If the queue does not shrink, the pool runs a test:
 * it opens further connections and sends nothing on them. If the server keeps them all open for a moment, they join the
 * pool and the limit rises. If one fails or closes, the pool closes the rest, and the requests keep their places.
 */

export type SoftLimits = Readonly<Record<keyof typeof softLimits, number>>;

/** A connection as a test uses it. */
export interface TestedConnection {
  isUnderTest: boolean;
  close(): Promise<void>;
}

/** The pool as its soft limit uses it. */
export interface SoftLimitPool<Connection> {
  nowMs(): number;
  /** Returns the number of queued requests. */
  waiting(): number;
  /** Returns the number of connections that count towards the limit, including those under test. */
  size(): number;
  /** Returns the number of other processes that may open their initial connections to this server without a test. */
  sharers(): number;
  /** Opens a connection, unless a hard limit forbids it. */
  connect(): Connection | undefined;
  /** Receives the connections of a test that has passed. */
  passed(connections: readonly Connection[]): void;
  /** Called after a failed test, once the pool may connect again. */
  failed(): void;
}

interface Test<Connection> {
  readonly connections: Connection[];
  /** The number of connections that join the pool. The others are the headroom. */
  readonly step: number;
  readonly startedAtMs: number;
  connecting: number;
}

/** The number of connections that a pool may open to its server without a test. */
export class SoftLimit<Connection extends TestedConnection> {
  readonly limits: SoftLimits;
  readonly #pool: SoftLimitPool<Connection>;
  #value: number;
  #stepMax: number;
  #test: Test<Connection> | undefined;
  /** Whether the server may still count the connections of a failed test, and so reject any new connection. */
  #isServerFull = false;
  #pausedUntilMs = -Infinity;
  /** The latest time at which the pool needed all of its initial connections. */
  #neededAtMs = -Infinity;
  /** The start of the period in which the queue has to shrink, and its greatest length in that period. */
  #watchedSinceMs = 0;
  #waitingPeak = 0;

  constructor(limits: SoftLimits, pool: SoftLimitPool<Connection>) {
    this.limits = limits;
    this.#pool = pool;
    this.#value = limits.initial;
    this.#stepMax = limits.stepMax;
  }

  get value(): number {
    return this.#value;
  }

  /** Whether the pool may open a connection for a request. */
  get hasRoom(): boolean {
    return this.#pool.size() < this.#value && !this.#isServerFull;
  }

  /** Whether the server has just failed a test, so that the limit cannot rise for now. */
  get isHeld(): boolean {
    return this.#pool.nowMs() < this.#pausedUntilMs;
  }

  /** Call this after a request has been queued because of the soft limit. */
  queued(): void {
    const waiting = this.#pool.waiting();
    if (waiting === 1) this.#watchQueue();
    this.#waitingPeak = Math.max(this.#waitingPeak, waiting);
    this.#testIfDue();
  }

  /** Call this each time the pool updates its clock. */
  sweep(): void {
    const { initial, resetMs, stepMax } = this.limits;
    const nowMs = this.#pool.nowMs();
    if (this.#pool.size() >= initial) this.#neededAtMs = nowMs;
    else if (nowMs - this.#neededAtMs >= resetMs) this.#stepMax = stepMax;
    // Tunnels and other peers may take the place of a connection that has closed, so its place must be tested again.
    this.#value = Math.max(initial, Math.min(this.#value, this.#pool.size()));
    this.#testIfDue();
  }

  /** Call this when a connection under test has connected. */
  connected(connection: Connection): void {
    const test = this.#test;
    if (test?.connections.includes(connection) !== true || --test.connecting > 0) return;
    // After a stall of this process, timers run before sockets are read. The immediate lets a close be noticed first.
    setTimeout(() => setImmediate(() => this.#pass(test)), this.limits.testMs).unref();
  }

  /** Call this when a connection under test has failed or closed. */
  closed(connection: Connection): void {
    const test = this.#test;
    if (test?.connections.includes(connection) !== true) return;
    this.cancel();
    this.#stepMax = this.limits.stepMin;
    this.#pausedUntilMs = this.#pool.nowMs() + this.limits.pauseMs;
    this.#isServerFull = true;
    setTimeout(() => {
      this.#isServerFull = false;
      this.#pool.failed();
    }, this.limits.closingMs).unref();
  }

  /** Abandons the running test and closes its connections. */
  cancel(): void {
    const connections = this.#test?.connections ?? [];
    this.#test = undefined;
    for (const connection of connections) void connection.close();
  }

  #watchQueue(): void {
    this.#watchedSinceMs = this.#pool.nowMs();
    this.#waitingPeak = this.#pool.waiting();
  }

  #testIfDue(): void {
    const { initial, waitingMax, patienceMs, shrunkShareMax } = this.limits;
    const waiting = this.#pool.waiting();
    if (waiting === 0 || this.#test !== undefined || this.isHeld) return;
    if (this.#value > initial || waiting > waitingMax) return this.#startTest(waiting);
    // A burst of short requests ends by itself. That also protects a server that no test reveals as full, because it
    // leaves connections in its listen backlog or responds with 503.
    if (this.#pool.nowMs() - this.#watchedSinceMs < patienceMs) return;
    if (waiting > this.#waitingPeak * shrunkShareMax) this.#startTest(waiting);
    else this.#watchQueue();
  }

  #startTest(waiting: number): void {
    const step = Math.min(Math.max(waiting, this.limits.stepMin), this.#stepMax);
    const connections: Connection[] = [];
    const { initial, headroom, sharedHeadroomMax, largeServer } = this.limits;
    const forOthers = this.#value < largeServer ? initial * this.#pool.sharers() : 0;
    while (connections.length < step + headroom + Math.min(forOthers, sharedHeadroomMax)) {
      const connection = this.#pool.connect();
      if (connection === undefined) break;
      connection.isUnderTest = true;
      connections.push(connection);
    }
    if (connections.length === 0) return;
    const startedAtMs = this.#pool.nowMs();
    this.#test = { connections, step, startedAtMs, connecting: connections.length };
  }

  #pass(test: Test<Connection>): void {
    if (this.#test !== test) return;
    this.#test = undefined;
    const { connections, step, startedAtMs } = test;
    const headroom = connections.splice(step);
    for (const connection of headroom) void connection.close();
    for (const connection of connections) connection.isUnderTest = false;
    this.#value = Math.max(this.#value, this.#pool.size() - headroom.length);
    const { stepMin, stepMax, slowTestMs } = this.limits;
    const factor = this.#pool.nowMs() - startedAtMs > slowTestMs ? 0.5 : 2;
    this.#stepMax = Math.min(Math.max(Math.ceil(factor * this.#stepMax), stepMin), stepMax);
    this.#pool.passed(connections);
    this.#testIfDue();
  }
}
