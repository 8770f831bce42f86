import type { SessionUse } from '../replication/store.ts';
import { entryPrefixes, type SessionEntries } from './session-entries.ts';

/*
 * The values that a module stores in a session. The expiry time of a value is an entry of its own.
 */

const { value: valuePrefix, expiry: expiryPrefix } = entryPrefixes;

/** The value in which the peer keeps the registered contacts of a session; see `bridge/registered-contacts.ts`. */
export const contactsValue = 'sailring:contacts';

/**
 * The value that decides about a cookie where the module's values cannot (`web/cookie-session.ts`). It is `blank` until the
 * module first stores a value, and `ended` after a logout.
 */
export const cookieValue = 'sailring:cookie';

/** Whether a session has a value that has not expired, including those of the peer. */
export function hasValues(held: SessionEntries | undefined, unixMs: number): boolean {
  for (const entry of held?.namesWith(valuePrefix) ?? [])
    if (!(Number(held!.get(expiryPrefix + entry.slice(valuePrefix.length))) <= unixMs)) return true;
  return false;
}

/** Returns a value, or undefined if it does not exist or has expired. */
export function readValue(held: SessionEntries | undefined, name: string, unixMs: number): unknown {
  const text = held?.get(valuePrefix + name);
  if (text === undefined || Number(held?.get(expiryPrefix + name)) <= unixMs) return undefined;
  return JSON.parse(text) as unknown;
}

/** Returns the names of the module's values that have not expired. */
export function valueNames(held: SessionEntries, unixMs: number): string[] {
  return Array.from(held.namesWith(valuePrefix), (entry) => entry.slice(valuePrefix.length)).filter(
    (name) =>
      name !== contactsValue &&
      name !== cookieValue &&
      !(Number(held.get(expiryPrefix + name)) <= unixMs),
  );
}

/**
 * Stores a value, or deletes it if `text` is undefined. If a limit is reached, the session is left unchanged.
 * @param untilMs the Unix time at which the value expires; undefined if it lives as long as its session
 */
export function writeValue(
  held: SessionEntries,
  name: string,
  text: string | undefined,
  untilMs?: number,
  use?: SessionUse,
): void {
  const before = held.get(valuePrefix + name);
  held.set(valuePrefix + name, text, use);
  try {
    const isTimed = text !== undefined && untilMs !== undefined;
    held.set(expiryPrefix + name, isTimed ? String(Math.ceil(untilMs)) : undefined, use);
  } catch (error) {
    // The former value may be larger, and must get back its room even at a full instance.
    held.set(valuePrefix + name, before, 'dialog');
    throw error;
  }
}

/**
 * Deletes the expired values of a session, and returns the Unix time for the next check, if a value will expire.
 * @param notBeforeMs a time before which no value is known to expire, which saves reading them all
 */
export function expireValues(
  held: SessionEntries,
  unixMs: number,
  notBeforeMs = 0,
): number | undefined {
  const entries = held.namesWith(expiryPrefix);
  if (entries.size > 0 && unixMs < notBeforeMs) return notBeforeMs;
  let nextMs: number | undefined;
  for (const entry of entries) {
    const untilMs = Number(held.get(entry));
    if (untilMs > unixMs) nextMs = Math.min(untilMs, nextMs ?? Infinity);
    else writeValue(held, entry.slice(expiryPrefix.length), undefined);
  }
  return nextMs;
}
