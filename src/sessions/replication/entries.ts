import { EntryIndex, scannedEntriesMax } from './entry-index.ts';
import { limitErrorOf } from './entry-limits.ts';
import { sessionLimits } from './limits.ts';

/**
 * A named value of a session as it is replicated, with the logical time of its last change. A null text is a tombstone,
 * which marks a removed entry.
 */
export type EntryChange = readonly [name: string, clock: number, text: string | null];

/**
 * The entries of one session, as a last-writer-wins map. When the entries of two primaries are merged, the later change
 * of each entry wins.
 *
 * Changes are stamped with a hybrid logical clock: the Unix time in ms, or one more than the highest time seen so far
 * if that is later. Clock skew therefore loses no change of a single primary, and a session that starts again is later
 * than its predecessor.
 */
export class Entries {
  /**
   * The session's entries and tombstones (markers of removed entries), in the order in which this instance last wrote
   * them.
   */
  readonly #changes = new Map<string, EntryChange>();
  #index: EntryIndex | undefined;
  #clock = 0;
  #forgottenTo = 0;
  #size = 0;
  #characters = 0;

  /** The logical time of the session's latest change, or 0 if it has never changed. */
  get clock(): number {
    return this.#clock;
  }

  /** The logical time up to which tombstones (markers of removed entries) may have been discarded. */
  get forgottenTo(): number {
    return this.#forgottenTo;
  }

  /** The number of entries in the session, not counting removed ones. */
  get size(): number {
    return this.#size;
  }

  /** The total length of the names and texts of the session's entries. */
  get characters(): number {
    return this.#characters;
  }

  get(name: string): string | undefined {
    return this.#changes.get(name)?.[2] ?? undefined;
  }

  /** Returns the logical time of an entry's last change, or 0 if none is known. */
  clockOf(name: string): number {
    return this.#changes.get(name)?.[1] ?? 0;
  }

