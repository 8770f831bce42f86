/* What a peer asks a PostgreSQL server before it uses the store: where that is, and whether the server can lose a commit. */

const visibleStores = `FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE c.relname = 'sailring_meta' AND n.nspname = ANY (current_schemas(false))`;

const isPathChosen = `(SELECT source IN ('client', 'session') FROM pg_settings WHERE name = 'search_path')`;

/** PostgreSQL skips a schema that is missing or forbidden, which would lead a cluster to the store in the next one. */
const skippedSchema = `(SELECT name FROM (SELECT coalesce(first[1], lower(first[2])) AS name
    FROM regexp_match(current_setting('search_path'), '^ *(?:"([^"]+)"|([^, ]+))') first) named
  WHERE ${isPathChosen} AND name <> '$user' AND name IS DISTINCT FROM current_schema())`;

/**
 * A store in a later schema belongs to another cluster, unless this user owns it and the connection has not chosen its
 * own path. Then the first schema was added afterwards, and a new store there would hide the values from running peers too.
 */
const isOwn = `(n.nspname = current_schema() OR pg_get_userbyid(c.relowner) = current_user AND NOT ${isPathChosen})`;
export const storeExists = `EXISTS (SELECT ${visibleStores} AND ${isOwn})`;
export const storeSchema = `(SELECT n.nspname ${visibleStores} AND pg_table_is_visible(c.oid))`;
const hiddenStores = `ARRAY(SELECT n.nspname::text ${visibleStores}
  AND NOT pg_table_is_visible(c.oid) AND has_table_privilege(c.oid, 'SELECT'))`;

export interface ServerFacts {
  readonly exists: boolean;
  readonly schema: string;
  /** The later schemas of the search path with a store that this user could read. */
  readonly hiddenStores: readonly string[];
  /** The first schema of a search path that the connection has set, if this user cannot use it. */
  readonly skippedSchema: string | null;
  readonly isStandby: boolean;
  readonly encoding: string;
  readonly fsync: string;
  readonly synchronousStandbys: string;
  readonly standbys: number;
}

/** Returns one row of {@link ServerFacts}. Any user may count the rows of `pg_stat_replication`. */
export const factsQuery = `SELECT ${storeExists} AS "exists", pg_is_in_recovery() AS "isStandby",
  ${storeSchema} AS schema, to_json(${hiddenStores}) AS "hiddenStores",
  ${skippedSchema} AS "skippedSchema", current_setting('server_encoding') AS encoding,
  current_setting('fsync') AS fsync, current_setting('synchronous_standby_names') AS "synchronousStandbys",
  (SELECT count(*)::integer FROM pg_stat_replication) AS standbys`;

/** Returns the ways in which a server's settings can lose, hide or block a commit. */
export function risksOf(facts: ServerFacts): string[] {
  const { fsync, synchronousStandbys, standbys, schema, hiddenStores } = facts;
  return [
    ...hiddenStores.map(
      (hidden) =>
        `this cluster uses the store in the schema ${schema}, and not the one in ${hidden}; if ${hidden} has this cluster's values, set search_path to ${hidden}, and otherwise remove ${hidden} from search_path`,
    ),
    fsync === 'off' && 'fsync is off, so a power failure loses acknowledged writes; set it to on',
    standbys === 0 &&
      synchronousStandbys !== '' &&
      'commits wait for a standby, but none is connected; start it, or clear synchronous_standby_names',
    standbys > 0 &&
      synchronousStandbys === '' &&
      'commits wait for no standby, so a failover loses acknowledged writes; set synchronous_standby_names',
  ].filter((risk) => risk !== false);
}
