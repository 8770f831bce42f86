import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { hashOfTexts } from '../../protocol/sip/index.ts';
import { tableLimits } from './limits.ts';

/** One entry of a shared table. It is updated in place, so a queue sends the latest state once. */
export interface Entry<Value = unknown> {
  readonly table: string;
  readonly shard: Shard;
  readonly key: string;
  /** Of two states, the one with the higher version wins. */
  version: number;
  /** Null if the entry was deleted. */
  value: Value | null;
  /** False for a tombstone, which is kept only so that older states of the entry cannot return. */
  isLive: boolean;
  /** The monotonic time of the last change. Peers exchange it as an age, so their clocks need not agree. */
  changedAtMs: number;
  /** The monotonic time since which other peers can have the entry; -Infinity if it came with a copy of its shard. */
  readonly createdAtMs: number;
  /** Counts the changes at this peer, so that an acknowledgement can be matched with the state that was sent. */
  changes: number;
  /** In a shard that this peer does not keep, the time at which a keeper acknowledged the present state. */
  acknowledgedAtMs: number | undefined;
  /** The entry's part of its bucket's digest; 0 if it has none yet. */
  hash: number;
  /** The index of the entry's bucket; -1 until it is needed. */
  bucket: number;
}

/** The entries of one table in one shard, each oldest first. */
export interface Section<Value = unknown> {
  readonly live: OldestFirstMap<string, Entry<Value>>;
  readonly tombstones: OldestFirstMap<string, Entry<Value>>;
  /** The old tombstones that an absent peer still needs; see `absences.ts`. */
  readonly retained: OldestFirstMap<string, Entry<Value>>;
}

/** The digests of a shard without live entries. */
export const noDigests: Int32Array = new Int32Array(tableLimits.buckets);

/**
 * The entries of all tables that have the same keepers, and their digests. Tombstones are no part of a digest, because
 * each peer removes them on its own.
 */
export class Shard {
  readonly name: string;
  readonly sections: Map<string, Section> = new Map<string, Section>();
  /** The time since which this peer is a keeper; undefined if it only stores entries until it has handed them over. */
  keptSinceMs: number | undefined;
  readonly #withheld: ReadonlySet<string>;
  #digests: Int32Array | undefined;
  #total = 0;
  /** The entries that have changed since the last digest. Most short calls end before they are ever hashed. */
  #unhashed: Entry[] = [];

  /** @param withheld the tables whose entries are no part of a digest, a repair or a handover */
  constructor(name: string, withheld: ReadonlySet<string>) {
    this.name = name;
    this.#withheld = withheld;
  }

  get isEmpty(): boolean {
    return this.entries().next().done === true;
  }

  /** The digest of each bucket. */
  get digests(): Int32Array {
    this.hashChanges();
    return this.#digests ?? noDigests;
  }

  /** Must also be called periodically, because the changes would pile up at a peer that compares nothing. */
  hashChanges(): void {
    if (this.#unhashed.length === 0) return;
    for (const entry of this.#unhashed) {
      if (!entry.isLive || entry.hash !== 0 || this.#withheld.has(entry.table)) continue;
      const state = JSON.stringify([entry.version, entry.value]);
      entry.hash = hashOfTexts([entry.table, entry.key, state]).high || 1;
      this.#toggle(entry);
    }
    this.#unhashed = [];
  }

  /** The digest of the whole shard, which is 0 if it has no live entry. */
  get total(): number {
    this.hashChanges();
    return this.#total;
  }

  sectionOf<Value>(table: string): Section<Value> {
    let section = this.sections.get(table);
    if (section === undefined) {
      const part = (): Section['live'] => new OldestFirstMap(Infinity);
      section = { live: part(), tombstones: part(), retained: part() };
      this.sections.set(table, section);
    }
    return section as Section<Value>;
  }

  /** Updates the digests after an entry has changed or has been removed. */
  changed(entry: Entry): void {
    if (entry.hash !== 0) this.#toggle(entry);
    entry.hash = 0;
    if (entry.isLive) this.#unhashed.push(entry);
  }

  /** Lists all entries, including tombstones. */
  *entries(): Generator<Entry> {
    for (const { live, tombstones, retained } of this.sections.values()) {
      yield* live.values();
      yield* tombstones.values();
      yield* retained.values();
    }
  }

  /** Lists the entries that may be sent to other peers. */
  *sharedEntries(): Generator<Entry> {
    for (const entry of this.entries()) if (!this.#withheld.has(entry.table)) yield entry;
  }

  /** Adds the hash of an entry to the digests, or removes it if they have it. */
  #toggle(entry: Entry): void {
    this.#digests ??= new Int32Array(tableLimits.buckets);
    this.#digests[bucketOf(entry)]! ^= entry.hash;
    this.#total ^= entry.hash;
  }
}

export function bucketOf(entry: Entry): number {
  if (entry.bucket >= 0) return entry.bucket;
  return (entry.bucket = (hashOfTexts([entry.key]).high >>> 8) % tableLimits.buckets);
}
