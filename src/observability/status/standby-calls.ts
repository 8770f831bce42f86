import { overviewLimits } from './limits.ts';
import type { StandbyRow } from './report.ts';

const stepsKept = overviewLimits.historyMs / overviewLimits.historyStepMs;

/** One run of a process, and the number of calls that it counts. */
export interface CountedCalls {
  readonly name: string;
  readonly epoch: number;
  readonly calls: number;
}

/**
 * Records the calls that other processes count, for the shards of which this process is the second keeper. The history
 * of a process ends with it, and without these rows its calls would vanish from the past of the cluster's chart.
 */
export class StandbyCalls {
  readonly #byStep = new Map<number, readonly CountedCalls[]>();

  /** Replaces the record of one interval of the history. A process may be listed once for each shard. */
  record(step: number, shards: readonly CountedCalls[]): void {
    const byProcess = Map.groupBy(
      shards.filter(({ calls }) => calls > 0),
      ({ name }) => name,
    );
    const sums = [...byProcess.values()].map((alike) =>
      alike.reduce((sum, { calls }) => ({ ...sum, calls: sum.calls + calls })),
    );
    this.#byStep.set(step, sums);
    for (const old of this.#byStep.keys()) if (old <= step - stepsKept) this.#byStep.delete(old);
  }

  /** Returns the rows of the processes that may no longer be able to report their own history. */
  report(isLost: (process: CountedCalls) => boolean): StandbyRow[] {
    return [...this.#byStep].flatMap(([step, sums]) =>
      sums.filter(isLost).map(({ name, calls }): StandbyRow => [step, name, calls]),
    );
  }
}
