import type { Outcome } from '../../recovery/repairs.ts';
import { overviewLimits } from './limits.ts';

/** The number of calls of one instance whose repair had the same outcome, and the time since the latest. */
export interface RepairReport {
  readonly instance: string;
  readonly outcome: Outcome;
  readonly calls: number;
  readonly ageMs: number;
}

/** Counts the calls that this process has recovered, moved or hung up, until none has been added for `historyMs`. */
export class RepairLog {
  readonly #rows = new Map<string, Omit<RepairReport, 'ageMs'> & { readonly atMs: number }>();

  add(instance: string, outcome: Outcome, atMs: number): void {
    const key = `${instance} ${outcome}`;
    this.#rows.set(key, { instance, outcome, calls: (this.#rows.get(key)?.calls ?? 0) + 1, atMs });
  }

  report(nowMs: number): { repairs: RepairReport[] } {
    const rows = [...this.#rows.values()];
    return { repairs: rows.map(({ atMs, ...row }) => ({ ...row, ageMs: nowMs - atMs })) };
  }

  sample(nowMs: number): void {
    for (const [key, { atMs }] of this.#rows)
      if (nowMs - atMs > overviewLimits.historyMs) this.#rows.delete(key);
  }
}
