import { ConcurrencyLimit } from '../../overload/concurrency-limit.ts';
import { concurrencyLimits as limits } from '../../overload/http-limits.ts';
import { type SentRequest, WastedWork } from '../../overload/wasted-work.ts';
import { UpstreamQueue, type Waiting } from './queue.ts';

/*
 * Holds requests at the peer while their server is overloaded, where a request costs nothing if its client leaves.
 *
 * Every request passes until `WastedWork` finds overload. From then on, a `ConcurrencyLimit` applies. The newest waiting
 * request goes first, because its client is the most likely to stay for the response (adaptive LIFO; Maurer, "Fail at
 * Scale", 2015). When no new request waits, the server has capacity to spare, and the oldest one that can still be served
 * in time goes first. The requests that have outlasted the patience of most clients come last.
 */

/**
 * A request is `abandoned` if the server had all of it when its client left or it timed out, and `failed` if it reveals
 * nothing about the server's load.
 */
export type Outcome = 'served' | 'abandoned' | 'failed';

/** The pool as its overload queue uses it. */
export interface OverloadQueuePool<Request> {
  readonly queueMax: number;
  readonly waitMsMax: number;
  /** Sends a request to the server. Its outcome must be reported to the queue. */
  send(request: Request): void;
  reject(request: Request, reason: 'queue-full' | 'queue-timeout'): void;
  changed(change: 'began' | 'calm' | 'useless'): void;
}

/** The concurrency limit of one HTTP server and the requests that wait for it. */
export class OverloadQueue<Request extends SentRequest & Waiting> {
  readonly #pool: OverloadQueuePool<Request>;
  readonly #waste = new WastedWork();
  readonly #recent = new UpstreamQueue<Request>(Infinity);
  readonly #overdue = new UpstreamQueue<Request>(Infinity);
  /**
   * The requests that count towards the limit, with the times at which they were sent, oldest first. A response also
   * removes all earlier requests, because the server has taken them from its queue. Long polls therefore do not count.
   */
  readonly #places = new Map<Request, number>();
  /** The kinds of request that were lost or passed as a trial since the limit began. */
  #triedKinds = new Set<number>();
  readonly #trials = new Set<Request>();
  #limit: ConcurrencyLimit | undefined;
  #isFilling = false;

  constructor(pool: OverloadQueuePool<Request>) {
    this.#pool = pool;
  }

  /** The concurrency limit, or `Infinity` if none applies. */
  get size(): number {
    return this.#limit?.size ?? Infinity;
  }

  get waiting(): number {
    return this.#recent.length + this.#overdue.length;
  }

  /** Sends a request, or lets it wait. A request that is cancelled must leave the queue through its `waiting`. */
  admit(request: Request, nowMs: number): void {
    const limit = this.#limit;
    if (limit === undefined || !this.#waste.isPrompt(request.kind, limit.patienceMs))
      return this.#pool.send(request);
    if (this.#isTrial(request, limit)) return this.#pool.send(request);
    this.#recent.push(request, nowMs);
    this.#fill(nowMs);
    if (this.waiting > this.#pool.queueMax)
      this.#pool.reject((this.#overdue.shift() ?? this.#recent.shift())!, 'queue-full');
  }

  /** Records the outcome of a request. */
  ended(request: Request, outcome: Outcome, nowMs: number): void {
    const isTimely = outcome === 'served' && this.#waste.served(request, nowMs);
    const limit = this.#limit;
    const isLost =
      outcome === 'abandoned' && this.#waste.abandoned(request, limit !== undefined, nowMs);
    if (limit === undefined) {
      if (isLost) this.#begin(nowMs);
      return;
    }
    if (this.#trials.delete(request) && isTimely && limit.isDraining) return this.#lift('useless');
    this.#leave(request, outcome === 'served');
    const isJudged = outcome === 'served' && this.#waste.isPrompt(request.kind, limit.patienceMs);
    if (isJudged || isLost) limit.ended(request.sentAtMs, isJudged, nowMs);
    this.#fill(nowMs);
  }

  /** Enforces the timeouts. Call it periodically. */
  sweep(nowMs: number): void {
    if (this.#limit === undefined) return this.#waste.drift(nowMs);
    this.#free(nowMs - this.#limit.patienceMs);
    this.#fill(nowMs);
    const thanMs = nowMs - this.#pool.waitMsMax;
    for (const queue of [this.#overdue, this.#recent]) {
      for (let late; (late = queue.shiftOlder(thanMs)) !== undefined;)
        this.#pool.reject(late, 'queue-timeout');
    }
  }

  /** Returns the waiting requests, oldest first. */
  all(): Request[] {
    return [...this.#overdue.items(), ...this.#recent.items()];
  }

  #begin(nowMs: number): void {
    const overload = this.#waste.overload(nowMs);
    if (overload === undefined) return;
    this.#limit = new ConcurrencyLimit(overload, nowMs);
    this.#triedKinds = new Set(overload.lostKinds);
    this.#pool.changed('began');
  }

  #lift(cause: 'calm' | 'useless'): void {
    if (cause === 'useless') this.#waste.discredit();
    this.#limit = undefined;
    this.#places.clear();
    this.#trials.clear();
    this.#pool.changed(cause);
    for (let next; (next = this.#recent.pop() ?? this.#overdue.pop()) !== undefined;)
      this.#pool.send(next);
  }

  /**
   * Lets the first request of another kind pass while the server is silent. A server that only holds long polls looks
   * like one that has stalled, but it responds to that request at once.
   */
  #isTrial(request: Request, limit: ConcurrencyLimit): boolean {
    const tried = this.#triedKinds;
    if (!limit.isDraining || tried.has(request.kind) || tried.size >= limits.trialKindsMax)
      return false;
    tried.add(request.kind);
    this.#trials.add(request);
    return true;
  }

  #leave(request: Request, isServed: boolean): void {
    if (isServed) this.#free(this.#places.get(request) ?? request.sentAtMs);
    this.#places.delete(request);
  }

  /** Frees the places of the requests that were sent before a time. */
  #free(beforeMs: number): void {
    for (const [request, sentAtMs] of this.#places) {
      if (sentAtMs >= beforeMs) return;
      this.#places.delete(request);
    }
  }

  #fill(nowMs: number): void {
    const limit = this.#limit;
    // A request that fails while it is being sent ends synchronously, which must not recurse through the whole queue.
    if (limit === undefined || this.#isFilling) return;
    const end = limit.end(nowMs);
    if (end !== undefined) return this.#lift(end);
    this.#recent.moveOlder(nowMs - limit.usefulWaitMs, this.#overdue);
    this.#isFilling = true;
    try {
      while (this.waiting > 0 && this.#places.size < limit.size) {
        const isFresh = nowMs - this.#recent.newestSinceMs < limit.patienceMs * limits.freshShare;
        const next = (isFresh ? this.#recent.pop() : this.#recent.shift()) ?? this.#overdue.pop()!;
        this.#places.set(next, nowMs);
        this.#pool.send(next);
      }
    } finally {
      this.#isFilling = false;
    }
    if (this.waiting > 0) limit.reached(nowMs);
  }
}
