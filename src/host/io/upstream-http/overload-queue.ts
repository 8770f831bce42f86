import { ConcurrencyLimit } from '../../../proxy/overload/concurrency-limit.ts';
import { concurrencyLimits as limits } from '../../../proxy/overload/http-limits.ts';
import { kindOf, QueueGrowth } from '../../../proxy/overload/queue-growth.ts';
import { UpstreamQueue, type Waiting } from './queue.ts';

/*
 * Holds requests at the peer while their server is overloaded, where a request costs nothing if its client leaves.
 *
 * Every request passes until `QueueGrowth` finds overload. From then on, a `ConcurrencyLimit` applies. The newest waiting
 * request goes first, because its client is the most likely to stay for the response (adaptive LIFO; Maurer, "Fail at
 * Scale", 2015). When no new request waits, the server has capacity to spare, and the oldest one that can still be served
 * in time goes first. A client that has outlasted the others is patient, so such requests get a share of their own.
 */

/** A request that can wait for an overloaded server. */
export interface LimitedRequest extends Waiting {
  readonly request: { readonly method: string; readonly target: string };
  /** The time from which the server has had all of the request. */
  readonly sentAtMs: number;
}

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
  send(request: Request, nowMs: number): void;
  reject(request: Request, reason: 'queue-full' | 'queue-timeout'): void;
  changed(change: 'began' | 'calm' | 'useless'): void;
}

/** The concurrency limit of one HTTP server and the requests that wait for it. */
export class OverloadQueue<Request extends LimitedRequest> {
  readonly #pool: OverloadQueuePool<Request>;
  #growth = new QueueGrowth();
  readonly #recent = new UpstreamQueue<Request>(Infinity);
  readonly #overdue = new UpstreamQueue<Request>(Infinity);
  /**
   * The requests that count towards the limit, with the times at which they were sent, oldest first. A response also
   * removes all earlier requests, because the server has taken them from its queue. Long polls therefore do not count.
   * An abandoned request stays, because it is still in that queue.
   */
  readonly #places = new Map<Request, number>();
  #limit: ConcurrencyLimit | undefined;
  #turn = 0;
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
    if (this.#limit === undefined) return this.#send(request, nowMs);
    this.#recent.push(request, nowMs);
    this.#fill(nowMs);
    if (this.waiting > this.#pool.queueMax)
      this.#pool.reject((this.#overdue.shift() ?? this.#recent.shift())!, 'queue-full');
  }

  moved(change: 1 | -1): void {
    this.#growth.moved(change);
  }

  /** Records the outcome of a request. */
  ended(request: Request, outcome: Outcome, nowMs: number): void {
    if (outcome === 'abandoned') return this.#abandoned(request, nowMs);
    const isServed = outcome === 'served';
    const isFront =
      isServed && this.#growth.served(kindOf(request.request), request.sentAtMs, nowMs);
    if (this.#limit === undefined) return;
    if (isFront) this.#limit.served(request.sentAtMs, nowMs);
    if (isServed) this.#free(this.#places.get(request) ?? request.sentAtMs);
    this.#places.delete(request);
    this.#fill(nowMs);
  }

  /** Enforces the timeouts. Call it periodically. */
  sweep(nowMs: number): void {
    const limit = this.#limit;
    if (limit === undefined) return;
    const [oldestMs = Infinity] = this.#places.values();
    if (oldestMs < nowMs - limit.patienceMs) limit.lost(nowMs);
    this.#free(nowMs - limit.patienceMs);
    this.#fill(nowMs);
    const thanMs = nowMs - this.#pool.waitMsMax * (limit.hasQueue ? 1 : 2);
    for (const queue of [this.#overdue, this.#recent]) {
      for (let late; (late = queue.shiftOlder(thanMs)) !== undefined;)
        this.#pool.reject(late, 'queue-timeout');
    }
  }

  /** Returns the waiting requests, oldest first. */
  all(): Request[] {
    return [...this.#overdue.items(), ...this.#recent.items()];
  }

  #send(request: Request, nowMs: number): void {
    this.#growth.sent();
    this.#pool.send(request, nowMs);
  }

  #abandoned({ request, sentAtMs }: Request, nowMs: number): void {
    if (this.#limit !== undefined) return;
    const overload = this.#growth.abandoned(kindOf(request), sentAtMs, nowMs);
    if (overload === undefined) return;
    this.#limit = new ConcurrencyLimit(overload, nowMs);
    this.#pool.changed('began');
  }

  #lift(cause: 'calm' | 'useless', nowMs: number): void {
    this.#limit = undefined;
    this.#growth = new QueueGrowth();
    this.#places.clear();
    this.#pool.changed(cause);
    for (let next; (next = this.#recent.pop() ?? this.#overdue.pop()) !== undefined;)
      this.#send(next, nowMs);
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
    const oldMs = Math.min(limit.patienceMs * (1 + limits.freshShare), this.#pool.waitMsMax / 2);
    this.#recent.moveOlder(nowMs - Math.min(limit.usefulWaitMs, oldMs), this.#overdue);
    this.#isFilling = true;
    try {
      while (this.waiting > 0 && this.#places.size < limit.size) {
        const isOldestDue = ++this.#turn % limits.oldestEvery === 0;
        const oldest = isOldestDue ? this.#overdue.shiftOlder(nowMs - oldMs) : undefined;
        const next = oldest ?? this.#takeLikeliest(nowMs - limit.patienceMs * limits.freshShare);
        this.#places.set(next, nowMs);
        this.#send(next, nowMs);
      }
    } finally {
      this.#isFilling = false;
    }
    if (this.waiting > 0) limit.reached(nowMs);
    const end = limit.end(nowMs);
    if (end !== undefined) this.#lift(end, nowMs);
  }

  /** Removes the request whose client is the most likely to stay for its response. */
  #takeLikeliest(freshSinceMs: number): Request {
    const recent = this.#recent;
    return (
      (recent.newestSinceMs > freshSinceMs ? recent.pop() : recent.shift()) ?? this.#overdue.pop()!
    );
  }
}
