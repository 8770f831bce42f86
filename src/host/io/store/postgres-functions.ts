import { storeLimits } from '../../../sessions/store/limits.ts';
import { storeDriverLimits } from './limits.ts';
import { latestTag, poolsQuery, recordPoolQuery, tagOf } from './portable-sql.ts';
import { storeFormat, storeRevision } from './store-connection.ts';

/*
 * The server's half of each operation. An operation is one call of `runFunction`. A peer that pauses therefore holds no
 * lock, and a pooler in transaction mode needs neither prepared statements nor settings of a session.
 *
 * The names of the functions end in the store's revision, so a peer of an earlier release keeps the functions that it knows.
 *
 * A commit that waits for a synchronous standby becomes visible if the primary restarts, or if its backend is ended. A row
 * is therefore no proof of a commit. An operation that reports a row also writes, because the standby confirms that write
 * only when it has all earlier ones.
 */

/** The SQLSTATE codes of an operation. The message of the second one is the format. */
export const standbyCode = 'SR001';
export const formatCode = 'SR002';
export const revisionCode = 'SR003';

const named = (name: string): string => `sailring_${name}_${storeRevision}`;

export const runFunction: string = named('run');

export const hashOf = (text: string): string => `sha256(convert_to(${text}, 'UTF8'))`;

/** Builds the snapshot of a key from its row `stored`, which may be missing. The entries have SQLite's order. */
const snapshotOf = (key: string): string =>
  `json_build_object('version', coalesce(stored.version, ''), 'name', coalesce(stored.name, ''), 'entries',
    ARRAY(SELECT ARRAY[e.name, e.value] FROM sailring_entries e WHERE e.key = ${key} ORDER BY e.name COLLATE "C"))`;

/** A STABLE function sees the database as the statement that calls it does, so the version and the entries match. */
const snapshot = `
CREATE OR REPLACE FUNCTION ${named('snapshot')}(wanted text, known text) RETURNS json LANGUAGE plpgsql STABLE AS $$
DECLARE stored sailring_sessions;
BEGIN
  SELECT * INTO stored FROM sailring_sessions WHERE key = wanted;
  IF coalesce(stored.version, '') = known THEN RETURN NULL; END IF;
  RETURN ${snapshotOf('wanted')};
END $$;`;

const load = `
CREATE OR REPLACE FUNCTION ${named('load')}(wanted text, known text, ids jsonb) RETURNS json LANGUAGE plpgsql STABLE AS $$
DECLARE present boolean[] := '{}';
BEGIN
  FOR i IN 0 .. jsonb_array_length(ids) - 1 LOOP
    present := present || EXISTS (SELECT FROM sailring_receipts WHERE key = wanted AND id_hash = ${hashOf('ids->>i')});
  END LOOP;
  RETURN json_build_object('snapshot', ${named('snapshot')}(wanted, known), 'present', present);
END $$;`;

/** A repeated commit waits for the original one, changes nothing, and then finds its own version. */
const commit = `
CREATE OR REPLACE FUNCTION ${named('commit')}(c jsonb) RETURNS json LANGUAGE plpgsql AS $$
DECLARE wanted text := c->>'key'; idle_since bigint := c->>'idleSince'; change jsonb;
BEGIN
  FOR i IN 0 .. jsonb_array_length(c->'receipts') - 1 LOOP
    PERFORM FROM sailring_receipts WHERE key = wanted AND id_hash = ${hashOf("c->'receipts'->>i")};
    IF FOUND THEN RETURN ${named('snapshot')}(wanted, c->>'to'); END IF;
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
  IF NOT FOUND THEN RETURN ${named('snapshot')}(wanted, c->>'to'); END IF;
  FOR change IN SELECT jsonb_array_elements(c->'changes') LOOP
    IF change->>1 IS NULL THEN
      DELETE FROM sailring_entries WHERE key = wanted AND name_hash = ${hashOf('change->>0')};
    ELSE
      INSERT INTO sailring_entries VALUES (wanted, ${hashOf('change->>0')}, change->>0, change->>1)
        ON CONFLICT (key, name_hash) DO UPDATE SET value = excluded.value;
    END IF;
  END LOOP;
  IF idle_since IS NULL THEN
    DELETE FROM sailring_idle WHERE key = wanted;
  ELSIF idle_since IS DISTINCT FROM (SELECT since FROM sailring_idle WHERE key = wanted) THEN
    INSERT INTO sailring_idle VALUES (wanted, ${tagOf('wanted')}, idle_since)
      ON CONFLICT (key) DO UPDATE SET since = excluded.since;
  END IF;
  IF c->'receipts' <> '[]' THEN
    INSERT INTO sailring_receipts SELECT wanted, ${hashOf('id')}, (c->>'at')::bigint
      FROM jsonb_array_elements_text(c->'receipts') id ON CONFLICT DO NOTHING;
  END IF;
  RETURN NULL;
END $$;`;

