import type { KeyDigest } from '../../../base/key-digest.ts';
import { longDigest, restLength, restOfDigest, tagOfDigest } from '../../../protocol/ring/index.ts';
import type { EntryReader, Ownership } from '../../replication/diverged-copies.ts';
import type { HeldSession, SessionUse } from '../../replication/store.ts';
import { hashOf } from '../session-entries.ts';
import { labelEntry, readLabel } from '../session-label.ts';

/** The name of a guest's entry in a shared record is this prefix, the rest of the guest's digest, and the entry's own name. */
export const guestPrefix = 'g:';

/** A session with a long digest, whose entries are part of the record of its short digest. */
export class GuestSession implements HeldSession {
  readonly key: KeyDigest;
  readonly record: HeldSession;
  readonly #prefix: string;

  constructor(record: HeldSession, key: KeyDigest) {
    this.key = key;
    this.record = record;
    this.#prefix = guestPrefix + restOfDigest(key);
  }

  get isHeld(): boolean {
    return this.record.isHeld;
  }

  get size(): number {
    return this.names().length;
  }

  get(name: string): string | undefined {
    return this.record.get(this.#prefix + name);
  }

  names(): readonly string[] {
    return namesOfGuest(this.record.namesWith(guestPrefix), this.key);
  }

  namesWith(prefix: string): ReadonlySet<string> {
    return new Set(this.names().filter((name) => name.startsWith(prefix)));
  }

  set(name: string, value: string | undefined, use?: SessionUse): void {
    this.record.set(this.#prefix + name, value, use);
  }
}

/** Selects a guest's entries among those of a record, and returns their own names. */
export function namesOfGuest(names: Iterable<string>, key: KeyDigest): string[] {
  const prefix = guestPrefix + restOfDigest(key);
  return [...names].flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : []));
}

/** Returns the rest of the digest of each guest that has an entry in a record. */
export function guestsAmong(record: HeldSession): readonly string[] {
  if (tagOfDigest(record.key) === '') return [];
  const restIn = (name: string): string => name.slice(guestPrefix.length).slice(0, restLength);
  return [...new Set(Array.from(record.namesWith(guestPrefix), restIn))];
}

export const firstKeyOwnership: Ownership = {
  entry: labelEntry,
  isOwned: (name) => !name.startsWith(guestPrefix),
  renaming: renamingBetween,
};

/**
 * Each side of a partition may begin a record with another routing key. This returns the function that makes the first
 * routing key of one copy a guest of the other copy, whose own first key then ceases to be a guest.
 */
function renamingBetween(
  key: KeyDigest,
  from: EntryReader,
  to: EntryReader,
): ((name: string) => string) | undefined {
  const [former, next] = [from, to].map((copy) => {
    const hash = hashOf(readLabel(copy));
    return hash && guestPrefix + restOfDigest(longDigest(key, hash));
  });
  if (former === undefined || next === undefined || former === next) return undefined;
  return (name) => {
    if (name.startsWith(next)) return name.slice(next.length);
    return name.startsWith(guestPrefix) ? name : former + name;
  };
}
