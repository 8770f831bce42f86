import { overviewLimits } from './limits.ts';
import type { CopiedRow, HistoryRow } from './report.ts';

const stepsKept = overviewLimits.historyMs / overviewLimits.historyStepMs;

/**
 * Keeps the history rows that other processes send after each sample. The history of a process ends with it, and without
 * a copy its calls and requests would vanish from the past of the cluster's charts.
 */
export class HistoryCopies {
  /** The rows by interval, and within an interval by process. */
  readonly #rows = new Map<number, Map<string, HistoryRow>>();

  add(process: string, row: HistoryRow): void {
    const [step] = row;
    this.#rows.getOrInsert(step, new Map()).set(process, row);
    for (const other of this.#rows.keys())
      if (Math.abs(step - other) > stepsKept) this.#rows.delete(other);
  }

  get rows(): CopiedRow[] {
    return [...this.#rows.values()].flatMap((byProcess) => [...byProcess]);
  }
}
