import type { KeyDigest } from '../base/key-digest.ts';
import { OldestFirstMap } from '../base/oldest-first-map.ts';
import { own } from '../base/own-text.ts';
import { sessionLimits } from './limits.ts';

/**
 * Remembers the sessions that have left this instance, and those that have lost a write here. A former primary may have
 * to drop its copy while its handlers and timers still run, and these must not begin the session anew.
 */
export class Departures {
  readonly #leftAtMs = new OldestFirstMap<KeyDigest, number>(sessionLimits.sessionsMax);
  /** The number of each session's latest discard. */
  readonly #discards = new OldestFirstMap<KeyDigest, number>(sessionLimits.sessionsMax);
  #discardCount = 0;

  get discardCount(): number {
    return this.#discardCount;
  }

  left(key: KeyDigest, nowMs: number): void {
    this.#leftAtMs.set(key, nowMs);
  }

  /** Records that this instance may act for a routing key again. */
  returned(key: KeyDigest): void {
    this.#leftAtMs.delete(key);
  }

  leftAtMs(key: KeyDigest): number | undefined {
    return this.#leftAtMs.get(key);
  }

  discarded(key: KeyDigest): void {
    this.#discards.set(own(key), ++this.#discardCount);
  }

  /** @param count an earlier value of {@link discardCount} */
  hasDiscardedSince(key: KeyDigest, count: number): boolean {
    return (this.#discards.get(key) ?? 0) > count;
  }
}
