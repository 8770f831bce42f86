import { storeExists } from './postgres-facts.ts';
import { storeFormat } from './store-connection.ts';

/*
 * The tables and functions of a store in PostgreSQL. They belong to the format, and are created together in the first
 * schema of the user's search path.
 *
 * Each operation is one call of `sailring_run`. A peer that pauses therefore holds no lock, and a pooler in transaction
 * mode needs neither prepared statements nor settings of a session.
 *
 * An index entry has at most 2,704 bytes. The names of entries and receipts are therefore indexed by their hashes, and
 * the names of sessions by their first 512 characters.
 */

/** The SQLSTATE codes of `sailring_run`. The message of the second one is the format. */
export const standbyCode = 'SR001';
export const formatCode = 'SR002';

const tables = `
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

const hashOf = (text: string): string => `sha256(convert_to(${text}, 'UTF8'))`;

/** A STABLE function sees the database as the statement that calls it does, so the version and the entries match. They have SQLite's order. */
const snapshot = `
CREATE FUNCTION sailring_snapshot(wanted text, known text) RETURNS json LANGUAGE plpgsql STABLE AS $$
DECLARE stored sailring_sessions;
BEGIN
  SELECT * INTO stored FROM sailring_sessions WHERE key = wanted;
  IF coalesce(stored.version, '') = known THEN RETURN NULL; END IF;
  RETURN json_build_object('version', coalesce(stored.version, ''), 'name', coalesce(stored.name, ''), 'entries',
    ARRAY(SELECT json_build_array(name, value) FROM sailring_entries WHERE key = wanted ORDER BY name COLLATE "C"));
END $$;`;

const load = `
CREATE FUNCTION sailring_load(wanted text, known text, ids jsonb) RETURNS json LANGUAGE plpgsql STABLE AS $$
DECLARE present boolean[] := '{}';
BEGIN
  FOR i IN 0 .. jsonb_array_length(ids) - 1 LOOP
    present := present || EXISTS (SELECT FROM sailring_receipts WHERE key = wanted AND id_hash = ${hashOf('ids->>i')});
  END LOOP;
  RETURN json_build_object('snapshot', sailring_snapshot(wanted, known), 'present', present);
END $$;`;

/** A repeated commit waits for the row of the original one, changes nothing, and then finds its own version. */
const commit = `
CREATE FUNCTION sailring_commit(c jsonb) RETURNS json LANGUAGE plpgsql AS $$
DECLARE wanted text := c->>'key'; change jsonb;
BEGIN
  FOR i IN 0 .. jsonb_array_length(c->'receipts') - 1 LOOP
    PERFORM FROM sailring_receipts WHERE key = wanted AND id_hash = ${hashOf("c->'receipts'->>i")};
    IF FOUND THEN RETURN sailring_snapshot(wanted, c->>'to'); END IF;
  END LOOP;
  IF c->>'from' = '' THEN
    INSERT INTO sailring_sessions
      VALUES (wanted, coalesce(c->>'name', ''), c->>'to', (c->>'wakeAt')::bigint, (c->>'emptiedAt')::bigint)
      ON CONFLICT DO NOTHING;
  ELSE
    UPDATE sailring_sessions SET name = coalesce(c->>'name', name), version = c->>'to',
      wake_at = (c->>'wakeAt')::bigint, emptied_at = (c->>'emptiedAt')::bigint
      WHERE key = wanted AND version = c->>'from';
  END IF;
  IF NOT FOUND THEN RETURN sailring_snapshot(wanted, c->>'to'); END IF;
  FOR change IN SELECT jsonb_array_elements(c->'changes') LOOP
    IF change->>1 IS NULL THEN
      DELETE FROM sailring_entries WHERE key = wanted AND name_hash = ${hashOf('change->>0')};
    ELSE
      INSERT INTO sailring_entries VALUES (wanted, ${hashOf('change->>0')}, change->>0, change->>1)
        ON CONFLICT (key, name_hash) DO UPDATE SET value = excluded.value;
    END IF;
  END LOOP;
  IF c->'receipts' <> '[]' THEN
    INSERT INTO sailring_receipts SELECT wanted, ${hashOf('id')}, (c->>'at')::bigint
      FROM jsonb_array_elements_text(c->'receipts') id ON CONFLICT DO NOTHING;
  END IF;
  RETURN NULL;
