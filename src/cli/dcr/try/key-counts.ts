import type { KeyDigest } from '../../../base/key-digest.ts';
import { hashOfDigest } from '../../../protocol/ring/index.ts';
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

/** A slot has two words of the key's digest, and then the number of requests of each protocol. */
const slotWords = 4;
const countAt = { sip: 2, http: 3 } as const;

/**
 * Counts the requests of each routing key in a hash table of fixed size. Only the largest keys keep their text. That
 * is enough, because a key can become one of the largest only while one of its requests is being counted.
 */
export class KeyCounts {
  readonly #table = new Uint32Array(2 * tryLimits.keysMax * slotWords);
  readonly #totals = { distinct: 0, sip: 0, http: 0, uncountedRequests: 0 };
  /** The largest keys in descending order. */
  readonly #largest: { readonly slot: number; readonly key: string }[] = [];

  add(key: string, digest: KeyDigest, protocol: 'sip' | 'http'): void {
    const slot = this.#slotOf(digest);
    if (slot === undefined) {
      this.#totals.uncountedRequests += 1;
      return;
    }
    const at = slot + countAt[protocol];
    if (this.#table[at] === 0) this.#totals[protocol] += 1;
    this.#table[at]! += 1;
    this.#rank(slot, key);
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

  /** Finds or assigns a slot by linear probing. The table is at most half full, so the search is short. */
  #slotOf(digest: KeyDigest): number | undefined {
    const table = this.#table;
    const bytes = Buffer.from(hashOfDigest(digest), 'base64url');
    const high = bytes.readUInt32LE(0);
    const low = bytes.readUInt32LE(4);
    let slot = (bytes.readUInt32LE(8) * slotWords) % table.length;
    while (this.#requests(slot) > 0) {
      if (table[slot] === high && table[slot + 1] === low) return slot;
      slot = (slot + slotWords) % table.length;
    }
    if (this.#totals.distinct >= tryLimits.keysMax) return undefined;
    this.#totals.distinct += 1;
    table.set([high, low], slot);
    return slot;
  }

  #rank(slot: number, key: string): void {
    const largest = this.#largest;
    if (!largest.some((entry) => entry.slot === slot)) {
      const last = largest[tryLimits.listedMax - 1];
      if (last !== undefined && this.#requests(slot) <= this.#requests(last.slot)) return;
      if (last !== undefined) largest.pop();
      largest.push({ slot, key: shortened(key) });
    }
    largest.sort((one, other) => this.#requests(other.slot) - this.#requests(one.slot));
  }
}
