/** The number of deletions that even a small map gets before it is copied. */
const deletionsMin = 32;

/**
 * A map for entries that mostly live for milliseconds.
 *
 * When V8 rehashes a `Map`, the former table keeps its entries and points to its successor. Once one table has reached
 * the old generation, that chain keeps deleted values alive until a full collection. A copy of the map breaks the chain.
 */
export class TransientMap<Value, Key = string> {
  readonly #onCopy: (() => void) | undefined;
  #entries = new Map<Key, Value>();
  #deletions = 0;

  /** @param onCopy called after each copy, so that other collections of the same entries can be copied too */
  constructor(onCopy?: () => void) {
    this.#onCopy = onCopy;
  }

  get size(): number {
    return this.#entries.size;
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  set(key: Key, value: Value): void {
    this.#entries.set(key, value);
  }

  /** Returns whether the key was present. */
  delete(key: Key): boolean {
    if (!this.#entries.delete(key)) return false;
    // Each deletion pays for the copy of less than one entry.
    if (++this.#deletions >= deletionsMin + 4 * this.#entries.size) {
      this.#entries = new Map(this.#entries);
      this.#deletions = 0;
      this.#onCopy?.();
    }
    return true;
  }

  keys(): Key[] {
    return [...this.#entries.keys()];
  }

  values(): Value[] {
    return [...this.#entries.values()];
  }
}
