import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { tagOfPool } from '../../../protocol/ring/index.ts';
import {
  noVersion,
  type Commit,
  type DueSession,
  type IdleSession,
  type Load,
  type Loaded,
  type NamedSession,
  type Snapshot,
  type StoreDriver,
  type StoredPool,
} from '../../../sessions/store/driver.ts';
import { storeLimits } from '../../../sessions/store/limits.ts';
import { latestTag, poolsQuery, recordPoolQuery, tagOf } from './portable-sql.ts';
import { completeSchema } from './sqlite-schema.ts';
import { nameIn, storedName, storedPrefix } from './stored-name.ts';

/** The operations of a driver, as synchronous functions. */
export type StoreOperations = {
  [Name in Exclude<keyof StoreDriver, 'close'>]: (
    ...parameters: Parameters<StoreDriver[Name]>
  ) => Awaited<ReturnType<StoreDriver[Name]>>;
};

const statements = {
  session: 'SELECT name, version FROM sessions WHERE key = ?',
  entries: 'SELECT name, value FROM entries WHERE key = ?',
  receipt: 'SELECT 1 FROM receipts WHERE key = ? AND id = ?',
  putSession: 'INSERT OR REPLACE INTO sessions VALUES (?, ?, ?, ?, ?)',
  putEntry: 'INSERT OR REPLACE INTO entries VALUES (?, ?, ?)',
  deleteEntry: 'DELETE FROM entries WHERE key = ? AND name = ?',
  putReceipt: 'INSERT OR IGNORE INTO receipts VALUES (?, ?, ?)',
  putIdle: `INSERT INTO idle VALUES (?1, ${tagOf('?1')}, ?2) ON CONFLICT DO UPDATE SET since = ?2 WHERE since <> ?2`,
  deleteIdle: 'DELETE FROM idle WHERE key = ?',
  idle: `SELECT key, since AS sinceUnixMs FROM idle
    WHERE tag = ? AND since <= ? AND (since, key) > (?, ?) ORDER BY since, key LIMIT ?`,
  count: 'SELECT count FROM writers WHERE name = ?',
  increment: 'INSERT INTO writers VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1',
  latestPool: `SELECT ${latestTag('')} AS tag`,
  putPool: recordPoolQuery('', '?', '?'),
  pools: poolsQuery(''),
  due: `SELECT key, wake_at AS wakeUnixMs FROM sessions
    WHERE wake_at <= ? AND (wake_at, key) > (?, ?) ORDER BY wake_at, key LIMIT ?`,
  list: `SELECT key, name FROM sessions
    WHERE emptied_at IS NULL AND (name, key) > (?, ?) AND name < ? ORDER BY name, key LIMIT ?`,
  pruneSessions:
    'DELETE FROM sessions WHERE key IN (SELECT key FROM sessions WHERE emptied_at < ? LIMIT ?)',
  pruneReceipts:
    'DELETE FROM receipts WHERE (key, id) IN (SELECT key, id FROM receipts WHERE at < ? LIMIT ?)',
  putPeer: 'INSERT OR REPLACE INTO peers VALUES (?, ?)',
  peers: 'SELECT name, token FROM peers',
} as const;

interface SessionRow {
  readonly name: string;
  readonly version: string;
}

/** The tables of the session store in SQLite. Each operation is one transaction, and blocks its thread. */
export class SqliteTables implements StoreOperations {
  readonly #database: DatabaseSync;
  readonly #sql: Readonly<Record<keyof typeof statements, StatementSync>>;

