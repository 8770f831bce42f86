import type { Commit, Snapshot, StoreDriver } from './driver.ts';

/**
 * Finds out that a database has gone back in time, as it does in a restore or in a failover to an asynchronous standby.
 * Versions have no order, but each batch of commits increments a count of its writer, and that count must never fall.
 */
export class WriteCount {
  readonly #driver: StoreDriver;
  readonly #writer: string;
  /** The least that the stored count can be. It is replaced after a loss, so that a late reply cannot raise it again. */
  #known = { least: 0 };

  constructor(driver: StoreDriver, writer: string) {
    this.#driver = driver;
    this.#writer = writer;
  }

  commit(batch: readonly Commit[]): Promise<readonly (Snapshot | undefined)[]> {
    const known = this.#known;
    const before = known.least;
    return this.#driver.commit(batch, this.#writer).then((results) => {
      known.least = Math.max(known.least, before + 1);
      return results;
    });
  }

  /** Returns whether the database has lost commits that it had confirmed. Each loss is reported once. */
  async hasFallen(): Promise<boolean> {
    const { least } = this.#known;
    const stored = await this.#driver.countOf(this.#writer);
    if (stored < least) this.#known = { least: stored };
    else this.#known.least = Math.max(this.#known.least, stored);
    return stored < least;
  }
}
