import { tryLimits } from './limits.ts';
import type { Place } from './recorded.ts';
import { shortened } from './shortened.ts';

export interface Cause {
  readonly text: string;
  count: number;
  readonly first: Place;
}

/** Counts problems by their text. Texts beyond `listedMax` share one further entry. */
export class Causes {
  readonly #causes = new Map<string, Cause>();

  add(cause: string, place: Place, count = 1): void {
    let text = shortened(cause);
    if (!this.#causes.has(text) && this.#causes.size >= tryLimits.listedMax) text = '(others)';
    this.#causes.getOrInsert(text, { text, count: 0, first: place }).count += count;
  }

  list(): readonly Cause[] {
    return [...this.#causes.values()];
  }
}