  constructor(database: DatabaseSync) {
    completeSchema(database);
    this.#database = database;
    this.#sql = Object.fromEntries(
      Object.entries(statements).map(([name, sql]) => [name, database.prepare(sql)]),
    ) as Record<keyof typeof statements, StatementSync>;
  }

  load(batch: readonly Load[]): readonly Loaded[] {
    const read = ({ key, known, receipts }: Load): Loaded => {
      const row = this.#rowOf(key);
      return {
        snapshot: row.version === known ? undefined : this.#snapshotOf(key, row),
        receipts: receipts.filter((id) => this.#sql.receipt.get(key, JSON.stringify(id))),
      };
    };
    return this.#transaction('DEFERRED', () => replyTo(batch, read, ({ snapshot }) => snapshot));
  }

  commit(batch: readonly Commit[], writer = ''): readonly (Snapshot | undefined)[] {
    return this.#transaction('IMMEDIATE', () => {
      this.#sql.increment.run(writer);
      return replyTo(
        batch,
        (commit) => this.#apply(commit),
        (snapshot) => snapshot,
      );
    });
  }

  countOf(writer: string): number {
    return Number(this.#sql.count.get(writer)?.['count'] ?? 0);
  }

  idle(
    tag: string,
    byUnixMs: number,
    after: IdleSession | undefined,
    size: number,
  ): readonly IdleSession[] {
    const { sinceUnixMs = -1, key = '' } = after ?? {};
    return this.#sql.idle.all(tag, byUnixMs, sinceUnixMs, key, size) as unknown as IdleSession[];
  }

  due(byUnixMs: number, after: DueSession | undefined, size: number): readonly DueSession[] {
    const { wakeUnixMs = -1, key = '' } = after ?? {};
    return this.#sql.due.all(byUnixMs, wakeUnixMs, key, size) as unknown as DueSession[];
  }

  list(prefix: string, after: NamedSession | undefined, size: number): readonly NamedSession[] {
    const start = storedPrefix(prefix);
    const cursor = after === undefined ? [start, ''] : [storedName(after.name), after.key];
    return this.#sql.list
      .all(...cursor, `${start}\u{10FFFF}`, size)
      .map(({ key, name }) => ({ key: key as KeyDigest, name: nameIn(name as string) }));
  }

  prune(beforeUnixMs: number, size: number): number {
    const { pruneSessions, pruneReceipts } = this.#sql;
    const deleted = (each: StatementSync): number => Number(each.run(beforeUnixMs, size).changes);
    return this.#transaction('IMMEDIATE', () => deleted(pruneSessions) + deleted(pruneReceipts));
  }

  register(peer: string, token: string): ReadonlyMap<string, string> {
    this.#sql.putPeer.run(peer, token);
    return new Map(this.#sql.peers.all().map((row) => [String(row['name']), String(row['token'])]));
  }

  pools(used?: string): readonly StoredPool[] {
    const { pools, latestPool, putPool } = this.#sql;
    if (used !== undefined && latestPool.get()!['tag'] !== tagOfPool(used))
      putPool.run(tagOfPool(used), used);
    const rows = pools.all() as { tag: string; name: string | null; isLatest: number }[];
    return rows.map(({ tag, name, isLatest }) => ({
      tag,
      name: name ?? undefined,
      isLatest: isLatest === 1,
    }));
  }

  #apply(commit: Commit): Snapshot | undefined {
    const { key, from, to, wakeUnixMs = null, isEmpty, atUnixMs } = commit;
    const row = this.#rowOf(key);
    if (row.version === to) return undefined;
    const isRepeated = commit.receipts.some((id) => this.#sql.receipt.get(key, JSON.stringify(id)));
    if (row.version !== from || isRepeated) return this.#snapshotOf(key, row);
    const name = commit.name === undefined ? row.name : storedName(commit.name);
    this.#sql.putSession.run(key, name, to, wakeUnixMs, isEmpty ? atUnixMs : null);
    for (const [entry, text] of commit.changes) {
      if (text === null) this.#sql.deleteEntry.run(key, JSON.stringify(entry));
      else this.#sql.putEntry.run(key, JSON.stringify(entry), text);
    }
    this.#putIdle(commit);
    for (const id of commit.receipts) this.#sql.putReceipt.run(key, JSON.stringify(id), atUnixMs);
    return undefined;
  }

  #putIdle({ key, idleSinceUnixMs }: Commit): void {
    if (idleSinceUnixMs === undefined) this.#sql.deleteIdle.run(key);
    else this.#sql.putIdle.run(key, idleSinceUnixMs);
  }

  #rowOf(key: KeyDigest): SessionRow {
    const row = this.#sql.session.get(key) as SessionRow | undefined;
    return row ?? { name: '', version: noVersion };
  }

  #snapshotOf(key: KeyDigest, { name, version }: SessionRow): Snapshot {
    const entries = this.#sql.entries
      .all(key)
      .map((row) => [JSON.parse(row['name'] as string) as string, row['value'] as string] as const);
    return { version, name: nameIn(name), entries };
  }

  #transaction<Result>(mode: 'DEFERRED' | 'IMMEDIATE', work: () => Result): Result {
    this.#database.exec(`BEGIN ${mode}`);
    try {
      const result = work();
      this.#database.exec('COMMIT');
      return result;
    } finally {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
    }
  }
}

/** Works through a batch until the snapshots in the results reach the limit of a reply. */
function replyTo<Item, Result>(
  batch: readonly Item[],
  resultOf: (item: Item) => Result,
  snapshotIn: (result: Result) => Snapshot | undefined,
): Result[] {
  const results: Result[] = [];
  let characters = 0;
  for (const item of batch) {
    if (characters >= storeLimits.replyCharactersMax) break;
    const result = resultOf(item);
    results.push(result);
    for (const [name, text] of snapshotIn(result)?.entries ?? [])
      characters += name.length + text.length + storeLimits.rowCharacters;
  }
  return results;
}
