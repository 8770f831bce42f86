import type { KeyDigest } from '../../../base/key-digest.ts';
import type { PostgresAddress } from '../../../base/store-address.ts';
import {
  StoreFault,
  type Commit,
  type DueSession,
  type Load,
  type Loaded,
  type NamedSession,
  type Snapshot,
  type StoredEntry,
} from '../../../sessions/store/driver.ts';
import { storeDriverLimits } from './limits.ts';
import { factsQuery, risksOf, type ServerFacts } from './postgres-facts.ts';
import { missingFault, standbyFault } from './postgres-faults.ts';
import { PostgresPool } from './postgres-pool.ts';
import { createQuery } from './postgres-schema.ts';
import { storeFormat, type StoreConnection, type StoreOptions } from './store-connection.ts';
import { nameIn, storedName, storedPrefix } from './stored-name.ts';

type SnapshotRow = { version: string; name: string; entries: StoredEntry[] } | null;

/** Keeps a store in PostgreSQL. `postgres-schema.ts` has the server's half of each operation. */
export class PostgresDriver implements StoreConnection {
  readonly #pool: PostgresPool;
  readonly #mustExist: boolean;
  /** Settles when the store is known to exist. A failed attempt is forgotten. */
  #opening: Promise<void> | undefined;

  constructor(address: PostgresAddress, { mustExist = false }: StoreOptions) {
    this.#pool = new PostgresPool(address);
    this.#mustExist = mustExist;
  }

  async check(): Promise<readonly string[]> {
    await this.#run('check', {});
    return [...risksOf(await this.#pool.query<ServerFacts>(factsQuery)), ...this.#pool.risks()];
  }

  async load(batch: readonly Load[]): Promise<readonly Loaded[]> {
    const input = batch.map((load) => ({ ...load, receipts: load.receipts.map(quoted) }));
    const rows = await this.#run<{ snapshot: SnapshotRow; present: boolean[] }[]>('load', input);
    return rows.map(({ snapshot, present }, at) => ({
      snapshot: snapshotIn(snapshot),
      receipts: batch[at]!.receipts.filter((_, index) => present[index]),
    }));
  }

  async commit(batch: readonly Commit[]): Promise<readonly (Snapshot | undefined)[]> {
    return (await this.#run<SnapshotRow[]>('commit', batch.map(commitRow))).map(snapshotIn);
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

  close(): Promise<void> {
    return this.#pool.close();
  }

  async #run<Result>(operation: string, input: object): Promise<Result> {
    await (this.#opening ??= this.#open().catch((fault: unknown) => {
      this.#opening = undefined;
      throw fault;
    }));
    const values = [storeFormat, storeDriverLimits.lockTimeoutMs, operation, JSON.stringify(input)];
    const call = 'SELECT sailring_run($1, $2, $3, $4) AS result';
    return (await this.#pool.query<{ result: Result }>(call, values)).result;
  }

  async #open(): Promise<void> {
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
    if (exists) return;
    if (this.#mustExist) throw missingFault();
    await this.#pool.query(createQuery);
  }
}

function commitRow(commit: Commit): object {
  const { key, name, from, to, changes, receipts, wakeUnixMs, isEmpty } = commit;
  const at = Math.floor(commit.atUnixMs);
  return {
    ...{ key, from, to, at },
    name: name === undefined ? null : storedName(name),
    changes: changes.map(([entry, text]) => [quoted(entry), text]),
    receipts: receipts.map(quoted),
    wakeAt: wakeUnixMs === undefined ? null : Math.ceil(wakeUnixMs),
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
