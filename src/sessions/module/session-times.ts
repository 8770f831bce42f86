import { isDigestOfCall } from '../../protocol/ring/index.ts';
import type { ScanTimes } from '../store/driver.ts';
import { storeLimits } from '../store/limits.ts';
import { applicationLimits } from './limits.ts';
import { entryPrefixes, lastUseOf, type SessionEntries } from './session-entries.ts';

/*
 * When a session in a database is due. The database has the time of the last use and not that of the expiry, so the
 * present value of `application.idleMs`, which is the parameter `idleMs` here, applies to all sessions.
 */

/**
 * Returns the time by which a use is rounded up, so that not every request has to write it.
 * @param hasFixedLife whether the session is that of a cookie or a Call-ID
 */
export function lastUseStepMs(hasFixedLife: boolean, idleMs: number | undefined): number {
  const lifeMs = hasFixedLife ? applicationLimits.sessionIdleMs : idleMs;
  if (lifeMs === undefined) return storeLimits.lastingUseStepMs;
  return Math.min(storeLimits.lastUseStepMs, Math.ceil(lifeMs / 10));
}

/** Returns the time from a recorded use to the expiry of its session. */
export function idleDelayMs(idleMs: number): number {
  return lastUseStepMs(false, idleMs) + Math.ceil(idleMs);
}

/** A session is not idle while it has an alarm or a timed value. */
export function scanTimesOf(
  entries: Pick<SessionEntries, 'key' | 'get' | 'namesWith'>,
  idleMs: number | undefined,
): ScanTimes {
  let nextMs = Infinity;
  for (const name of entries.namesWith(entryPrefixes.expiry))
    nextMs = Math.min(nextMs, Number(entries.get(name)));
  for (const name of entries.namesWith(entryPrefixes.alarm))
    nextMs = Math.min(nextMs, (JSON.parse(entries.get(name)!) as [number])[0]);
  if (nextMs !== Infinity) return { wakeUnixMs: storableTime(nextMs) };
  const [usedUnixMs, isCookie] = lastUseOf(entries) ?? [];
  if (usedUnixMs === undefined) return { wakeUnixMs: undefined };
  if (isCookie || isDigestOfCall(entries.key))
    return { wakeUnixMs: storableTime(usedUnixMs + applicationLimits.sessionIdleMs) };
  const idleSinceUnixMs = storableTime(usedUnixMs - lastUseStepMs(false, idleMs));
  return { wakeUnixMs: undefined, idleSinceUnixMs };
}

/** Returns the time of a session's next alarm or expiry. */
export function dueTimeOf(times: ScanTimes, idleMs: number | undefined): number | undefined {
  const { wakeUnixMs, idleSinceUnixMs } = times;
  if (idleSinceUnixMs === undefined || idleMs === undefined) return wakeUnixMs;
  return idleSinceUnixMs + idleDelayMs(idleMs);
}

function storableTime(unixMs: number): number {
  return Math.min(Math.max(0, Math.ceil(unixMs)), Number.MAX_SAFE_INTEGER);
}
