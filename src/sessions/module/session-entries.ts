import type { KeyDigest } from '../../base/key-digest.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import { restOfDigest } from '../../protocol/ring/index.ts';
import type { HeldSession } from '../replication/store.ts';

/*
 * The entries in which a module's values and alarms are stored, in replicated memory and in a database alike.
 *
 * | Name | Text |
 * | --- | --- |
 * | `v:NAME` | A value as JSON (`session-values.ts`) |
 * | `t:NAME` | The Unix time at which that value expires |
 * | `w:NAME` | An alarm (`alarms/stored-alarm.ts`) |
 * | `u:` | In a database, the {@link LastUse} |
 * | `k:REST` | In a database, the marker of another routing key with the same digest (`collisions/session-keys.ts`) |
 */

export type SessionEntries = Pick<HeldSession, 'key' | 'get' | 'set' | 'namesWith'>;

export const entryPrefixes = { value: 'v:', expiry: 't:', alarm: 'w:', guest: 'k:' } as const;

export const lastUseEntry = 'u:';

export function guestMarkerOf(long: KeyDigest): string {
  return entryPrefixes.guest + restOfDigest(long);
}

/** What a request shows about its session beyond the digest. */
export interface SessionLabel {
  /** The routing key that a rule has returned. */
  readonly name?: string | undefined;
  /** Whether the peer's own cookie selects the session. The text of that cookie is a secret, and is never stored. */
  readonly isCookie?: boolean | undefined;
  /** In a named pool, the plain hash of a cookie or of a routing key that has no name. */
  readonly hash?: string | undefined;
  /** Whether an operator has named the session by its long digest. This is never stored. */
  readonly wasGuest?: boolean | undefined;
}

export function hashOf({ name, hash }: SessionLabel): string | undefined {
  return hash ?? (name === undefined ? undefined : digestOf(name));
}

/** Whether two labels with one digest can stand for the same routing key or cookie. A stored label may be incomplete. */
export function mayBeSameOwner(stored: SessionLabel, label: SessionLabel): boolean {
  if (stored.name !== undefined && stored.name === label.name) return true;
  const [storedHash, hash] = [hashOf(stored), hashOf(label)];
  if (hash === undefined) return true;
  if (storedHash !== undefined) return storedHash === hash;
  return stored.isCookie !== true || label.isCookie === true;
}

/**
 * Whether a routing key gets the session of its short digest. One without a known owner goes to any routing key that has
 * not been a guest of that digest before (`collisions/session-keys.ts`).
 */
export function ownsDigest(
  owner: SessionLabel,
  label: SessionLabel,
  isGuest: () => boolean,
): boolean {
  const isKnown = (owner.name ?? owner.hash) !== undefined;
  return mayBeSameOwner(owner, label) && (isKnown || (label.wasGuest !== true && !isGuest()));
}

/** Returns whether a row is empty, and from when it ages. One with only the markers of guests must never be pruned. */
export function ageOfRow(
  entries: Pick<HeldSession, 'size' | 'namesWith'>,
  unixMs: number,
): { readonly isEmpty: boolean; readonly atUnixMs: number } {
  const { size } = entries;
  const isEmpty = size === entries.namesWith(entryPrefixes.guest).size;
  return { isEmpty, atUnixMs: isEmpty && size > 0 ? Number.MAX_SAFE_INTEGER : Math.floor(unixMs) };
}

/** Returns the label of a session in a database. */
export function storedLabelOf(
  name: string | undefined,
  entries: Pick<SessionEntries, 'get'>,
): SessionLabel {
  const [, isCookie, hash] = lastUseOf(entries) ?? [];
  return { name, isCookie, hash };
}

/** Adds to a label what only another one of the same owner knows. */
export function completedLabel(label: SessionLabel, other: SessionLabel): SessionLabel {
  return {
    name: label.name ?? other.name,
    isCookie: label.isCookie === true || other.isCookie,
    hash: label.hash ?? other.hash,
  };
}

/** The time is rounded up, so that not every request has to write it. */
export type LastUse = readonly [atUnixMs: number, isCookie: boolean, hash?: string];

export function lastUseOf(entries: Pick<SessionEntries, 'get'>): LastUse | undefined {
  const text = entries.get(lastUseEntry);
  return text === undefined ? undefined : (JSON.parse(text) as LastUse);
}
