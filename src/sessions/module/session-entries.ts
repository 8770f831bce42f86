import type { HeldSession } from '../replication/store.ts';
import { applicationLimits } from './limits.ts';

/*
 * The entries in which a module's values and alarms are stored, in replicated memory and in a database alike.
 *
 * | Name | Text |
 * | --- | --- |
 * | `v:NAME` | A value as JSON (`session-values.ts`) |
 * | `t:NAME` | The Unix time at which that value expires |
 * | `w:NAME` | An alarm (`alarms/stored-alarm.ts`) |
 * | `u:` | In a database, the {@link LastUse} of a session that expires when it is idle |
 */

export type SessionEntries = Pick<HeldSession, 'key' | 'get' | 'set' | 'namesWith'>;

export const entryPrefixes = { value: 'v:', expiry: 't:', alarm: 'w:' } as const;

export const lastUseEntry = 'u:';

/** What a request shows about its session beyond the digest. */
export interface SessionLabel {
  /** The routing key that a rule has returned. */
  readonly name?: string | undefined;
  /** Whether the peer's own cookie selects the session. The text of that cookie is a secret, and is never stored. */
  readonly isCookie?: boolean | undefined;
}

/** The time is rounded up, so that not every request has to write it. */
export type LastUse = readonly [atUnixMs: number, isCookie: boolean];

export function lastUseOf(entries: Pick<SessionEntries, 'get'>): LastUse | undefined {
  const text = entries.get(lastUseEntry);
  return text === undefined ? undefined : (JSON.parse(text) as LastUse);
}

/**
 * Returns the time for which an unused session stays in a database.
 * @param idleMs the setting `application.idleMs`
 */
export function idleMsOf(isCookie: boolean, idleMs: number | undefined): number | undefined {
  return isCookie ? applicationLimits.sessionIdleMs : idleMs;
}

/** Returns the time of a session's next alarm or expiry. A session is not idle while it has an alarm or a timed value. */
export function wakeTimeOf(
  entries: Pick<SessionEntries, 'get' | 'namesWith'>,
  idleMs: number | undefined,
): number | undefined {
  let nextMs = Infinity;
  for (const name of entries.namesWith(entryPrefixes.expiry))
    nextMs = Math.min(nextMs, Number(entries.get(name)));
  for (const name of entries.namesWith(entryPrefixes.alarm))
    nextMs = Math.min(nextMs, (JSON.parse(entries.get(name)!) as [number])[0]);
  const [usedMs = Infinity, isCookie = false] = lastUseOf(entries) ?? [];
  if (nextMs === Infinity) nextMs = usedMs + (idleMsOf(isCookie, idleMs) ?? Infinity);
  if (nextMs === Infinity) return undefined;
  return Math.min(Math.max(0, Math.ceil(nextMs)), Number.MAX_SAFE_INTEGER);
}
