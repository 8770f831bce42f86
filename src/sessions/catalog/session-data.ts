import type { z } from 'zod';
import type { DeepReadonly } from '../../base/deep-readonly.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { endOfDigest, hashInDigest } from '../../protocol/ring/index.ts';
import { alarmNames, readAlarm, writeAlarm } from '../module/alarms/stored-alarm.ts';
import { applicationLimits } from '../module/limits.ts';
import {
  entryPrefixes,
  hashOf,
  lastUseOf,
  type SessionEntries,
  type SessionLabel,
} from '../module/session-entries.ts';
import { readValue, writeValue } from '../module/session-values.ts';
import { Entries } from '../replication/entries.ts';
import type { StoredEntry } from '../store/driver.ts';
import type { sessionShape } from './shape.ts';

/* Converts between the entries of a session and the form that operators see, which is the same for all stores. */

export type SessionData = DeepReadonly<z.infer<typeof sessionShape>>;

/** `same` means that nothing had to change, and `conflict` that an import has met other data. */
export type Outcome = 'changed' | 'same' | 'conflict';

/** The entries of a session outside any instance. A write above a session's limits throws a RangeError. */
export class DetachedEntries implements SessionEntries {
  readonly key: KeyDigest;
  readonly all: Entries = new Entries();

  constructor(key: KeyDigest, stored: readonly StoredEntry[] = []) {
    this.key = key;
    for (const [name, text] of stored) this.all.set(name, text, 0);
  }

  get(name: string): string | undefined {
    return this.all.get(name);
  }

  namesWith(prefix: string): ReadonlySet<string> {
    return this.all.namesWith(prefix);
  }

  set(name: string, text: string | undefined): void {
    const error = text === undefined ? undefined : this.all.errorOf(name, text);
    if (error !== undefined) throw new RangeError(error);
    this.all.set(name, text, 0);
  }
}

export function summaryOf(digest: KeyDigest, { name }: SessionLabel): SessionData {
  return { digest, ...(name !== undefined && { name }) };
}

/** Reads a session without its expired values. Values and alarms are sorted by name. */
export function dataOf(entries: SessionEntries, label: SessionLabel, unixMs: number): SessionData {
  const [usedUnixMs, isCookie = label.isCookie] = lastUseOf(entries) ?? [];
  const values = allValueNames(entries).flatMap((name) => {
    const value = readValue(entries, name, unixMs);
    const expiresUnixMs = expiryOf(entries, name, unixMs);
    if (value === undefined) return [];
    return [{ name, value, ...(expiresUnixMs !== undefined && { expiresUnixMs }) }];
  });
  const alarms = alarmNames(entries).sort();
  return {
    ...summaryOf(entries.key, label),
    ...(isCookie === true && { isCookie }),
    ...(usedUnixMs !== undefined && { usedUnixMs }),
    values,
    alarms: alarms.map((name) => {
      const { atUnixMs, id, failures } = readAlarm(entries, name)!;
      return { name, atUnixMs, id, failures };
    }),
  };
}

/** Returns the time at which a value will expire. */
export function expiryOf(
  entries: SessionEntries,
  name: string,
  unixMs: number,
): number | undefined {
  const untilMs = Number(entries.get(entryPrefixes.expiry + name));
  return untilMs > unixMs ? untilMs : undefined;
}

export function hasData({ values = [], alarms = [] }: SessionData): boolean {
  return values.length + alarms.length > 0;
}

/** Deletes the values and alarms of a session. Its dialogs stay. */
export function clearData(entries: SessionEntries): void {
  for (const name of allValueNames(entries)) writeValue(entries, name, undefined);
  for (const name of alarmNames(entries)) writeAlarm(entries, name, undefined);
}

/** Gives a session the values and alarms of `data`. If a limit is reached, it gets its former ones back. */
export function importData(
  entries: SessionEntries,
  data: SessionData,
  mayOverwrite: boolean,
  unixMs: number,
): Outcome {
  const before = dataOf(entries, {}, unixMs);
  const wanted = unexpired(data, unixMs);
  if (hasData(before) === hasData(wanted) && contentOf(before) === contentOf(wanted)) return 'same';
  if (hasData(before) && !mayOverwrite) return 'conflict';
  try {
    replaceData(entries, wanted);
  } catch (error) {
    replaceData(entries, before);
    throw error;
  }
  return 'changed';
}

/** Returns the reason why a session of the right shape cannot be imported, if there is one. */
export function importErrorOf(data: SessionData): string | undefined {
  const { digest, name, values = [], alarms = [] } = data;
  const { alarmsPerSessionMax } = applicationLimits;
  if (
    name !== undefined &&
    !hashOf({ name })!.endsWith(hashInDigest(digest) ?? endOfDigest(digest))
  )
    return `${digest} is not the digest of ${JSON.stringify(name)}; "sailring locate" shows that digest`;
  if ([values, alarms].some((all) => new Set(all.map((it) => it.name)).size < all.length))
    return 'two values or two alarms have the same name; remove one';
  if (alarms.length > alarmsPerSessionMax)
    return `the session has ${alarms.length} alarms; keep at most ${alarmsPerSessionMax}`;
  try {
    writeData(new DetachedEntries(digest), data);
    return undefined;
  } catch (error) {
    if (error instanceof RangeError) return error.message;
    throw error;
  }
}

/** Returns the values and alarms that {@link dataOf} would read from a session with this data. */
function unexpired({ digest, values = [], alarms = [] }: SessionData, unixMs: number): SessionData {
  const byName = (one: { name: string }, other: { name: string }): number =>
    one.name < other.name ? -1 : 1;
  return {
    digest,
    values: values
      .map(({ name, value, expiresUnixMs }) =>
        expiresUnixMs === undefined
          ? { name, value }
          : { name, value, expiresUnixMs: Math.ceil(expiresUnixMs) },
      )
      .filter(({ expiresUnixMs = Infinity }) => expiresUnixMs > unixMs)
      .sort(byName),
    alarms: alarms
      .map(({ name, atUnixMs, id, failures }) => ({ name, atUnixMs, id, failures }))
      .sort(byName),
  };
}

function replaceData(entries: SessionEntries, data: SessionData): void {
  clearData(entries);
  writeData(entries, data);
}

function writeData(entries: SessionEntries, data: SessionData): void {
  for (const { name, value, expiresUnixMs } of data.values ?? [])
    writeValue(entries, name, JSON.stringify(value), expiresUnixMs);
  for (const { name, ...alarm } of data.alarms ?? []) writeAlarm(entries, name, alarm);
}

function contentOf({ values, alarms }: SessionData): string {
  return JSON.stringify([values, alarms]);
}

/** Includes expired values, and those that the peer stores for the module. */
function allValueNames(entries: SessionEntries): string[] {
  const { value } = entryPrefixes;
  return Array.from(entries.namesWith(value), (entry) => entry.slice(value.length)).sort();
}
