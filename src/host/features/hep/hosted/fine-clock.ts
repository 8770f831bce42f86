/**
 * If the wall clock and the monotonic clock diverge by more than this, the system time is assumed to have been changed.
 * Gradual NTP corrections affect both clocks alike. The tolerance allows for a delay between reading the two clocks.
 */
const toleranceMs = 50;

/** A wall clock and a monotonic clock in ms, and the wall-clock time `originMs` at which the monotonic clock was 0. */
export interface Clocks {
  readonly wallMs: () => number;
  readonly steadyMs: () => number;
  readonly originMs: number;
}

const system: Clocks = {
  wallMs: Date.now,
  steadyMs: () => performance.now(),
  originMs: performance.timeOrigin,
};

/**
 * A wall clock with sub-millisecond resolution. `Date` is too coarse, because a server may respond within one
 * millisecond and captures are sorted by time.
 */
export class FineClock {
  readonly #clocks: Clocks;
  #originMs: number;

  constructor(clocks: Clocks = system) {
    this.#clocks = clocks;
    this.#originMs = clocks.originMs;
  }

  /** Returns fractional milliseconds since 1970. The value goes back only if the wall clock is set back. */
  now(): number {
    const dayMs = this.#clocks.wallMs();
    const steadyMs = this.#clocks.steadyMs();
    const atMs = this.#originMs + steadyMs;
    if (Math.abs(atMs - dayMs) < toleranceMs) return atMs;
    this.#originMs = dayMs - steadyMs;
    return dayMs;
  }
}
