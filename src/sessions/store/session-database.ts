import type { StoreDriver, StoreFaultKind } from './driver.ts';

export interface DatabaseStatus {
  /** Set while an operation has gone without a reply for too long. */
  readonly outage: { readonly kind: StoreFaultKind; readonly cause: string } | undefined;
  /** The number of sessions whose values are in this process's memory. */
  readonly loaded: number;
  /** The number of those that wait for a load or a commit. */
  readonly waiting: number;
}

export class SessionDatabase {
  readonly driver: StoreDriver;

  constructor(options: { readonly driver: StoreDriver }) {
    this.driver = options.driver;
  }

  get status(): DatabaseStatus {
    return { outage: undefined, loaded: 0, waiting: 0 };
  }
}
