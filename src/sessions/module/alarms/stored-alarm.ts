import type { HeldSession, SessionUse } from '../../replication/store.ts';

/* An alarm is one entry of its session. */

const prefix = 'w:';

export interface StoredAlarm {
  readonly atUnixMs: number;
  /** Identifies one call of `setAlarm`, through all repetitions. */
  readonly id: string;
  readonly failures: number;
}

export function readAlarm(held: HeldSession | undefined, name: string): StoredAlarm | undefined {
  const text = held?.get(prefix + name);
  if (text === undefined) return undefined;
  const [atUnixMs, id, failures] = JSON.parse(text) as [number, string, number];
  return { atUnixMs, id, failures };
}

/** Stores an alarm, or deletes it. Throws a RangeError if a limit of the session would be exceeded. */
export function writeAlarm(
  held: HeldSession,
  name: string,
  alarm: StoredAlarm | undefined,
  use?: SessionUse,
): void {
  held.set(prefix + name, alarm && JSON.stringify([alarm.atUnixMs, alarm.id, alarm.failures]), use);
}

export function alarmNames(held: HeldSession): string[] {
  return Array.from(held.namesWith(prefix), (entry) => entry.slice(prefix.length));
}

export function alarmCount(held: HeldSession): number {
  return held.namesWith(prefix).size;
}
