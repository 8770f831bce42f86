import type { Counters } from '../../base/counters.ts';
import { dialogLimits } from '../../cluster/calls/limits.ts';
import type { SharedTable, SharedTables } from '../../cluster/tables/index.ts';
import { recoveryLimits } from './limits.ts';

/** These words are values of a shared table, and must not change. Each means that the server responds, and `reliable` that it has confirmed a call. */
type Result = 'reliable' | 'confirms-all' | 'denies-all';

const key = 'result';

/**
 * Records how each server has responded to probes, in its shard so that the next owner knows it too. Silence is evidence
 * only from a server that has responded before, and 481 only from one that does not deny every call.
 */
export class ProbeResults {
  readonly #table: SharedTable<Result>;

  constructor(tables: SharedTables, counters: Counters) {
    this.#table = tables.define<Result>({
      name: 'server-tests',
      entriesMax: dialogLimits.historyMax,
      onEvicted: () => counters.count('shared_tables', 'history-full'),
      lifeMs: () => recoveryLimits.probeResultMs,
    });
  }

  hasResponded(instance: string): boolean {
    return this.#table.get(instance, key) !== undefined;
  }

  hasConfirmed(instance: string): boolean {
    return this.#table.get(instance, key) === 'reliable';
  }

  record(instance: string, isConfirmation: boolean): void {
    if (isConfirmation ? this.hasConfirmed(instance) : this.hasResponded(instance)) return;
    this.#table.set(instance, key, isConfirmation ? 'reliable' : 'confirms-all');
  }
}
