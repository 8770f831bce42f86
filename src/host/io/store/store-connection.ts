import { StoreFault, type StoreDriver } from '../../../sessions/store/driver.ts';

/** The number of the layout of the tables. A release refuses a store with a higher one. */
export const storeFormat = 1;

/**
 * A revision only adds to a format, so the releases before it can still use the store, also while the peers are upgraded.
 * The second one adds the idle sessions, the counts of the writers, the names of the pools, and the view `sailring_values`.
 */
export const storeRevision = 2;

/** A driver of a real database. It connects when an operation needs it. */
export interface StoreConnection extends StoreDriver {
  /** Connects and verifies the store, without writing if it must exist. Returns the ways in which it can lose a commit. */
  check(): Promise<readonly string[]>;
  /** Sets the password of the connections that are opened from now on. */
  setPassword?(password: string): void;
}

export interface StoreOptions {
  /** Whether a missing store is a fault. By default the first operation that succeeds creates it. */
  readonly mustExist?: boolean;
  /** Called when this connection has found no store, and has created one. */
  readonly created?: () => void;
}

export function formatFault(format: unknown): StoreFault {
  return new StoreFault(
    'unfit',
    `the store has format ${String(format)}, but this release reads only format ${storeFormat}; run the newer release that wrote it, or restore a backup from before the upgrade`,
  );
}

export function closedFault(): StoreFault {
  return new StoreFault('unreachable', 'the connection to the store has been closed');
}
