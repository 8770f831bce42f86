import { httpLimits } from '../../protocol/http/limits.ts';
import type { ResetCode } from '../../protocol/http/index.ts';

/** Whether to retry: `free` always, `budgeted` if the {@link RetryBudget} allows it, and `never` not at all. */
export type Retry = 'free' | 'budgeted' | 'never';

/** The idempotent methods of RFC 9110 section 9.2.2. Methods are case-sensitive. */
const idempotentMethods: ReadonlySet<string> = new Set([
  'GET',
  'HEAD',
  'OPTIONS',
  'TRACE',
  'PUT',
  'DELETE',
]);

/**
 * Decides whether a failed request that can still be replayed may be retried at the next candidate.
 *
 * - `refused`: nothing was processed, so a retry is always safe. It needs no budget: an instance that drains or has
 *   just died must not lose requests, a rejection costs the application nothing, and the candidates bound the attempts.
 * - `broken` before any response: the request may have been processed, so only idempotent methods are retried (RFC 9110
 *   section 9.2.2). The budget applies, so that retries do not multiply the load on a failing application.
 * - `timeout`: no retry, because it would add load to a slow cluster and the client has already waited too long.
 * - `limit` and `cancelled`: no retry.
 */
export function mayRetry(method: string, code: ResetCode): Retry {
  if (code === 'refused') return 'free';
  return code === 'broken' && idempotentMethods.has(method) ? 'budgeted' : 'never';
}

const buckets = httpLimits.retryWindowSeconds;

/**
 * Limits the retries of requests that may already have been processed. It allows a percentage of the requests of the
 * last `httpLimits.retryWindowSeconds`, plus a few per second so that a peer with little traffic can retry too. The
 * window advances on use and needs no timer.
 */
export class RetryBudget {
  percent: number;
  readonly #freePerSecond: number;
  readonly #requests = new Float64Array(buckets);
  readonly #retries = new Float64Array(buckets);
  #requestsInWindow = 0;
  #retriesInWindow = 0;
  #freeTaken = 0;
  #second = 0;

  /** @param percent the allowed retries as a percentage of all requests, from 0 to 100 */
  constructor(percent: number, freePerSecond: number = httpLimits.freeRetriesPerSecond) {
    this.percent = percent;
    this.#freePerSecond = freePerSecond;
  }

  /**
   * Counts a client's request.
   * @param nowMs monotonic time, not negative; a coarse clock is sufficient
   */
  countRequest(nowMs: number): void {
    const bucket = this.#moveTo(nowMs);
    this.#requests[bucket]!++;
    this.#requestsInWindow++;
  }

  /** Takes one retry from the budget, or returns false if none is left. */
  take(nowMs: number): boolean {
    const bucket = this.#moveTo(nowMs);
    if (this.#freeTaken < this.#freePerSecond) {
      this.#freeTaken++;
      return true;
    }
    if ((this.#retriesInWindow + 1) * 100 > this.#requestsInWindow * this.percent) return false;
    this.#retries[bucket]!++;
    this.#retriesInWindow++;
    return true;
  }

  /**
   * Clears the per-second counters that have left the time window, and returns the index of the current second's
   * counter.
   */
  #moveTo(nowMs: number): number {
    const second = Math.floor(nowMs / 1_000);
    if (second > this.#second) {
      const passed = Math.min(second - this.#second, buckets);
      for (let back = 0; back < passed; back++) this.#empty((second - back) % buckets);
      this.#second = second;
      this.#freeTaken = 0;
    }
    return this.#second % buckets;
  }

  #empty(bucket: number): void {
    this.#requestsInWindow -= this.#requests[bucket]!;
    this.#retriesInWindow -= this.#retries[bucket]!;
    this.#requests[bucket] = 0;
    this.#retries[bucket] = 0;
  }
}
