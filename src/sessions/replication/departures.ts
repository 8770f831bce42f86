import type { KeyDigest } from '../../base/key-digest.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { own } from '../../base/own-text.ts';
import { sessionLimits } from './limits.ts';

/**
 * Remembers the sessions that have left this instance, and those that have lost a write here. A former primary may have
 * to drop its copy while its handlers and timers still run, and these must not begin the session again.
 */
export class Departures {
  readonly #leftAtMs = new OldestFirstMap<KeyDigest, number>(sessionLimits.sessionsMax);
  /** The number of each session's latest write that may be lost. */
  readonly #discards = new OldestFirstMap<KeyDigest, number>(sessionLimits.sessionsMax);
  #writeCount = 0;

  get writeCount(): number {
    return this.#writeCount;
  }

  /** Returns the number of a new write. */
  nextWrite(): number {
    return ++this.#writeCount;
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

  /** Records that a session's writes up to a number may be lost. */
  discarded(key: KeyDigest, write: number = this.nextWrite()): void {
    this.#discards.set(own(key), Math.max(write, this.#discards.get(key) ?? 0));
  }

  /** @param count an earlier value of {@link writeCount} */
  hasDiscardedSince(key: KeyDigest, count: number): boolean {
    return (this.#discards.get(key) ?? 0) > count;
  }
}
