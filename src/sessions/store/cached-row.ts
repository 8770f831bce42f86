import type { KeyDigest } from '../../base/key-digest.ts';
import { ageOfRow, entryPrefixes, lastUseEntry } from '../module/session-entries.ts';
import { dueTimeOf, scanTimesOf } from '../module/session-times.ts';
import { Entries } from '../replication/entries.ts';
import type { Commit, ScanTimes, Snapshot, Version } from './driver.ts';

export interface RowParts {
  /** The setting `application.idleMs`. */
  readonly idleMs: number | undefined;
  readonly unixMs: () => number;
  readonly newVersion: () => Version;
}

/** The data of a `Copy`: a session's entries, and the version and scan times of its row. It builds the commits for that row. */
export class CachedRow {
  readonly key: KeyDigest;
  /** They include the writes that are not committed yet. */
  entries: Entries = new Entries();
  /** The version on which the entries rest, or undefined before the first load. */
  version: Version | undefined;
  readonly #parts: RowParts;
  #times: ScanTimes = { wakeUnixMs: undefined };

  constructor(key: KeyDigest, parts: RowParts) {
    this.key = key;
    this.#parts = parts;
  }

  get wakeUnixMs(): number | undefined {
    return dueTimeOf(this.#times, this.#parts.idleMs);
  }

  replace({ version, entries }: Snapshot): void {
    this.version = version;
    this.entries = new Entries();
    this.entries.merge(entries.map(([entry, text]) => [entry, 1, text]));
    this.#times = this.#scanTimes();
  }

  forget(): void {
    this.version = undefined;
    this.entries = new Entries();
  }

  /** Returns the commit of changes that the entries have already. */
  commitOf(name: string | undefined, changes: Commit['changes'], receipts: string[]): Commit {
    if (changes.some(([entry]) => !entry.startsWith(entryPrefixes.value)))
      this.#times = this.#scanTimes();
    return this.#build(name, changes, receipts, this.#times);
  }

  /** Returns the commit of a last use. The row takes that use only with {@link useStored}. */
  commitOfUse(name: string | undefined, text: string): Commit {
    return this.#build(name, [[lastUseEntry, text]], [], this.#scanTimes(text));
  }

  /** @param text undefined if the entries have got a later use meanwhile */
  useStored({ wakeUnixMs, idleSinceUnixMs }: ScanTimes, text: string | undefined): void {
    this.#times = { wakeUnixMs, idleSinceUnixMs };
    if (text !== undefined) this.entries.set(lastUseEntry, text, 0);
  }

  #scanTimes(use = this.entries.get(lastUseEntry)): ScanTimes {
    const { key, entries } = this;
    const get = (name: string): string | undefined =>
      name === lastUseEntry ? use : entries.get(name);
    return scanTimesOf({ key, get, namesWith: (it) => entries.namesWith(it) }, this.#parts.idleMs);
  }

  #build(
    name: string | undefined,
    changes: Commit['changes'],
    receipts: readonly string[],
    times: ScanTimes,
  ): Commit {
    const { newVersion, unixMs } = this.#parts;
    const age = ageOfRow(this.entries, unixMs());
    const versions = { from: this.version!, to: newVersion() };
    return { key: this.key, name, ...versions, changes, receipts, ...times, ...age };
  }
}
