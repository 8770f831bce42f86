import type { Commit } from './driver.ts';
import { storeLimits } from './limits.ts';

/* The size of a batch is bounded, so that one operation takes far less than the time after which a driver gives it up. */

/** Returns the cost of a commit. The database spends more on a row than on its characters, so each row counts extra. */
export function charactersOf({ changes }: Commit): number {
  return changes.reduce<number>(
    (sum, [name, text]) => sum + name.length + (text?.length ?? 0) + storeLimits.rowCharacters,
    storeLimits.sessionCharacters,
  );
}

/** Returns how many of the first items form one batch. */
export function batchLength<Item>(items: readonly Item[], costOf: (item: Item) => number): number {
  let characters = 0;
  const last = items.findIndex(
    (item) => (characters += costOf(item)) >= storeLimits.batchCharactersMax,
  );
  return last < 0 ? items.length : last + 1;
}
