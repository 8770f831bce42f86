import type { Log } from '../../base/log.ts';
import { describeStore, memoryStore } from '../../base/store-address.ts';
import type { StoreFault } from '../../sessions/store/driver.ts';
import { storeOf, type Config } from '../config/index.ts';
import { openStore, type StoreConnection } from '../io/store/open-store.ts';

/** A peer's database, as a service that starts before the application and stops after it. */
export interface PeerStore {
  readonly driver: StoreConnection;
  start(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Returns undefined if the peer uses no database. A database that is down does not prevent the start, because calls
 * need none. One that only an operator can repair does.
 */
export async function peerStore(
  config: Config,
  log: Log<'info' | 'warn'>,
): Promise<PeerStore | undefined> {
  const address = storeOf(config);
  if (address === memoryStore) return undefined;
  if (address === undefined)
    throw new Error(
      "this peer has no data folder for the module's values; set dataDir to a writable folder, or set application.store",
    );
  const [store, driver] = [describeStore(address), await openStore(address)];
  const start = async (): Promise<void> => {
    try {
      for (const risk of await driver.check()) log.warn({ store }, risk);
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
  return { driver, start, stop: () => driver.close() };
}