/**
 * Applies a large batch of first commits, such as an import, with one statement for each table. If a session has a row
 * already, or a commit has a receipt, it changes nothing and returns false, and the commits are applied one by one.
 */
const create = `
CREATE OR REPLACE FUNCTION ${named('create')}(batch jsonb) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF jsonb_array_length(batch) < ${storeDriverLimits.bulkSessionsMin} THEN RETURN false; END IF;
  PERFORM FROM jsonb_array_elements(batch) c WHERE c->>'from' <> '' OR c->'receipts' <> '[]';
  IF FOUND THEN RETURN false; END IF;
  BEGIN
    INSERT INTO sailring_sessions
      SELECT c->>'key', coalesce(c->>'name', ''), c->>'to', (c->>'wakeAt')::bigint, (c->>'emptiedAt')::bigint
      FROM jsonb_array_elements(batch) c;
    INSERT INTO sailring_entries SELECT c->>'key', ${hashOf('change->>0')}, change->>0, change->>1
      FROM jsonb_array_elements(batch) c, jsonb_array_elements(c->'changes') change WHERE change->>1 IS NOT NULL;
    INSERT INTO sailring_idle SELECT c->>'key', ${tagOf("c->>'key'")}, (c->>'idleSince')::bigint
      FROM jsonb_array_elements(batch) c WHERE c->>'idleSince' IS NOT NULL;
    RETURN true;
  EXCEPTION WHEN unique_violation THEN RETURN false;
  END;
END $$;`;

/**
 * While a backend waits for a standby, it keeps the lock of this row. Retries then fail, and leave no further backend behind.
 * An operation takes this lock last, so that one which waits for a session's row does not block the others of its process.
 */
const count = (writer: string): string => `INSERT INTO sailring_writers AS w VALUES (${writer}, 1)
      ON CONFLICT (name) DO UPDATE SET count = w.count + 1`;

/** The reply to a batch ends with the result that makes it reach its limit. */
const collect = (rows: string, result: string): string => `FOR ${rows} LOOP
      results := array_append(results, ${result});
      bytes := bytes + coalesce(octet_length(results[cardinality(results)]::text), 0);
      EXIT WHEN bytes >= ${storeLimits.replyCharactersMax};
    END LOOP`;

const batch = (result: string): string =>
  collect("item IN SELECT jsonb_array_elements(input->'batch')", result);

/** Loads many whole sessions, as for an export, with one query in place of two function calls for each. */
const loadTogether = collect(
  `loaded IN SELECT json_build_object('snapshot', ${snapshotOf("wanted->>'key'")}, 'present', '[]'::json)
      FROM jsonb_array_elements(input->'batch') wanted
      LEFT JOIN LATERAL (SELECT * FROM sailring_sessions WHERE key = wanted->>'key' LIMIT 1) stored ON true`,
  'loaded',
);

/**
 * A connection keeps its plans, so one that was made for a small table must not scan or sort the table once it has grown.
 * Pruning skips locked rows, because it does not lock them in the order of the commits. A load of the empty key is a probe,
 * which must fail whenever the load of a row would. An empty batch of commits is the probe for writes.
 */
