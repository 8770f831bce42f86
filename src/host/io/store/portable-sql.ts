import { defaultPool } from '../../../base/pool.ts';
import { poolMarker, poolTagLength } from '../../../protocol/ring/index.ts';
import { entryPrefixes } from '../../../sessions/module/session-entries.ts';
import { contactsValue, cookieValue } from '../../../sessions/module/session-values.ts';

/* The SQL that SQLite and PostgreSQL have in common. `prefix` is the start of the names of their tables. */

/** Returns the tag of the pool to which a session's key belongs, as `tagOfDigest` does. */
export function tagOf(key: string): string {
  const isTagged = `substr(${key}, 1, ${poolMarker.length}) = '${poolMarker}'`;
  return `(CASE WHEN ${isTagged} THEN substr(${key}, 1, ${poolTagLength}) ELSE '' END)`;
}

/** Lists the pools that have sessions. It reads one key of each pool, and skips the others in the index. */
export function poolsQuery(prefix: string): string {
  const keyAfter = (bound: string): string =>
    `(SELECT key FROM ${prefix}sessions WHERE emptied_at IS NULL AND key > ${bound} ORDER BY key LIMIT 1)`;
  const endOfPool = `CASE WHEN seen.key < '${poolMarker}' THEN '${poolMarker}' ELSE ${tagOf('seen.key')} || '~' END`;
  return `WITH RECURSIVE seen (key) AS (
      SELECT ${keyAfter("''")} UNION ALL SELECT ${keyAfter(endOfPool)} FROM seen WHERE seen.key IS NOT NULL)
    SELECT DISTINCT ${tagOf('seen.key')} AS tag, ${poolNameOf('seen.key', prefix)} AS name,
      coalesce(${tagOf('seen.key')} = ${latestTag(prefix)}, false) AS "isLatest" FROM seen WHERE seen.key IS NOT NULL`;
}

export function latestTag(prefix: string): string {
  return `(SELECT tag FROM ${prefix}pools ORDER BY turn DESC LIMIT 1)`;
}

export function recordPoolQuery(prefix: string, tag: string, name: string): string {
  return `INSERT INTO ${prefix}pools VALUES (${tag}, ${name}, (SELECT coalesce(max(turn), 0) + 1 FROM ${prefix}pools))
    ON CONFLICT (tag) DO UPDATE SET turn = excluded.turn`;
}

/** Gives each session a row in the table `idle`, so that it is examined once it may have been unused for long enough. */
export function fillIdleQuery(prefix: string, unixMs: string): string {
  return `INSERT INTO ${prefix}idle SELECT key, ${tagOf('key')}, ${unixMs} FROM ${prefix}sessions WHERE emptied_at IS NULL ORDER BY key`;
}

/** The expressions of the view `sailring_values` that differ between the databases. */
export interface Dialect {
  readonly prefix: string;
  readonly unixMs: string;
  /** Converts a JSON string to text, and a JSON text to the type of the column `value`. */
  readonly textOf: (json: string) => string;
  readonly valueOf: (json: string) => string;
  /** Returns the condition under which the row `t` of the entries has a name. */
  readonly hasName: (name: string) => string;
}

/** The documented view. Its columns must stay as they are in every later format. */
export function valuesQuery({ prefix, unixMs, textOf, valueOf, hasName }: Dialect): string {
  const { value, expiry } = entryPrefixes;
  const hidden = [contactsValue, cookieValue].map((name) => `'"${value}${name}"'`).join(', ');
  return `SELECT ${poolNameOf('s.key', prefix)} AS pool, s.key AS digest, ${textOf("nullif(s.name, '')")} AS session,
      substr(${textOf('e.name')}, ${value.length + 1}) AS name, ${valueOf('e.value')} AS value
    FROM ${prefix}sessions s JOIN ${prefix}entries e ON e.key = s.key
    WHERE substr(e.name, 2, ${value.length}) = '${value}' AND e.name NOT IN (${hidden})
      AND coalesce((SELECT CAST(t.value AS numeric) > ${unixMs} FROM ${prefix}entries t
        WHERE t.key = e.key AND ${hasName(`'"${expiry}' || substr(e.name, ${value.length + 2})`)}), true)`;
}

function poolNameOf(key: string, prefix: string): string {
  const recorded = `SELECT p.name FROM ${prefix}pools p WHERE p.tag = ${tagOf(key)}`;
  return `(CASE ${tagOf(key)} WHEN '' THEN '${defaultPool}' ELSE (${recorded}) END)`;
}
