import { Histogram } from './histogram.ts';
import { RequestCounts } from './request-counts.ts';

/** A monotonically increasing count. */
export interface Counter {
  value: number;
}

/** The state of an instance's overload window. `size` is Infinity while the window is open. */
export interface WindowSize {
  readonly instance: string;
  readonly size: number;
  readonly waiting: number;
}

/**
 * Event counters by name and reason, which the admin server exposes as metrics. To bound the number of series, names
 * are literals in the code, and reasons are literals or member names, never text that a client sent. The reasons
 * of a module have a limit of their own.
 */
export class Counters {
  /** Request and response statistics per instance. */
  readonly requests: RequestCounts;
  /** For each protocol, a function that reads the overload windows when the metrics are scraped. */
  readonly windows = new Map<string, () => readonly WindowSize[]>();
  readonly #counters = new Map<string, Map<string, Counter>>();
  readonly #roundTrips = new Map<string, Histogram>();

  constructor(requests: RequestCounts = new RequestCounts()) {
    this.requests = requests;
  }

  /**
   * Increments the counter with this metric `name` (without its prefix, such as `sip_drops`) and this `reason` label.
   */
  count(name: string, reason: string, by = 1): void {
    this.counter(name, reason).value += by;
  }

  /** Returns the counter object, so that code that counts every message can skip the lookup. */
  counter(name: string, reason: string): Counter {
    let reasons = this.#counters.get(name);
    if (reasons === undefined) {
      reasons = new Map();
      this.#counters.set(name, reasons);
    }
    let counter = reasons.get(reason);
    if (counter === undefined) {
      counter = { value: 0 };
      reasons.set(reason, counter);
    }
    return counter;
  }

  /** Returns the current count, or 0 for a counter that was never incremented. */
  get(name: string, reason: string): number {
    return this.#counters.get(name)?.get(reason)?.value ?? 0;
  }

  /** Returns the histogram of round-trip times of queries over the link to a peer. */
  roundTrip(peer: string): Histogram {
    let times = this.#roundTrips.get(peer);
    if (times === undefined) {
      times = new Histogram();
      this.#roundTrips.set(peer, times);
    }
    return times;
  }

  /** Returns a snapshot of all counts for the metrics endpoint. */
  entries(): ReadonlyMap<string, ReadonlyMap<string, number>> {
    const entries = new Map<string, ReadonlyMap<string, number>>();
    for (const [name, reasons] of this.#counters) {
      entries.set(name, new Map([...reasons].map(([reason, { value }]) => [reason, value])));
    }
    return entries;
  }
}
