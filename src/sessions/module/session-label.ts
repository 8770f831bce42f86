import type { EntryReader } from '../replication/diverged-copies.ts';
import { hasRoom, type HeldSession, type SessionUse } from '../replication/store.ts';
import type { SessionLabel } from './session-entries.ts';

/* A replicated session has its label as an entry, so that its next primary knows its name. */

export const labelEntry = 'n:';

export function readLabel(held: EntryReader | undefined): SessionLabel {
  return JSON.parse(held?.get(labelEntry) ?? '{}') as SessionLabel;
}

/** Stores a label that says more than the stored one, if there is room for it. */
export function writeLabel(held: HeldSession, label: SessionLabel, use?: SessionUse): void {
  if ((held.get(labelEntry) ?? '{}') !== '{}') return;
  const { name, isCookie, hash } = label;
  const text = JSON.stringify(
    name === undefined ? { isCookie: isCookie === true || undefined, hash } : { name },
  );
  if (text !== '{}') hasRoom(() => held.set(labelEntry, text, use));
}

export function hasOnlyLabel(held: HeldSession): boolean {
  return held.size === (held.get(labelEntry) === undefined ? 0 : 1);
}
