import { fillIdleQuery, valuesQuery } from './portable-sql.ts';
import { storeExists, storeSchema } from './postgres-facts.ts';
import { functions, hashOf } from './postgres-functions.ts';
import { storeFormat, storeRevision } from './store-connection.ts';

/*
 * The tables of a store in PostgreSQL. They are created in the first schema of the user's search path.
 *
 * An index entry has at most 2,704 bytes. The names of entries and receipts are therefore indexed by their hashes, and
 * the names of sessions by their first 512 characters.
 */

const firstTables = `
CREATE TABLE sailring_meta (id text PRIMARY KEY, format integer NOT NULL);
INSERT INTO sailring_meta VALUES ('sailring', ${storeFormat});
CREATE TABLE sailring_peers (name text PRIMARY KEY, token text NOT NULL);
CREATE TABLE sailring_sessions (
  key text COLLATE "C" PRIMARY KEY, name text COLLATE "C" NOT NULL, version text NOT NULL, wake_at bigint, emptied_at bigint
);
CREATE INDEX sailring_sessions_due ON sailring_sessions (wake_at, key) WHERE wake_at IS NOT NULL;
CREATE INDEX sailring_sessions_named ON sailring_sessions (left(name, 512), key) WHERE emptied_at IS NULL;
CREATE INDEX sailring_sessions_emptied ON sailring_sessions (emptied_at) WHERE emptied_at IS NOT NULL;
CREATE TABLE sailring_entries (
  key text COLLATE "C", name_hash bytea, name text NOT NULL, value text NOT NULL, PRIMARY KEY (key, name_hash)
);
CREATE TABLE sailring_receipts (key text COLLATE "C", id_hash bytea, at bigint NOT NULL, PRIMARY KEY (key, id_hash));
CREATE INDEX sailring_receipts_aged ON sailring_receipts (at);`;

const unixMs = '(extract(epoch FROM now()) * 1000)::bigint';

/** PostgreSQL cannot convert NUL or a lone surrogate to text, and one such name would make every report fail. */
const jsonOf = (json: string): string =>
  String.raw`(CASE WHEN strpos(${json}, E'\\u') = 0 THEN ${json} ELSE
    regexp_replace(${json}, E'(?<!\\\\)((?:\\\\\\\\)*)\\\\u(?:0000|d[89a-f]..)', E'\\1\\\\ufffd', 'g') END)::jsonb`;

const values = valuesQuery({
  prefix: 'sailring_',
  unixMs,
  textOf: (json) =>
    String.raw`(CASE WHEN strpos(${json}, E'\\') = 0 THEN btrim(${json}, '"') ELSE ${jsonOf(json)} #>> '{}' END)`,
  valueOf: jsonOf,
  hasName: (name) => `t.name_hash = ${hashOf(name)}`,
});

/**
 * The second revision only reads the first tables, so running peers go on writing while it is added. Its objects may
 * exist already, because a restore of an earlier backup leaves them behind.
 */
const secondRevision = `
CREATE TABLE IF NOT EXISTS sailring_writers (name text PRIMARY KEY, count bigint NOT NULL);
CREATE TABLE IF NOT EXISTS sailring_pools (tag text COLLATE "C" PRIMARY KEY, name text NOT NULL, turn bigint NOT NULL);
DROP TABLE IF EXISTS sailring_idle;
CREATE TABLE sailring_idle (key text COLLATE "C", tag text COLLATE "C" NOT NULL, since bigint NOT NULL);
${fillIdleQuery('sailring_', unixMs)};
ALTER TABLE sailring_idle ADD PRIMARY KEY (key);
CREATE INDEX sailring_idle_since ON sailring_idle (tag, since, key);
CREATE OR REPLACE VIEW sailring_values AS ${values};
${functions}
INSERT INTO sailring_meta VALUES ('revision', ${storeRevision});`;

/**
 * Creates a missing store, and adds a missing revision. These statements form one transaction, whose lock lets only the
 * first of several starting peers do so. It need not wait for a standby, because any later commit does.
 */
export const createQuery = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET LOCAL statement_timeout = 0; SET LOCAL synchronous_commit = local;
SELECT pg_advisory_xact_lock(hashtext('sailring_meta'));
DO $create$ BEGIN
  IF NOT ${storeExists} THEN ${firstTables} END IF;
  PERFORM set_config('search_path', quote_ident(${storeSchema}), true);
  IF NOT EXISTS (SELECT FROM sailring_meta WHERE id = 'revision') THEN ${secondRevision} END IF;
END $create$`;

export interface StoreNumbers {
  readonly format: number | null;
  readonly revision: number | null;
}

/** Returns one row of {@link StoreNumbers}. */
export const numbersQuery = `SELECT min(format) FILTER (WHERE id = 'sailring') AS format,
  min(format) FILTER (WHERE id = 'revision') AS revision FROM sailring_meta`;
