/**
 * A map of at most `sizeMax` entries that evicts the entry that was inserted first. As in any `Map`, replacing a value
 * keeps the entry's position; delete the key first to make it the newest.
 *
 * Evictions share one iterator, because a new iterator has to skip all entries that were deleted before. An idle
 * iterator retains every hash table that the map has outgrown, so it is dropped after `sizeMax` writes.
 */
export class OldestFirstMap<Key, Value> extends Map<Key, Value> {
  /** These two methods of `Map` do not call `set`, so they would exceed the size limit. */
  declare readonly getOrInsert: never;
  declare readonly getOrInsertComputed: never;
  readonly #sizeMax: number;
  #oldest: MapIterator<[Key, Value]> | undefined;
  #writesLeft = 0;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  override set(key: Key, value: Value): this {
    super.set(key, value);
    if (this.size > this.#sizeMax) this.evict();
    if (this.#oldest !== undefined && --this.#writesLeft <= 0) this.releaseIterator();
    return this;
  }

  /** Deletes the oldest entry and returns its value. The map must not be empty. */
  evict(): Value {
    if (this.#oldest === undefined) this.#writesLeft = this.#sizeMax;
    this.#oldest ??= this.entries();
    const [key, value] = this.#oldest.next().value!;
    this.delete(key);
    return value;
  }

  /**
   * Drops the eviction iterator, which retains the map's outgrown hash tables. Call this periodically on a large map.
   */
  releaseIterator(): void {
    this.#oldest = undefined;
  }
}
