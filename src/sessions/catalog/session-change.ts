import { readAlarm, writeAlarm } from '../module/alarms/stored-alarm.ts';
import type { SessionEntries } from '../module/session-entries.ts';
import { readValue, writeValue } from '../module/session-values.ts';
import { CatalogError } from './listings.ts';
import {
  clearData,
  dataOf,
  expiryOf,
  hasData,
  importData,
  type Outcome,
  type SessionData,
} from './session-data.ts';

/** What an operator does to one session. `delete` without a value or an alarm removes all of them. */
export type SessionChange =
  | { readonly kind: 'get' }
  | { readonly kind: 'delete'; readonly name?: string; readonly alarm?: string }
  | {
      readonly kind: 'set';
      readonly name: string;
      readonly value: unknown;
      readonly lifeMs?: number;
      readonly create?: boolean;
    }
  | { readonly kind: 'import'; readonly data: SessionData; readonly mayOverwrite: boolean };

/** Applies a change. Returns the session as it is afterwards, the outcome of an import, or what is missing. */
export function applyChange(
  entries: SessionEntries,
  change: SessionChange,
  unixMs: number,
): SessionData | Outcome | CatalogError {
  if (change.kind === 'import')
    return importData(entries, change.data, change.mayOverwrite, unixMs);
  const mayCreate = change.kind === 'set' && change.create === true;
  if (!mayCreate && !hasData(dataOf(entries, {}, unixMs))) {
    const hint = change.kind === 'set' ? ', or add --create (API: "create": true)' : '';
    return new CatalogError(
      404,
      `the session has no values or alarms; see "sailring sessions list"${hint}`,
    );
  }
  if (change.kind === 'delete') return remove(entries, change, unixMs);
  if (change.kind === 'set') {
    const { name, value, lifeMs } = change;
    // A correction must not make a timed value, such as a registration, last for ever.
    const untilMs = lifeMs === undefined ? expiryOf(entries, name, unixMs) : unixMs + lifeMs;
    writeValue(entries, name, JSON.stringify(value), untilMs);
  }
  return dataOf(entries, {}, unixMs);
}

function remove(
  entries: SessionEntries,
  { name, alarm }: Extract<SessionChange, { kind: 'delete' }>,
  unixMs: number,
): SessionData | CatalogError {
  const missing = (what: string): CatalogError =>
    new CatalogError(404, `the session has no ${what}; see "sailring sessions get"`);
  if (name !== undefined && readValue(entries, name, unixMs) === undefined)
    return missing(`value ${JSON.stringify(name)}`);
  if (alarm !== undefined && readAlarm(entries, alarm) === undefined)
    return missing(`alarm ${JSON.stringify(alarm)}`);
  if (name !== undefined) writeValue(entries, name, undefined);
  if (alarm !== undefined) writeAlarm(entries, alarm, undefined);
  if (name === undefined && alarm === undefined) clearData(entries);
  return dataOf(entries, {}, unixMs);
}
