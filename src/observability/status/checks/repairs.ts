import { durationText } from '../../../base/time-text.ts';
import { basicOutcomes, type ShownOutcome } from '../../../sessions/recovery/outcomes.ts';
import type { Check, Recorder } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import type { Reports } from '../reports.ts';
import type { Note } from '../shape.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** The results of `lostCalls` and `media.recover`. */
    readonly repairs?: readonly RepairReport[];
    /** The other outcomes. A receiver skips those that it does not know, so a new outcome belongs here. */
    readonly furtherRepairs?: readonly RepairReport[];
  }
}

export const repairCheck: Check = { judge: ({ reports }) => ({ notes: repairNotes(reports) }) };

/** The number of calls of one instance whose repair had the same outcome, and the time since the latest. */
export interface RepairReport {
  readonly instance: string;
  readonly outcome: ShownOutcome;
  readonly calls: number;
  readonly ageMs: number;
}

/** Counts the calls that this process has recovered, moved or hung up, until none has been added for `historyMs`. */
export class RepairLog implements Recorder {
  readonly #rows = new Map<string, Omit<RepairReport, 'ageMs'> & { readonly atMs: number }>();

  add(instance: string, outcome: ShownOutcome, atMs: number): void {
    const key = `${instance} ${outcome}`;
    this.#rows.set(key, { instance, outcome, calls: (this.#rows.get(key)?.calls ?? 0) + 1, atMs });
  }

  report(nowMs: number): Record<'repairs' | 'furtherRepairs', RepairReport[]> {
    const rows = [...this.#rows.values()].map(({ atMs, ...row }) => ({
      ...row,
      ageMs: nowMs - atMs,
    }));
    const repairs = rows.filter(({ outcome }) => basicOutcomes.some((it) => it === outcome));
    return { repairs, furtherRepairs: rows.filter((row) => !repairs.includes(row)) };
  }

  sample(nowMs: number): void {
    for (const [key, { atMs }] of this.#rows)
      if (nowMs - atMs > overviewLimits.historyMs) this.#rows.delete(key);
  }
}

/** For each outcome, what has happened to the calls and what the peers have done. */
const words: Readonly<Record<RepairReport['outcome'], readonly [event: string, result: string]>> = {
  recovered: ['has lost %', 'recovered'],
  'hung-up': ['has lost %', 'hung up'],
  declined: ['has lost %', 'not accepted again and hung up'],
  cancelled: ['has lost %', 'ended while ringing'],
  left: ['has lost %', 'left alone with direct audio'],
  unverified: ['had % with SRTP to repair', 'connected, but perhaps not heard'],
  'bye-rejected': ['had % whose party rejected the BYE', 'perhaps still charged'],
  moved: ['has lost the media engine of %', 'moved'],
  'not-moved': ['has lost the media engine of %', 'left without audio'],
  unreachable: ['had % whose repair failed at the re-INVITE', 'hung up'],
  'max-duration': ["had % that reached a trunk's callDurationMs", 'hung up'],
};

const durationAdvice = 'The records of these calls have "end": "max-duration".';
const repairAdvice =
  'The call records list these calls under "repairs", and "sailring trace" shows each step.';

/** Sums the repairs of all processes, as in "s1 has lost 12 calls: 11 recovered, 1 hung up (20 s ago)". */
function repairNotes({ byProcess }: Reports): Note[] {
  const all = [...byProcess.values()].flatMap(({ repairs = [], furtherRepairs = [] }) => [
    ...repairs,
    ...furtherRepairs.filter(({ outcome }) => outcome in words),
  ]);
  const groups = Map.groupBy(all, ({ instance, outcome }) => `${instance} ${words[outcome][0]}`);
  return Array.from(groups, ([event, rows]) => {
    const results = Object.entries(words).flatMap(([outcome, [, result]]) => {
      const calls = sumOf(rows.filter((row) => row.outcome === outcome));
      return calls === 0 ? [] : `${calls} ${result}`;
    });
    const calls = sumOf(rows) === 1 ? '1 call' : `${sumOf(rows)} calls`;
    const age = durationText(Math.min(...rows.map(({ ageMs }) => ageMs)));
    const advice = rows[0]!.outcome === 'max-duration' ? durationAdvice : repairAdvice;
    return { text: `${event.replace('%', calls)}: ${results.join(', ')} (${age} ago)`, advice };
  });
}

function sumOf(rows: readonly RepairReport[]): number {
  return rows.reduce((sum, { calls }) => sum + calls, 0);
}
