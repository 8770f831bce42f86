/** An item that can wait in at most one {@link UpstreamQueue} at a time. */
export interface Waiting {
  waiting: QueueEntry | undefined;
}

/** An item's position in a queue, through which the item can remove itself. */
export interface QueueEntry {
  leave(): void;
}

class Entry<T extends Waiting> implements QueueEntry {
  readonly item: T;
  readonly sinceMs: number;
  readonly #queue: UpstreamQueue<T>;
  before: Entry<T> | undefined;
  behind: Entry<T> | undefined;

  constructor(item: T, sinceMs: number, queue: UpstreamQueue<T>) {
    this.item = item;
    this.sinceMs = sinceMs;
    this.#queue = queue;
  }

  leave(): void {
    this.#queue.remove(this);
  }
}

/**
 * A FIFO queue of requests that wait for a connection. It is a doubly linked list, so that a cancelled request is
 * removed in constant time; otherwise each new request would have to search a full queue for cancelled ones.
 */
export class UpstreamQueue<T extends Waiting> {
  /** The capacity. Lowering it removes no item. */
  lengthMax: number;
  #first: Entry<T> | undefined;
  #last: Entry<T> | undefined;
  #length = 0;
  readonly #onLeave: ((item: T) => void) | undefined;

  /** @param lengthMax the capacity; 0 disables queueing */
  constructor(lengthMax: number, onLeave?: (item: T) => void) {
    this.#onLeave = onLeave;
    this.lengthMax = lengthMax;
  }

  get length(): number {
    return this.#length;
  }

  get oldest(): T | undefined {
    return this.#first?.item;
  }

  /** The time at which the newest item was queued. */
  get newestSinceMs(): number {
    return this.#last?.sinceMs ?? -Infinity;
  }

  /** Yields the items, oldest first. */
  *items(): Generator<T> {
    for (let entry = this.#first; entry !== undefined; entry = entry.behind) yield entry.item;
  }

  /**
   * Appends an item. Returns false if the queue is full.
   * @param extraPlaces the number of items that may wait in addition to the capacity
   */
  push(item: T, nowMs: number, extraPlaces = 0): boolean {
    if (this.#length >= this.lengthMax + extraPlaces) return false;
    this.#insert(new Entry(item, nowMs, this), undefined);
    return true;
  }

  /** Inserts an item at the position of the time since which it has waited, even if the queue is full. */
  putBack(item: T, sinceMs: number): void {
    let next = this.#first;
    while (next !== undefined && next.sinceMs < sinceMs) next = next.behind;
    this.#insert(new Entry(item, sinceMs, this), next);
  }

  #insert(entry: Entry<T>, next: Entry<T> | undefined): void {
    entry.before = next === undefined ? this.#last : next.before;
    entry.behind = next;
    if (entry.before === undefined) this.#first = entry;
    else entry.before.behind = entry;
    if (next === undefined) this.#last = entry;
    else next.before = entry;
    this.#length++;
    entry.item.waiting = entry;
  }

  /** Removes and returns the oldest item. */
  shift(): T | undefined {
    const first = this.#first;
    if (first === undefined) return undefined;
    this.remove(first);
    return first.item;
  }

  /** Removes and returns the newest item. */
  pop(): T | undefined {
    const last = this.#last;
    if (last === undefined) return undefined;
    this.remove(last);
    return last.item;
  }

  /** Removes and returns the oldest item if it was queued at or before `thanMs`. */
  shiftOlder(thanMs: number): T | undefined {
    return this.#first === undefined || this.#first.sinceMs > thanMs ? undefined : this.shift();
  }

  /** Moves the items that were queued at or before `thanMs` to another queue, in which they keep their times. */
  moveOlder(thanMs: number, to: UpstreamQueue<T>): void {
    for (let first; (first = this.#first) !== undefined && first.sinceMs <= thanMs;) {
      this.remove(first);
      to.push(first.item, first.sinceMs);
    }
  }

  /** Unlinks an entry, unless it has already left the queue. */
  remove(entry: Entry<T>): void {
    if (entry.item.waiting !== entry) return;
    entry.item.waiting = undefined;
    if (entry.before === undefined) this.#first = entry.behind;
    else entry.before.behind = entry.behind;
    if (entry.behind === undefined) this.#last = entry.before;
    else entry.behind.before = entry.before;
    this.#length--;
    this.#onLeave?.(entry.item);
  }
}
