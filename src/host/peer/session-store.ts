import type { Log } from '../../base/log.ts';
import { defaultPool } from '../../base/pool.ts';
import {
  describeStore,
  isPostgresUrl,
  memoryStore,
  newStoreBeside,
  parsePostgresUrl,
} from '../../base/store-address.ts';
import { StoreFault, type StoredPool } from '../../sessions/store/driver.ts';
import { storeOf, type Config } from '../config/index.ts';
import { openStore, type StoreConnection } from '../io/store/open-store.ts';
import { formerPool, moveCommand, poolText } from './stranded-pools.ts';

/** A peer's database, as a service that starts before the application and stops after it. */
export interface PeerStore {
  readonly driver: StoreConnection;
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Applies the password in the URL of a reloaded configuration. */
  setPasswordFrom(config: Config): void;
}

/**
 * Returns undefined if the peer uses no database. A database that is down does not prevent the start, because calls
 * need none. One that only an operator can repair does.
 *
 * @param isAlone whether no other peer can join, so that the sessions of another pool must be this module's
 */
export async function peerStore(
  config: Config,
  log: Log<'info' | 'warn'>,
  isAlone = false,
): Promise<PeerStore | undefined> {
  const address = storeOf(config);
  if (address === memoryStore) return undefined;
  if (address === undefined)
    throw new Error(
      "this peer has no data folder for the module's values; set dataDir to a writable folder, or set application.store",
    );
  const { pool = defaultPool } = config;
  const store = describeStore(address);
  // No peer can rule out an earlier store, which may belong to another user or be on a volume that is not mounted.
  const created = (): void =>
    log.warn(
      { store },
      'created a new, empty session store; if the module had values before, stop the peer and set application.store to their store',
    );
  const driver = await openStore(address, { created });
  const reportFormer = (former: StoredPool): void => {
    const cause = `has sessions of ${poolText(former)}, but none of this peer's pool ${pool}`;
    const command = moveCommand(former, pool);
    // A peer's own pool can be empty too, so only a change of the pool since the previous start is evidence.
    if (isAlone && former.isLatest)
      throw new StoreFault(
        'unfit',
        `it ${cause}; to keep them, run "${command} --offline -c FILE" with this configuration file, or to begin empty, set application.store${anotherStore(address)}`,
      );
    log.warn({ store }, `the session store ${cause}; if they are this module's, run "${command}"`);
  };
  const start = async (): Promise<void> => {
    try {
      for (const risk of await driver.check()) log.warn({ store }, risk);
      const former = formerPool(await driver.pools(), config);
      if (former !== undefined) reportFormer(former);
      log.info({ store }, 'opened the session store');
    } catch (error) {
      const { kind, message } = error as StoreFault;
      if (kind === 'unfit')
        throw new Error(`cannot use the session store (${store}): ${message}`, { cause: error });
      log.warn(
        { store, cause: message },
        'the session store is not available; the peer starts, and requests that need stored values fail until it is',
      );
    }
  };

  const setPasswordFrom = (next: Config): void => {
    const url = parsePostgresUrl(storeOf(next) ?? '');
    if (typeof url !== 'string') driver.setPassword?.(url.password ?? '');
  };
  return { driver, start, stop: () => driver.close(), setPasswordFrom };
}

/** Returns the reason why the database rejects the login of a configuration. As at a start, it may be down. */
export async function loginFaults(config: Config): Promise<string[]> {
  const driver = await openStore(storeOf(config)!, { mustExist: true });
  try {
    await driver.check();
    return [];
  } catch (error) {
    const { kind, message } = error as StoreFault;
    return kind === 'unfit' ? [`the new URL in application.store does not work: ${message}`] : [];
  } finally {
    await driver.close();
  }
}

function anotherStore(address: string): string {
  return isPostgresUrl(address) ? ' to another database or schema' : `: ${newStoreBeside(address)}`;
}
