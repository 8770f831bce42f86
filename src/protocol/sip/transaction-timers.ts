/** An item in a {@link TransactionTimers} queue. Only the queue writes its fields. */
export interface Timed {
  /** The time in ms at which the item is due, or `Infinity` for never. */
  dueAt: number;
  /** The item's index in the heap, or -1 while it is not queued. */
  queueIndex: number;
}

/**
 * One timer queue for all transactions. It is a binary heap in which each item knows its index, so rescheduling moves
 * the item instead of adding another. The queue is therefore bounded by the number of transactions and has no stale
 * timers.
 */
export class TransactionTimers<Item extends Timed> {
  readonly #heap: Item[] = [];

  get size(): number {
    return this.#heap.length;
  }

  /** The time at which the next item is due, or `Infinity` if the queue is empty. */
  get nextDueAt(): number {
    return this.#heap[0]?.dueAt ?? Infinity;
  }

  /** Adds or reschedules an item. A `dueAt` of `Infinity` removes it. */
  schedule(item: Item, dueAt: number): void {
    if (dueAt === Infinity) return this.remove(item);
    item.dueAt = dueAt;
    if (item.queueIndex === -1) {
      item.queueIndex = this.#heap.length;
      this.#heap.push(item);
    }
    this.#settle(item);
  }

  remove(item: Item): void {
    const index = item.queueIndex;
    if (index === -1) {
      return;
    }
    item.queueIndex = -1;
    item.dueAt = Infinity;
    const last = this.#heap.pop()!;
    if (last !== item) {
      this.#place(last, index);
      this.#settle(last);
    }
  }

  /** Removes and returns the earliest item that is due at `now`, if any. */
  takeDue(now: number): Item | undefined {
    const first = this.#heap[0];
    if (first === undefined || first.dueAt > now) {
      return undefined;
    }
    this.remove(first);
    return first;
  }

  #place(item: Item, index: number): void {
    this.#heap[index] = item;
    item.queueIndex = index;
  }

  /** Moves the item up or down to restore the heap order. */
  #settle(item: Item): void {
    this.#rise(item);
    this.#sink(item);
  }

  #rise(item: Item): void {
    while (item.queueIndex > 0) {
      const index = item.queueIndex;
      const parent = this.#heap[(index - 1) >> 1]!;
      if (parent.dueAt <= item.dueAt) {
        return;
      }
      this.#place(parent, index);
      this.#place(item, (index - 1) >> 1);
    }
  }

  #sink(item: Item): void {
    for (;;) {
      const index = item.queueIndex;
      const left = this.#heap[2 * index + 1];
      const right = this.#heap[2 * index + 2];
      const child = right !== undefined && right.dueAt < left!.dueAt ? right : left;
      if (child === undefined || child.dueAt >= item.dueAt) {
        return;
      }
      const below = child.queueIndex;
      this.#place(child, index);
      this.#place(item, below);
    }
  }
}
