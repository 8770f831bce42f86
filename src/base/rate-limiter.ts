import { SourceQuota } from './source-quota.ts';

/**
 * Limits the events per one-second window so that one source cannot use up the rate. It allows at least `perSecond`
 * events, even if they all come from one source, and up to three fifths more for the sources that have taken little in
 * the current window. The first event after a window has ended starts the next window.
 */
export class SharedRateLimiter {
  readonly #perSecond: number;
  #windowStartMs = -Infinity;
  #quota = new SourceQuota(0);

  constructor(perSecond: number) {
    this.#perSecond = perSecond;
  }

  /** Counts `events` and returns true if the source of an IP address has room for all of them. */
  take(nowMs: number, address: string, events = 1): boolean {
    if (nowMs - this.#windowStartMs >= 1_000) {
      this.#windowStartMs = nowMs;
      this.#quota = new SourceQuota(Infinity, this.#perSecond);
    }
    return this.#quota.reserve(address, events) !== undefined;
  }
}
