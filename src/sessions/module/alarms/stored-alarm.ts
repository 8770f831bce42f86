import { hasRoom, type SessionUse } from '../../replication/store.ts';
import { applicationLimits } from '../limits.ts';
import { entryPrefixes, type SessionEntries } from '../session-entries.ts';

/* An alarm is one entry of its session. */

const prefix = entryPrefixes.alarm;

export type AlarmSetter = readonly [instance: string, hadDeadPeers: boolean];

export interface StoredAlarm {
  readonly atUnixMs: number;
  /** Identifies one call of `setAlarm`, through all repetitions. */
  readonly id: string;
  readonly failures: number;
  /** In a database, the number of runs that have begun. */
  readonly runs?: number | undefined;
  /** In a database, the instance that has set the alarm, if it may have calls that no other has. It needs `runs`. */
  readonly setBy?: AlarmSetter | undefined;
}

type Fields = [atUnixMs: number, id: string, failures: number, runs?: number, setBy?: AlarmSetter];

export function readAlarm(held: SessionEntries | undefined, name: string): StoredAlarm | undefined {
  const text = held?.get(prefix + name);
  if (text === undefined) return undefined;
  const [atUnixMs, id, failures, runs, setBy] = JSON.parse(text) as Fields;
  return { atUnixMs, id, failures, ...(runs !== undefined && { runs, setBy }) };
}

/** Stores an alarm, or deletes it. Throws a RangeError if a limit of the session would be exceeded. */
export function writeAlarm(
  held: SessionEntries,
  name: string,
  alarm: StoredAlarm | undefined,
  use?: SessionUse,
): void {
  const fields = alarm && [alarm.atUnixMs, alarm.id, alarm.failures, alarm.runs, alarm.setBy];
  held.set(prefix + name, fields && JSON.stringify(fields.filter((it) => it !== undefined)), use);
}

export function retryDelayMs(attempts: number): number {
  const { alarmRetryMs, alarmRetryMsMax } = applicationLimits;
  return Math.min(alarmRetryMs * 2 ** attempts, alarmRetryMsMax);
}

/** Counts a run of each due alarm, and delays all but the first, so that an alarm which crashes its peers backs off. */
export function postponeDueAlarms(held: SessionEntries, unixMs: number): void {
  for (const name of alarmNames(held)) {
    const { runs = 0, ...alarm } = readAlarm(held, name)!;
    if (alarm.atUnixMs > unixMs) continue;
    const atUnixMs = runs === 0 ? alarm.atUnixMs : Math.ceil(unixMs + retryDelayMs(runs));
    hasRoom(() => writeAlarm(held, name, { ...alarm, atUnixMs, runs: runs + 1 }));
  }
}

export function alarmNames(held: SessionEntries): string[] {
  return Array.from(held.namesWith(prefix), (entry) => entry.slice(prefix.length));
}

export function alarmCount(held: SessionEntries): number {
  return held.namesWith(prefix).size;
}
