import type { Counters } from '../../base/counters.ts';
import { featureLevels } from '../../cluster/features.ts';
import {
  hashedShardOf,
  hashedShards,
  type SharedTable,
  type SharedTables,
} from '../../cluster/tables/index.ts';
import { overviewLimits } from './limits.ts';
import type { CopiedRow, HistoryRow } from './report.ts';

/**
 * Keeps the history rows of all processes in a shared table. The cluster's charts thus keep the past of a process that
 * has stopped, even after all peers have been restarted in turn.
 */
export class SharedHistory {
  readonly #table: SharedTable<CopiedRow>;

  constructor(tables: SharedTables, counters: Counters) {
    this.#table = tables.define<CopiedRow>({
      name: 'traffic-history',
      level: featureLevels.sharedHistory,
      entriesMax: overviewLimits.sharedRowsMax,
      onEvicted: () => counters.count('shared_tables', 'traffic-history-full'),
      lifeMs: () => overviewLimits.historyMs + overviewLimits.historyStepMs,
    });
  }

  set(process: string, row: HistoryRow): void {
    this.#table.set(hashedShardOf(process), `${row[0]} ${process}`, [process, row], false);
  }

  /** The rows in the shards that this process keeps. */
  get rows(): CopiedRow[] {
    return hashedShards.flatMap((shard) =>
      Array.from(this.#table.entriesOf(shard), ([, it]) => it),
    );
  }
}
