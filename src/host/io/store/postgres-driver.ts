import type { KeyDigest } from '../../../base/key-digest.ts';
import type { PostgresAddress } from '../../../base/store-address.ts';
import { tagOfPool } from '../../../protocol/ring/index.ts';
import {
  StoreFault,
  type Commit,
  type DueSession,
  type IdleSession,
  type Load,
  type Loaded,
  type NamedSession,
  type Snapshot,
  type StoredEntry,
  type StoredPool,
} from '../../../sessions/store/driver.ts';
import { storeDriverLimits } from './limits.ts';
import { factsQuery, risksOf, type ServerFacts } from './postgres-facts.ts';
import { missingFault, standbyFault } from './postgres-faults.ts';
import { runFunction } from './postgres-functions.ts';
import { PostgresPool } from './postgres-pool.ts';
import { createQuery, numbersQuery, type StoreNumbers } from './postgres-schema.ts';
import {
  formatFault,
  storeFormat,
  type StoreConnection,
  type StoreOptions,
} from './store-connection.ts';
import { nameIn, storedName, storedPrefix } from './stored-name.ts';

type SnapshotRow = { version: string; name: string; entries: StoredEntry[] } | null;

interface LoadedRow {
  readonly snapshot: SnapshotRow;
  readonly present: readonly boolean[];
}

/** Keeps a store in PostgreSQL. `postgres-functions.ts` has the server's half of each operation. */
export class PostgresDriver implements StoreConnection {
  readonly #pool: PostgresPool;
  readonly #options: StoreOptions;
  /** Settles when the store is known to exist. A failed attempt is forgotten. */
  #opening: Promise<void> | undefined;

  constructor(address: PostgresAddress, options: StoreOptions) {
    this.#pool = new PostgresPool(address);
    this.#options = options;
  }

  setPassword(password: string): void {
    this.#pool.setPassword(password);
  }

  async check(): Promise<readonly string[]> {
    await (this.#options.mustExist === true ? this.#inspect() : this.#run('check', {}));
    return [...risksOf(await this.#pool.query<ServerFacts>(factsQuery)), ...this.#pool.risks()];
  }

  async load(batch: readonly Load[], writer?: string): Promise<readonly Loaded[]> {
    const loads = batch.map((load) => ({ ...load, receipts: load.receipts.map(quoted) }));
    const rows = await this.#run<LoadedRow[]>('load', { batch: loads, writer });
    return rows.map(({ snapshot, present }, at) => ({
      snapshot: snapshotIn(snapshot),
      receipts: batch[at]!.receipts.filter((_, index) => present[index]),
    }));
  }

  async commit(batch: readonly Commit[], writer = ''): Promise<readonly (Snapshot | undefined)[]> {
    const input = { batch: batch.map(commitRow), writer };
    return (await this.#run<SnapshotRow[]>('commit', input)).map(snapshotIn);
  }

  countOf(writer: string): Promise<number> {
    return this.#run('count', { writer });
  }

  idle(
    tag: string,
    byUnixMs: number,
    after: IdleSession | undefined,
    size: number,
  ): Promise<IdleSession[]> {
    const { sinceUnixMs: since = -1, key = '' } = after ?? {};
    return this.#run('idle', { tag, by: Math.floor(byUnixMs), since, key, size });
  }

  due(byUnixMs: number, after: DueSession | undefined, size: number): Promise<DueSession[]> {
    const { wakeUnixMs: wakeAt = -1, key = '' } = after ?? {};
    return this.#run('due', { by: Math.floor(byUnixMs), wakeAt, key, size });
  }

  async list(
    prefix: string,
    after: NamedSession | undefined,
    size: number,
  ): Promise<readonly NamedSession[]> {
    const start = storedPrefix(prefix);
    const name = after === undefined ? start : storedName(after.name);
    const input = { prefix: start, name, key: after?.key ?? '', size };
    const rows = await this.#run<{ key: KeyDigest; name: string }[]>('list', input);
    return rows.map((row) => ({ key: row.key, name: nameIn(row.name) }));
  }

  prune(beforeUnixMs: number, size: number): Promise<number> {
    return this.#run('prune', { before: Math.floor(beforeUnixMs), size });
  }

  async register(peer: string, token: string): Promise<ReadonlyMap<string, string>> {
    return new Map(await this.#run<[string, string][]>('register', { peer, token }));
  }

  async pools(used?: string): Promise<readonly StoredPool[]> {
    const input = used === undefined ? {} : { tag: tagOfPool(used), name: used };
    const rows = await this.#run<(Omit<StoredPool, 'name'> & { name: string | null })[]>(
      'pools',
      input,
    );
    return rows.map((row) => ({ ...row, name: row.name ?? undefined }));
  }

  close(): Promise<void> {
    return this.#pool.close();
  }

  async #run<Result>(operation: string, input: object): Promise<Result> {
    await (this.#opening ??= this.#open().catch((fault: unknown) => {
      this.#opening = undefined;
      throw fault;
    }));
    const values = [storeDriverLimits.lockTimeoutMs, operation, JSON.stringify(input)];
    const call = `SELECT ${runFunction}($1, $2, $3) AS result`;
    return (await this.#pool.query<{ result: Result }>(call, values)).result;
  }

  async #open(): Promise<void> {
    const found = await this.#inspect();
    if (found === 'current') return;
    await this.#pool.query(createQuery, [], storeDriverLimits.upgradeTimeoutMs);
    if (found === 'missing') this.#options.created?.();
  }

  /** Verifies the server and the store without writing. */
  async #inspect(): Promise<'missing' | 'earlier' | 'current'> {
    const { exists, isStandby, encoding, skippedSchema } =
      await this.#pool.query<ServerFacts>(factsQuery);
    if (isStandby) throw standbyFault();
    if (encoding !== 'UTF8')
      throw new StoreFault(
        'unfit',
        `the database has the encoding ${encoding}; create one with ENCODING 'UTF8'`,
      );
    if (skippedSchema !== null)
      throw new StoreFault(
        'unfit',
        `the search_path begins with the schema ${skippedSchema}, which is missing or which this user may not use; create it with AUTHORIZATION for this user, or remove it from the path`,
      );
    if (!exists && this.#options.mustExist === true) throw missingFault();
    if (!exists) return 'missing';
    const { format, revision } = await this.#pool.query<StoreNumbers>(numbersQuery);
    if (format !== storeFormat) throw formatFault(format);
    return revision === null ? 'earlier' : 'current';
  }
}

function commitRow(commit: Commit): object {
  const { key, name, from, to, changes, receipts, wakeUnixMs, isEmpty } = commit;
  const at = Math.floor(commit.atUnixMs);
  return {
    key,
    from,
    to,
    at,
    name: name === undefined ? null : storedName(name),
    changes: changes.map(([entry, text]) => [quoted(entry), text]),
    receipts: receipts.map(quoted),
    wakeAt: wakeUnixMs === undefined ? null : Math.ceil(wakeUnixMs),
    idleSince: commit.idleSinceUnixMs,
    emptiedAt: isEmpty ? at : null,
  };
}

function snapshotIn(row: SnapshotRow): Snapshot | undefined {
  if (row === null) return undefined;
  const entries = row.entries.map(([name, text]) => [JSON.parse(name) as string, text] as const);
  return { version: row.version, name: nameIn(row.name), entries };
}

/** PostgreSQL refuses NUL, and would take all lone surrogates as equal. JSON escapes both. */
function quoted(text: string): string {
  return JSON.stringify(text);
}
