import { own } from './own-text.ts';
import { keyLimits } from './limits.ts';

export { own } from './own-text.ts';

/**
 * An approximate LRU cache without timers or a linked list. It keeps two generations of entries and drops the older
 * generation when the newer one is full. Reading an entry copies it into the newer generation.
 */
export class BoundedCache<Value, Key extends string = string> {
  readonly #entriesMax: number;
  #recent = new Map<Key, Value>();
  #older = new Map<Key, Value>();

  /** @param entriesMax the capacity of each of the two generations */
  constructor(entriesMax: number) {
    this.#entriesMax = entriesMax;
  }

  get(key: Key): Value | undefined {
    const recent = this.#recent.get(key);
    if (recent !== undefined) return recent;
    const older = this.#older.get(key);
    if (older !== undefined) this.set(key, older);
    return older;
  }

  /** Reads an entry without marking it as recently used. */
  peek(key: Key): Value | undefined {
    return this.#recent.get(key) ?? this.#older.get(key);
  }

  /** Lists the entries without marking them as recently used. */
  *entries(): Generator<readonly [Key, Value]> {
    const [recent, older] = [this.#recent, this.#older];
    yield* recent;
    for (const entry of older) if (!recent.has(entry[0])) yield entry;
  }

  /**
   * Stores an entry unless its cache key is too long. Cache keys come from client input, and the capacity limits only
   * the number of entries, not their size.
   */
  set(key: Key, value: Value): void {
    if (key.length <= keyLimits.rememberedKeyLengthMax) this.setComputed(own(key), value);
  }

  /** Stores an entry under a short cache key that the peer has computed, and that therefore needs no copy. */
  setComputed(key: Key, value: Value): void {
    if (this.#recent.size >= this.#entriesMax) {
      this.#older = this.#recent;
      this.#recent = new Map();
    }
    this.#recent.set(key, value);
  }

  clear(): void {
    this.#recent = new Map();
    this.#older = new Map();
  }
}
