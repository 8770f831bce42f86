/** A session with more entries and tombstones than this gets an index, which also lists this many latest changes. */
export const scannedEntriesMax = 32;

/** The length of the prefix that names the kind of an entry, such as `v:`. */
export const prefixLength = 2;

const none: ReadonlySet<string> = new Set();

/** Lets a large session find entries without a scan, so that a write costs the same at any size. All lists are oldest first. */
export class EntryIndex {
  readonly tombstones: Set<string> = new Set<string>();
  readonly #byPrefix = new Map<string, Set<string>>();
  /** The logical times of the latest changes, by name. */
  readonly #latest = new Map<string, number>();
  /** The logical time after which `#latest` has every change. */
  #completeAfter = 0;

  namesWith(prefix: string): ReadonlySet<string> {
    return this.#byPrefix.get(prefix) ?? none;
  }

  /** Returns the names that have changed after a logical time, or undefined if there are too many. */
  changedAfter(clock: number): string[] | undefined {
    if (clock < this.#completeAfter) return undefined;
    const names: string[] = [];
    for (const [name, changed] of this.#latest) if (changed > clock) names.push(name);
    return names;
  }

  add(name: string, clock: number, isRemoved: boolean): void {
    const prefix = name.slice(0, prefixLength);
    if (isRemoved) this.tombstones.add(name);
    else this.#byPrefix.set(prefix, (this.#byPrefix.get(prefix) ?? new Set<string>()).add(name));
    this.#latest.set(name, clock);
    if (this.#latest.size <= scannedEntriesMax) return;
    const [oldest, changed] = this.#latest.entries().next().value!;
    this.#latest.delete(oldest);
    this.#completeAfter = Math.max(this.#completeAfter, changed);
  }

  delete(name: string): void {
    this.tombstones.delete(name);
    this.#byPrefix.get(name.slice(0, prefixLength))?.delete(name);
    this.#latest.delete(name);
  }
}
