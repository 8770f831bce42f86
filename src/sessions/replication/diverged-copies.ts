import type { KeyDigest } from '../../base/key-digest.ts';
import type { Entries, EntryChange } from './entries.ts';

/*
 * Several sessions can share a record. One of them, its owner, has plain names for its entries, and two primaries may have
 * chosen different owners. These functions merge such copies, so that no session gets the entries of another.
 */

export type EntryReader = Pick<Entries, 'get'>;

/** How the application marks the owner of a record. */
export interface Ownership {
  /** The entry that names the owner. */
  readonly entry: string;
  isOwned(name: string): boolean;
  /** If two copies have different owners, returns the function that translates the names of one into those of the other. */
  renaming(
    key: KeyDigest,
    from: EntryReader,
    to: EntryReader,
  ): ((name: string) => string) | undefined;
}

export function readerOf(changes: readonly EntryChange[]): EntryReader {
  return { get: (wanted) => changes.find(([name]) => name === wanted)?.[2] ?? undefined };
}

/**
 * Merges another primary's changes, and returns whether any was later than the local ones. If one of the primaries has ended
 * its session, the entries that remain of the other's keep their owner, because any routing key could claim them otherwise.
 */
export function mergeCopy(
  entries: Entries,
  changes: readonly EntryChange[],
  ownership: Ownership | undefined,
): boolean {
  if (ownership === undefined) return entries.merge(changes);
  const { entry } = ownership;
  const owner = entries.get(entry) ?? readerOf(changes).get(entry);
  const isChanged = entries.merge(changes);
  const isLost = owner !== undefined && entries.get(entry) === undefined;
  if (isLost && entries.names().some((name) => ownership.isOwned(name)))
    return entries.merge([[entry, entries.clockOf(entry) + 1, owner]]);
  return isChanged;
}
