import type { Entries, EntryChange } from './entries.ts';

/**
 * The names that a primary has written before it knew all changes of its predecessor. Nobody has been told of these
 * writes, but the predecessor may have acknowledged its own. A blind write therefore loses a merge against any change
 * that it has not seen, whatever their logical times are.
 */
export class BlindWrites {
  /** For each name, the logical time of the latest change from another primary. */
  readonly #seenClocks = new Map<string, number>();

  /** Must be called before an entry is written. */
  add(name: string, entries: Entries): void {
    if (!this.#seenClocks.has(name)) this.#seenClocks.set(name, entries.clockOf(name));
  }

  /** Returns another instance's changes, dated so that they replace the blind writes that have missed them. */
  giveWay(changes: readonly EntryChange[], entries: Entries): readonly EntryChange[] {
    return changes.map((change) => {
      const [name, clock, text] = change;
      if (clock <= (this.#seenClocks.get(name) ?? Infinity)) return change;
      this.#seenClocks.set(name, clock);
      return [name, Math.max(clock, entries.clockOf(name) + 1), text];
    });
  }
}
