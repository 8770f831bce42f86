import { Heap } from '../../base/heap.ts';

/** A handle to a scheduled callback. */
export interface Timer {
  readonly at: number;
  cancel(): void;
}

interface Entry extends Timer {
  readonly order: number;
  run: (() => void) | undefined;
}

/** Holds all timers of one state machine in a heap, so that the I/O layer needs only one real timer. */
export class Timers {
  readonly #heap = new Heap<Entry>(isBefore);
  #order = 0;
  #cancelled = 0;

  /** Schedules `run` for the first call of `runDue` with a time of at least `at`. */
  schedule(at: number, run: () => void): Timer {
    const entry: Entry = {
      at,
      order: this.#order++,
      run,
      cancel: () => {
        if (entry.run === undefined) return;
        entry.run = undefined;
        this.#cancelled++;
        this.#compact();
      },
    };
    this.#heap.add(entry);
    return entry;
  }

  /** The time at which the next timer is due, or undefined if there is none. */
  get nextAt(): number | undefined {
    this.#dropCancelled();
    return this.#heap.first?.at;
  }

  /** Runs all due timers in order, including timers that their callbacks schedule for a time up to `now`. */
  runDue(now: number): void {
    for (let at = this.nextAt; at !== undefined && at <= now; at = this.nextAt) {
      const entry = this.#heap.take()!;
      const run = entry.run;
      entry.run = undefined;
      run?.();
    }
  }

  #dropCancelled(): void {
    for (let first = this.#heap.first; first !== undefined; first = this.#heap.first) {
      if (first.run !== undefined) return;
      this.#heap.take();
      this.#cancelled--;
    }
  }

  /** Rebuilds the heap once half of its entries are cancelled. Otherwise they stay until they reach the top. */
  #compact(): void {
    if (this.#cancelled < 64 || this.#cancelled * 2 < this.#heap.size) return;
    this.#heap.sweep((entry) => entry.run !== undefined);
    this.#cancelled = 0;
  }
}

function isBefore(one: Entry, other: Entry): boolean {
  return one.at < other.at || (one.at === other.at && one.order < other.order);
}
