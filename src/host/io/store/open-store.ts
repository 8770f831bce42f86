import { isPostgresUrl, parsePostgresUrl } from '../../../base/store-address.ts';
import { StoreFault } from '../../../sessions/store/driver.ts';
import { SqliteDriver } from './sqlite-driver.ts';
import type { StoreConnection, StoreOptions } from './store-connection.ts';

/*
 * The databases of `application.store`. Both drivers only move rows, and `sessions/store/` has the protocol. A driver
 * connects when an operation needs it, so a peer starts and serves calls while its database is down. It creates a missing
 * store only until it has seen one, because an empty replacement would make all sessions look new.
 */

export type { StoreConnection } from './store-connection.ts';

/**
 * Returns the driver of a store without connecting to it. The caller must close it.
 *
 * @param store a PostgreSQL URL, or the absolute path of a SQLite file
 */
export async function openStore(
  store: string,
  options: StoreOptions = {},
): Promise<StoreConnection> {
  if (!isPostgresUrl(store)) return new SqliteDriver(store, options);
  const address = parsePostgresUrl(store);
  if (typeof address === 'string') throw new StoreFault('unfit', `the PostgreSQL URL ${address}`);
  const { PostgresDriver } = await import('./postgres-driver.ts');
  return new PostgresDriver(address, options);
}
