import { recordSetLimits as limits } from './limits.ts';

/*
 * Reconstructs all records of a DNS name from responses that may each hold only some of them.
 *
 * Some name servers return a random subset without setting the TC bit: Consul over UDP or with `a_record_limit`, Route 53
 * with multivalue answers, and any forwarder in front of them. Peers that used such a response as it is would build
 * different rings. The caller therefore repeats its query until `isSettled`, and every peer arrives at the same union.
 *
 * Responses count as partial when records keep displacing each other and coming back. A record is then removed only
 * when it has been missing from so many responses that chance cannot explain it. Otherwise the latest response is the
 * whole set, so that a removed record leaves at once.
 */

interface Entry<Item> {
  readonly item: Item;
  /** The probability that a record that still exists is missing from all responses since it was last seen. */
  missChance: number;
}

/** The records of one name and type. */
export class RecordSet<Item> {
  readonly #keyOf: (item: Item) => string;
  /** The records of the latest response, and those that other records have displaced. */
  readonly #entries = new Map<string, Entry<Item>>();
  #latest: ReadonlySet<string> = new Set();
  /** The number of responses in which a displaced record came back. */
  #returns = 0;
  /** The number of consecutive equal responses, the time of the first one, and their longest TTL. */
  #repeats = 0;
  #changedAtMs = 0;
  #ttlMs = 0;
  /** The probability that a record exists that the responses of this lookup have not shown. */
  #unseenChance = 1;

  /** @param keyOf returns the text that identifies a record */
  constructor(keyOf: (item: Item) => string) {
    this.#keyOf = keyOf;
  }

  get isPartial(): boolean {
    return this.#returns >= limits.returnsMin;
  }

  /** Whether another query in this lookup is unlikely to change {@link items}. */
  get isSettled(): boolean {
    return this.#repeats >= limits.repeatsMin || this.#unseenChance < limits.chanceMax;
  }

  /** The number of records in the latest response. */
  get responseSize(): number {
    return this.#latest.size;
  }

  /** The current records, in an order that does not depend on the order in the responses. */
  get items(): readonly Item[] {
    const keys = this.isPartial ? this.#entries.keys() : this.#latest;
    return [...keys].sort().map((key) => this.#entries.get(key)!.item);
  }

  /** Starts a lookup. Even an unchanged response is confirmed, because a subset can repeat by chance. */
  beginLookup(): void {
    this.#unseenChance = 1;
    this.#repeats = Math.min(this.#repeats, limits.repeatsMin - limits.queriesMin);
  }

  /** Adds a response that has at least one record. */
  add(items: readonly Item[], ttlMs: number, nowMs: number): void {
    const response = new Map(items.map((item) => [this.#keyOf(item), item]));
    const keys = new Set(response.keys());
    const added = [...keys].filter((key) => !this.#latest.has(key));
    const hasShrunk = keys.size < this.#latest.size;
    const hasNew = added.some((key) => !this.#entries.has(key));
    if (added.some((key) => this.#entries.has(key))) this.#returns++;
    for (const [key, item] of response) this.#entries.set(key, { item, missChance: 1 });
    this.#latest = keys;
    if (added.length === 0 && !hasShrunk) return this.#repeated(ttlMs, nowMs);
    this.#repeats = 1;
    this.#changedAtMs = nowMs;
    this.#ttlMs = ttlMs;
    // A shorter response had room for the missing records, so they were removed and not displaced.
    if (hasShrunk && !this.isPartial) this.#keepOnlyLatest();
    this.#unseenChance = hasNew
      ? 1
      : this.#unseenChance * (1 - keys.size / (this.#entries.size + 1));
    this.#ageMissing();
  }

  /** An equal response may come from a cache, so it proves completeness only after its TTL has passed several times. */
  #repeated(ttlMs: number, nowMs: number): void {
    this.#repeats++;
    this.#ttlMs = Math.max(this.#ttlMs, ttlMs);
    const stableMs = Math.max(limits.stableMsMin, limits.stableTtls * this.#ttlMs);
    if (this.#repeats < limits.repeatsMin || nowMs - this.#changedAtMs < stableMs) return;
    this.#returns = 0;
    this.#keepOnlyLatest();
  }

  #ageMissing(): void {
    const missChance = 1 - this.#latest.size / this.#entries.size;
    for (const [key, entry] of this.#entries) {
      if (this.#latest.has(key)) continue;
      entry.missChance *= missChance;
      const isTooMany = this.#entries.size > limits.recordsMax;
      if (entry.missChance < limits.chanceMax || isTooMany) this.#entries.delete(key);
    }
  }

  #keepOnlyLatest(): void {
    for (const key of this.#entries.keys()) if (!this.#latest.has(key)) this.#entries.delete(key);
  }
}