  /** Returns the names of the entries, without tombstones. */
  names(): readonly string[] {
    return [...this.#changes.values()].flatMap(([name, , text]) => (text === null ? [] : [name]));
  }

  /** Returns the names of the entries of one kind, such as `v:`. The result may follow later changes. */
  namesWith(prefix: string): ReadonlySet<string> {
    if (this.#index !== undefined) return this.#index.namesWith(prefix);
    const names = new Set<string>();
    for (const [name, , text] of this.#changes.values())
      if (text !== null && name.startsWith(prefix)) names.add(name);
    return names;
  }

  /** Returns an error message if setting the entry would exceed a limit. */
  errorOf(name: string, text: string): string | undefined {
    return limitErrorOf(this, name, text);
  }

  /** Returns the number of characters by which setting the entry would grow the session. */
  growth(name: string, text: string): number {
    return text.length - (this.get(name)?.length ?? -name.length);
  }

  /** Sets an entry, or removes it if `text` is undefined. Returns whether the entry changed. */
  set(name: string, text: string | undefined, unixMs: number): boolean {
    if (this.get(name) === text) return false;
    this.#put([name, this.tick(unixMs), text ?? null]);
    return true;
  }

  /**
   * Removes all entries of the session. The most recently written entries leave tombstones, so that an instance that
   * was unreachable meanwhile cannot restore them.
   */
  clear(unixMs: number): void {
    const latest = [...this.#changes.values()].slice(-sessionLimits.removedMax);
    this.#changes.clear();
    this.#index = undefined;
    this.#size = 0;
    this.#characters = 0;
    this.#forgottenTo = this.#clock;
    const clock = this.tick(unixMs);
    for (const [name, changed, text] of latest) {
      this.#put([name, text === null ? changed : clock, null]);
    }
  }

  /** Advances the clock for a change of the session, and returns the new time. */
  tick(unixMs: number): number {
    this.#clock = Math.max(this.#clock + 1, Math.floor(unixMs));
    return this.#clock;
  }

  /** Records that this copy of the session has all changes up to the given logical time. */
  advance(clock: number): void {
    this.#clock = Math.max(this.#clock, clock);
  }

  /**
   * Returns the changes after a logical time. If tombstones after that time have been discarded, it returns a full
   * snapshot, with `since` set to 0.
   */
  after(clock: number): { readonly since: number; readonly entries: readonly EntryChange[] } {
    const since = clock < this.#forgottenTo ? 0 : clock;
    const names = since === 0 ? undefined : this.#index?.changedAfter(since);
    if (names !== undefined) return { since, entries: names.map((it) => this.#changes.get(it)!) };
    const all = [...this.#changes.values()];
    return { since, entries: since === 0 ? all : all.filter(([, changed]) => changed > since) };
  }

  /** Applies those changes from another instance that are later than the local ones. Returns whether there were any. */
  merge(changes: readonly EntryChange[]): boolean {
    let isChanged = false;
    for (const change of changes) {
      const own = this.#changes.get(change[0]);
      if (own !== undefined && !isLater(change, own)) continue;
      this.#put(change);
      isChanged = true;
    }
    return isChanged;
  }

  /** Gives the entries and tombstones other names, and keeps their times. */
  rename(newName: (name: string) => string): void {
    const changes = [...this.#changes.values()];
    for (const change of changes) this.#drop(change);
    this.merge(renamed(changes, newName));
  }

  /** Returns whether a merge would replace a text that was written here after a logical time. */
  wouldUndo(changes: readonly EntryChange[], sinceClock: number): boolean {
    return changes.some((change) => {
      const own = this.#changes.get(change[0]);
      return (
        own !== undefined && own[1] > sinceClock && own[2] !== change[2] && isLater(change, own)
      );
    });
  }

  /**
   * Returns the local changes that another instance's full snapshot lacks or has only in an older version. A missing
   * tombstone counts only if it is later than that instance's clock, because it would undo that instance's next write.
   */
  beyond(all: readonly EntryChange[], clock: number): readonly EntryChange[] {
    const others = new Map(all.map((change) => [change[0], change]));
    return [...this.#changes.values()].filter((own) => {
      const other = others.get(own[0]);
      return other === undefined ? own[2] !== null || own[1] > clock : isLater(own, other);
    });
  }

  /**
   * Drops the entries that the primary has removed and whose tombstones it has discarded.
   *
   * @param all The primary's full snapshot.
   */
  forget(all: readonly EntryChange[], forgottenTo: number): void {
    if (forgottenTo === 0) return;
    const names = new Set(all.map(([name]) => name));
    for (const change of this.#changes.values()) {
      if (change[1] <= forgottenTo && !names.has(change[0])) this.#drop(change);
    }
  }

  #put(change: EntryChange): void {
    const [name, clock, text] = change;
    const own = this.#changes.get(name);
    if (own !== undefined) this.#drop(own);
    if (this.#changes.size >= scannedEntriesMax) this.#indexed();
    this.#changes.set(name, change);
    this.#index?.add(name, clock, text === null);
    this.advance(clock);
    if (text === null) return this.#forgetOldest();
    this.#size++;
    this.#characters += name.length + text.length;
  }

  #drop([name, , text]: EntryChange): void {
    this.#changes.delete(name);
    this.#index?.delete(name);
    if (text === null) return;
    this.#size--;
    this.#characters -= name.length + text.length;
  }

  #forgetOldest(): void {
    if (this.#changes.size - this.#size <= sessionLimits.removedMax) return;
    const [name = ''] = this.#indexed().tombstones;
    const change = this.#changes.get(name)!;
    this.#drop(change);
    this.#forgottenTo = Math.max(this.#forgottenTo, change[1]);
  }

  #indexed(): EntryIndex {
    if (this.#index !== undefined) return this.#index;
    const index = (this.#index = new EntryIndex());
    for (const [name, clock, text] of this.#changes.values()) index.add(name, clock, text === null);
    return index;
  }
}

export function renamed(
  changes: readonly EntryChange[],
  newName: (name: string) => string,
): readonly EntryChange[] {
  return changes.map(([name, clock, text]) => [newName(name), clock, text]);
}

/** Orders two changes of one entry. A tie is broken alike on all instances: a removal wins, then the greater text. */
function isLater([, clock, text]: EntryChange, [, otherClock, otherText]: EntryChange): boolean {
  if (clock !== otherClock) return clock > otherClock;
  if (text === null || otherText === null) return text === null && otherText !== null;
  return text > otherText;
}
