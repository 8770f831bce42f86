import { ringChangeLimits } from './limits.ts';

/**
 * The kind of a ring change, which determines its urgency. After a `departure`, the routing keys of a member that is
 * gone need a new owner. `other` covers joins and weight changes.
 */
export type ChangeKind = 'departure' | 'other';

export interface ChangeBatchLimits {
  readonly quietMs: number;
  readonly waitMsMax: number;
}

/**
 * Decides when to rebuild the ring, which is expensive. A departure takes effect at once, but no sooner than `quietMs`
 * after the previous rebuild. Other changes wait until none has arrived for `quietMs`, and at most `waitMsMax`, so that
 * many joins cause only a few rebuilds.
 */
export class ChangeBatch {
  readonly #limits: ChangeBatchLimits;
  #takenAtMs = -Infinity;
  #departureDueMs = Infinity;
  /** The times of the first and the last join or weight change that the ring does not reflect yet. */
  #firstMs = Infinity;
  #lastMs = Infinity;

  constructor(limits: ChangeBatchLimits = ringChangeLimits) {
    this.#limits = limits;
  }

  /** The time at which the ring is to be rebuilt; `Infinity` if no change is pending. */
  get dueMs(): number {
    const { quietMs, waitMsMax } = this.#limits;
    return Math.min(this.#departureDueMs, this.#lastMs + quietMs, this.#firstMs + waitMsMax);
  }

  add(kind: ChangeKind, nowMs: number): void {
    if (kind === 'departure') {
      const dueMs = Math.max(nowMs, this.#takenAtMs + this.#limits.quietMs);
      this.#departureDueMs = Math.min(this.#departureDueMs, dueMs);
    } else {
      this.#firstMs = Math.min(this.#firstMs, nowMs);
      this.#lastMs = nowMs;
    }
  }

  /** Discards the pending ring changes, because they were applied or have been reverted. */
  clear(): void {
    this.#departureDueMs = Infinity;
    this.#firstMs = Infinity;
    this.#lastMs = Infinity;
  }

  /** Records that the ring has been rebuilt with all pending changes. */
  taken(nowMs: number): void {
    this.#takenAtMs = nowMs;
    this.clear();
  }
}