END $$;`;

/**
 * A connection keeps its plans, so one that was made for a small table must not scan or sort the table once it has grown.
 * Pruning skips locked rows, because it does not lock them in the order of the commits.
 */
const run = `
CREATE FUNCTION sailring_run(expected integer, lock_ms integer, operation text, input jsonb) RETURNS json LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE actual integer; results json[] := '{}'; item jsonb; deleted bigint; more bigint;
BEGIN
  PERFORM set_config('lock_timeout', lock_ms::text, true);
  IF pg_is_in_recovery() THEN RAISE SQLSTATE '${standbyCode}'; END IF;
  SELECT format INTO actual FROM sailring_meta WHERE id = 'sailring';
  IF actual IS DISTINCT FROM expected THEN RAISE '%', actual USING ERRCODE = '${formatCode}'; END IF;
  CASE operation
  WHEN 'load' THEN
    results := ARRAY(SELECT sailring_load(l->>'key', l->>'known', l->'receipts') FROM jsonb_array_elements(input) l);
  WHEN 'commit' THEN
    FOR item IN SELECT jsonb_array_elements(input) LOOP
      results := array_append(results, sailring_commit(item));
    END LOOP;
  WHEN 'due' THEN
    results := ARRAY(SELECT json_build_object('key', key, 'wakeUnixMs', wake_at) FROM sailring_sessions
      WHERE wake_at <= (input->>'by')::bigint AND (wake_at, key) > ((input->>'wakeAt')::bigint, input->>'key')
      ORDER BY wake_at, key LIMIT (input->>'size')::bigint);
  WHEN 'list' THEN
    results := ARRAY(SELECT json_build_object('key', key, 'name', name) FROM sailring_sessions
      WHERE emptied_at IS NULL AND (left(name, 512), key) > (left(input->>'name', 512), input->>'key')
        AND left(name, 512) <= left(input->>'prefix', 512) || chr(1114111) AND starts_with(name, input->>'prefix')
      ORDER BY left(name, 512), key LIMIT (input->>'size')::bigint);
  WHEN 'prune' THEN
    DELETE FROM sailring_sessions WHERE key = ANY (ARRAY(SELECT key FROM sailring_sessions
      WHERE emptied_at < (input->>'before')::bigint ORDER BY emptied_at LIMIT (input->>'size')::bigint FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS deleted = ROW_COUNT;
    DELETE FROM sailring_receipts WHERE ctid = ANY (ARRAY(SELECT ctid FROM sailring_receipts
      WHERE at < (input->>'before')::bigint ORDER BY at LIMIT (input->>'size')::bigint FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS more = ROW_COUNT;
    RETURN to_json(deleted + more);
  WHEN 'register' THEN
    INSERT INTO sailring_peers SELECT input->>'peer', input->>'token'
      WHERE NOT EXISTS (SELECT FROM sailring_peers WHERE name = input->>'peer' AND token = input->>'token')
      ON CONFLICT (name) DO UPDATE SET token = excluded.token;
    results := ARRAY(SELECT json_build_array(name, token) FROM sailring_peers);
  WHEN 'check' THEN NULL;
  END CASE;
  RETURN to_json(results);
END $$;`;

/** These statements form one transaction. Its lock lets only the first of several starting peers create the store. */
export const createQuery = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
SELECT pg_advisory_xact_lock(hashtext('sailring_meta'));
DO $create$ BEGIN IF NOT ${storeExists} THEN ${tables}${snapshot}${load}${commit}${run} END IF; END $create$`;
