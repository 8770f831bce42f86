import { sourceOf } from './source-quota.ts';

/** The entries of one source in a table. */
export interface SourceEntries {
  readonly source: string;
  /** The names of the entries, oldest first. */
  readonly names: Set<string>;
  bytes: number;
}

/** Records the source of each entry of a table, so that a full table can evict the entries of the source that filled it. */
export class SourceUsage {
  readonly #bySource = new Map<string, SourceEntries>();
  /** The largest source as of the last additions. A source that fills a table keeps adding, so no search is needed. */
  #largest: SourceEntries | undefined;

  /** @returns the value to pass to {@link delete} */
  add(address: string, name: string, bytes: number): SourceEntries {
    const source = sourceOf(address);
    const entries = this.#bySource.get(source) ?? { source, names: new Set<string>(), bytes: 0 };
    this.#bySource.set(source, entries);
    entries.names.add(name);
    entries.bytes += bytes;
    if (entries.bytes > (this.#largest?.bytes ?? 0)) this.#largest = entries;
    return entries;
  }

  delete(entries: SourceEntries, name: string, bytes: number): void {
    entries.names.delete(name);
    entries.bytes -= bytes;
    if (entries.names.size === 0) this.#bySource.delete(entries.source);
  }

  /** Returns the oldest entry of the largest source, or undefined if that source occupies less than `bytesMin`. */
  oldestOfLargest(bytesMin: number): string | undefined {
    const largest = this.#largest;
    return largest && largest.bytes >= bytesMin ? largest.names.values().next().value : undefined;
  }
}
