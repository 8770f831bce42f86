import { gossipLimits } from './limits.ts';
import { Heap } from '../../base/heap.ts';

interface Item {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly isAlive: boolean;
  readonly order: number;
  readonly onSpread: (() => void) | undefined;
  sent: number;
}

/** Returns the key under which a user message (a Serf message inside SWIM) is queued. It never equals a member name. */
export function userSubject(name: string): string {
  return `\0${name}`;
}

/**
 * Holds the broadcasts that wait to be gossiped, at most one per member: a newer broadcast about a member replaces the
 * older one. The broadcast that was sent least often goes first. In a tie, `alive` messages go first, because they may
 * refute a suspicion, and then the newest broadcast.
 */
export class BroadcastQueue {
  readonly #items = new Map<string, Item>();
  /** Replaced broadcasts stay in the heap and are skipped when they reach the top. */
  readonly #queue = new Heap<Item>(isBefore);
  readonly #onDrop: () => void;
  #order = 0;

  /** @param onDrop called for each broadcast that is evicted because the queue is full */
  constructor(onDrop: () => void) {
    this.#onDrop = onDrop;
  }

  get size(): number {
    return this.#items.size;
  }

  /** Queues an encoded message about `name`. `onSpread` runs when the message has reached its retransmission limit. */
  put(name: string, bytes: Uint8Array, isAlive: boolean, onSpread?: () => void): void {
    this.#items.delete(name);
    if (this.#items.size >= gossipLimits.broadcastsMax) this.#dropOne();
    const item: Item = { name, bytes, isAlive, order: this.#order++, onSpread, sent: 0 };
    this.#items.set(name, item);
    this.#queue.add(item);
    if (this.#queue.size > 2 * gossipLimits.broadcastsMax)
      this.#queue.sweep((one) => this.#waits(one));
  }

  /**
   * Returns the broadcasts that `fits` accepts and counts one transmission for each. A broadcast is removed after
   * `sendsMax` transmissions. With a `sendsMax` of Infinity, this transmission is not counted.
   */
  take(fits: (bytes: Uint8Array) => boolean, sendsMax: number): readonly Uint8Array[] {
    const taken: Item[] = [];
    const unfit: Item[] = [];
    // Skip broadcasts that do not fit the rest of the packet, but give up before scanning the whole queue.
    while (unfit.length < gossipLimits.broadcastsSkippedMax) {
      const item = this.#queue.take();
      if (item === undefined) break;
      if (!this.#waits(item)) continue;
      (fits(item.bytes) ? taken : unfit).push(item);
    }
    for (const item of unfit) this.#queue.add(item);
    for (const item of taken) this.#sent(item, sendsMax);
    return taken.map(({ bytes }) => bytes);
  }

  #sent(item: Item, sendsMax: number): void {
    if (sendsMax !== Infinity) item.sent++;
    if (item.sent < sendsMax) return this.#queue.add(item);
    this.#items.delete(item.name);
    item.onSpread?.();
  }

  #waits(item: Item): boolean {
    return this.#items.get(item.name) === item;
  }

  /** Evicts the broadcast with the lowest priority. */
  #dropOne(): void {
    let last: Item | undefined;
    for (const item of this.#items.values()) {
      if (last === undefined || isBefore(last, item)) last = item;
    }
    if (last === undefined) return;
    this.#items.delete(last.name);
    this.#onDrop();
  }
}

function isBefore(one: Item, other: Item): boolean {
  if (one.sent !== other.sent) return one.sent < other.sent;
  if (one.isAlive !== other.isAlive) return one.isAlive;
  return one.order > other.order;
}
