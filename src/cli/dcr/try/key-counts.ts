import { hashOfTexts } from '../../../protocol/sip/index.ts';
import { tryLimits } from './limits.ts';
import { shortened } from './shortened.ts';

export interface KeySummary {
  readonly distinct: number;
  /** The routing keys that occur in SIP, in HTTP, and in both. */
  readonly sip: number;
  readonly http: number;
  readonly both: number;
  /** The requests whose routing key first occurred after `keysMax` others. */
  readonly uncountedRequests: number;
  readonly largest: readonly { key: string; requests: number; sip: number; http: number }[];
}

/** A slot has two words of the key's hash, and then the number of requests of each protocol. */
const slotWords = 4;
const countAt = { sip: 2, http: 3 } as const;

/**
 * Counts the requests of each routing key in a hash table of fixed size. Only the largest keys keep their text. That
 * is enough, because a key can become one of the largest only while one of its requests is being counted.
 */
export class KeyCounts {
  /** The slots are assigned in order, so that few keys touch little memory. Slot 0 stays unused. */
  readonly #table = new Uint32Array((tryLimits.keysMax + 1) * slotWords);
  /** The slots by the hash of their keys, and 0 at a free place. */
  readonly #index = new Uint32Array(2 * tryLimits.keysMax);
  readonly #totals = { distinct: 0, sip: 0, http: 0, uncountedRequests: 0 };
  /** The largest keys in descending order. */
  readonly #largest: { readonly slot: number; readonly key: string }[] = [];

  /** Counts a request, and returns the number of its key, from 1 to `keysMax`, or undefined for a key beyond that limit. */
  add(key: string, protocol: 'sip' | 'http'): number | undefined {
    const slot = this.#slotOf(key);
    if (slot === undefined) {
      this.#totals.uncountedRequests += 1;
      return undefined;
    }
    const at = slot + countAt[protocol];
    if (this.#table[at] === 0) this.#totals[protocol] += 1;
    this.#table[at]! += 1;
    this.#rank(slot, key);
    return slot / slotWords;
  }

  summary(): KeySummary {
    const { sip, http, distinct } = this.#totals;
    const largest = this.#largest.map(({ slot, key }) => ({
      key,
      requests: this.#requests(slot),
      sip: this.#table[slot + countAt.sip]!,
      http: this.#table[slot + countAt.http]!,
    }));
    return { ...this.#totals, both: sip + http - distinct, largest };
  }

  #requests(slot: number): number {
    return this.#table[slot + countAt.sip]! + this.#table[slot + countAt.http]!;
  }

  /** Finds or assigns a slot by linear probing. The index is at most half full, so the search is short. */
  #slotOf(key: string): number | undefined {
    const [table, index] = [this.#table, this.#index];
    const hash = hashOfTexts([key]);
    const [high, low] = [hash.high >>> 0, hash.low >>> 0];
    let at = high % index.length;
    for (; index[at] !== 0; at = (at + 1) % index.length) {
      const slot = index[at]!;
      if (table[slot] === high && table[slot + 1] === low) return slot;
    }
    if (this.#totals.distinct >= tryLimits.keysMax) return undefined;
    this.#totals.distinct += 1;
    const slot = this.#totals.distinct * slotWords;
    index[at] = slot;
    table.set([high, low], slot);
    return slot;
  }

  #rank(slot: number, key: string): void {
    const largest = this.#largest;
    const last = largest[tryLimits.listedMax - 1];
    // A key of the list has just gained a request, so it has more than the last one, or is the last one.
    if (last && last.slot !== slot && this.#requests(slot) <= this.#requests(last.slot)) return;
    if (!largest.some((entry) => entry.slot === slot)) {
      if (last !== undefined) largest.pop();
      largest.push({ slot, key: shortened(key) });
    }
    largest.sort((one, other) => this.#requests(other.slot) - this.#requests(one.slot));
  }
}
