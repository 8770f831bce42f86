import type { DatabaseSync } from 'node:sqlite';
import { fillIdleQuery, valuesQuery } from './portable-sql.ts';
import { storeFormat, storeRevision } from './store-connection.ts';

const firstTables = `
CREATE TABLE IF NOT EXISTS meta (id TEXT PRIMARY KEY, format INTEGER NOT NULL);
INSERT OR IGNORE INTO meta VALUES ('sailring', ${storeFormat});
CREATE TABLE IF NOT EXISTS peers (name TEXT PRIMARY KEY, token TEXT NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS sessions (
  key TEXT PRIMARY KEY, name TEXT NOT NULL, version TEXT NOT NULL, wake_at INTEGER, emptied_at INTEGER
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS sessions_due ON sessions (wake_at, key) WHERE wake_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS sessions_named ON sessions (name, key) WHERE emptied_at IS NULL;
CREATE INDEX IF NOT EXISTS sessions_emptied ON sessions (emptied_at) WHERE emptied_at IS NOT NULL;
CREATE TABLE IF NOT EXISTS entries (key TEXT, name TEXT, value TEXT NOT NULL, PRIMARY KEY (key, name)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS receipts (key TEXT, id TEXT, at INTEGER NOT NULL, PRIMARY KEY (key, id)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS receipts_aged ON receipts (at)`;

/** The view is read with the operator's own SQLite, so it uses no function of a recent version. */
const unixMs = "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)";

const values = valuesQuery({
  prefix: '',
  unixMs,
  textOf: (json) => `json_extract(${json}, '$')`,
  valueOf: (json) => json,
  hasName: (name) => `t.name = ${name}`,
});

const secondRevision = `
CREATE TABLE writers (name TEXT PRIMARY KEY, count INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE pools (tag TEXT PRIMARY KEY, name TEXT NOT NULL, turn INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE idle (key TEXT PRIMARY KEY, tag TEXT NOT NULL, since INTEGER NOT NULL) WITHOUT ROWID;
${fillIdleQuery('', unixMs)};
CREATE INDEX idle_since ON idle (tag, since, key);
CREATE VIEW sailring_values AS ${values};
INSERT INTO meta VALUES ('revision', ${storeRevision})`;

/** Creates a missing store, and adds a missing revision. A complete store is only read, so it needs no lock. */
export function completeSchema(database: DatabaseSync): void {
  const has = (query: string): boolean => database.prepare(query).get() !== undefined;
  const isComplete = (): boolean =>
    has('SELECT 1 FROM sqlite_schema') && has("SELECT 1 FROM meta WHERE id = 'revision'");
  if (isComplete()) return;
  database.exec('BEGIN IMMEDIATE');
  if (!isComplete()) database.exec(`${firstTables}; ${secondRevision}`);
  database.exec('COMMIT');
}
