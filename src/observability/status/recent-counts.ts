import { overviewLimits } from './limits.ts';

/** Keeps the recent values of some counters, so that the overview can show the events of its period. */
export class RecentCounts<Key extends string> {
  readonly #keys: readonly Key[];
  readonly #read: (key: Key) => number;
  readonly #windowMs: number;
  /** The first sample has the values at the start of the period. */
  readonly #samples: { readonly atMs: number; readonly counts: readonly number[] }[] = [];

  constructor(
    keys: readonly Key[],
    read: (key: Key) => number,
    nowMs: number,
    windowMs: number = overviewLimits.longWindowMs,
  ) {
    this.#windowMs = windowMs;
    this.#keys = keys;
    this.#read = read;
    this.sample(nowMs);
  }

  sample(nowMs: number): void {
    this.#samples.push({ atMs: nowMs, counts: this.#keys.map((key) => this.#read(key)) });
    while (nowMs - this.#samples[0]!.atMs > this.#windowMs) this.#samples.shift();
  }

  /** Returns the increases within the window, and omits the counters that have none. */
  increases(): Record<string, number> {
    const before = this.#samples[0]!.counts;
    const recent = this.#keys.map((key, at) => [key, this.#read(key) - before[at]!] as const);
    return Object.fromEntries(recent.filter(([, count]) => count > 0));
  }
}