const run = `
CREATE OR REPLACE FUNCTION ${runFunction}(lock_ms integer, operation text, input jsonb) RETURNS json LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE actual integer; results json[] := '{}'; item jsonb; loaded json; bytes bigint := 0; deleted bigint; more bigint;
BEGIN
  PERFORM set_config('lock_timeout', lock_ms::text, true), set_config('synchronous_commit', CASE
    WHEN operation NOT IN ('load', 'commit') THEN 'local'
    WHEN current_setting('synchronous_commit') = 'remote_apply' THEN 'remote_apply' ELSE 'on' END, true);
  IF pg_is_in_recovery() THEN RAISE SQLSTATE '${standbyCode}'; END IF;
  SELECT format INTO actual FROM sailring_meta WHERE id = 'sailring';
  IF actual IS DISTINCT FROM ${storeFormat} THEN RAISE '%', actual USING ERRCODE = '${formatCode}'; END IF;
  IF NOT EXISTS (SELECT FROM sailring_meta WHERE id = 'revision') THEN RAISE SQLSTATE '${revisionCode}'; END IF;
  CASE operation
  WHEN 'load' THEN
    IF NOT input ? 'writer' AND jsonb_array_length(input->'batch') >= ${storeDriverLimits.bulkSessionsMin}
        AND NOT EXISTS (SELECT FROM jsonb_array_elements(input->'batch') l WHERE l ? 'known' OR l->'receipts' <> '[]') THEN
      ${loadTogether};
    ELSE
      ${batch(`${named('load')}(item->>'key', item->>'known', item->'receipts')`)};
    END IF;
    IF input ? 'writer' AND current_setting('synchronous_standby_names') <> '' THEN
      IF input->'batch'->0->>'key' = '' OR EXISTS (SELECT FROM unnest(results) r WHERE r->'snapshot'->>'version' <> '') THEN
        ${count("(input->>'writer') || ' loads'")};
      END IF;
    END IF;
  WHEN 'commit' THEN
    IF input->'batch' = '[]' THEN LOCK sailring_sessions, sailring_entries, sailring_idle IN ROW EXCLUSIVE MODE; END IF;
    IF ${named('create')}(input->'batch') THEN
      results := array_fill(NULL::json, ARRAY[jsonb_array_length(input->'batch')]);
    ELSE
      ${batch(`${named('commit')}(item)`)};
    END IF;
    ${count("input->>'writer'")};
  WHEN 'count' THEN
    RETURN to_json(coalesce((SELECT count FROM sailring_writers WHERE name = input->>'writer'), 0));
  WHEN 'due' THEN
    results := ARRAY(SELECT json_build_object('key', key, 'wakeUnixMs', wake_at) FROM sailring_sessions
      WHERE wake_at <= (input->>'by')::bigint AND (wake_at, key) > ((input->>'wakeAt')::bigint, input->>'key')
      ORDER BY wake_at, key LIMIT (input->>'size')::bigint);
  WHEN 'idle' THEN
    results := ARRAY(SELECT json_build_object('key', key, 'sinceUnixMs', since) FROM sailring_idle
      WHERE tag = input->>'tag' AND since <= (input->>'by')::bigint AND (since, key) > ((input->>'since')::bigint, input->>'key')
      ORDER BY since, key LIMIT (input->>'size')::bigint);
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
  WHEN 'pools' THEN
    IF input ? 'tag' AND input->>'tag' IS DISTINCT FROM ${latestTag('sailring_')} THEN
      ${recordPoolQuery('sailring_', "input->>'tag'", "input->>'name'")};
    END IF;
    results := ARRAY(SELECT to_json(used) FROM (${poolsQuery('sailring_')}) used);
  WHEN 'check' THEN NULL;
  END CASE;
  RETURN to_json(results);
END $$;`;

export const functions: string = snapshot + load + commit + create + run;
