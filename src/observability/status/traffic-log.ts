import type { InstanceStats } from '../../base/response-stats.ts';
import { overviewLimits } from './limits.ts';
import type { CallCount, HistoryRow, PeerReport, TrafficRow } from './report.ts';
import { requestKinds, Tally, type RequestKind } from './tally.ts';

const { windowMs, longWindowMs, historyStepMs, historyMs, failedRatio } = overviewLimits;

/** The requests that ended within one sampling interval. An instance without requests has no entry. */
interface Sample {
  readonly startMs: number;
  readonly tallies: Readonly<Record<RequestKind, Map<string, Tally>>>;
}

type TrafficReport = Pick<PeerReport, 'spanMs' | 'traffic' | 'failingForMs' | 'slowForMs'>;

const noRequests = new Tally();
const uncounted: CallCount = { calls: 0, processes: 0 };

/** Turns the ever-growing request counters of one process into recent traffic and a history of totals. */
export class TrafficLog {
  /** The counts at the last reading. An instance that leaves and returns gets new statistics, and so starts at zero. */
  readonly #read = new WeakMap<InstanceStats, Partial<Record<RequestKind, Tally>>>();
  #samples: Sample[];
  #history: HistoryRow[] = [];
  readonly #failingSinceMs = new Map<string, number>();
  readonly #slowSinceMs = new Map<string, number>();

  constructor(nowMs: number) {
    this.#samples = [newSample(nowMs)];
  }

  get history(): readonly HistoryRow[] {
    return this.#history;
  }

  /** Adds the requests since the last reading to the current sample. */
  read(instances: Iterable<readonly [string, InstanceStats]>): void {
    const { tallies } = this.#samples.at(-1)!;
    for (const [instance, stats] of instances) {
      const before = this.#read.getOrInsert(stats, {});
      for (const kind of requestKinds) {
        const tally = Tally.of(stats, kind);
        const last = before[kind] ?? noRequests;
        if (tally.requests === last.requests && tally.timed === last.timed) continue;
        before[kind] = tally;
        addTo(tallies[kind], instance, new Tally().add(tally).add(last, -1));
      }
    }
  }

  /**
   * Ends the current sample and adds it to the history.
   *
   * @param step the interval of the history to which the sample belongs
   * @param count the active calls, if the sample ends that interval
   */
  endSample(step: number, nowMs: number, count = uncounted): void {
    const { calls, processes } = count;
    const sample = this.#samples.at(-1)!;
    const last = this.#history.at(-1);
    let [, , requests, errors, timed, totalMs] = last?.[0] === step ? last : [0, 0, 0, 0, 0, 0];
    for (const kind of requestKinds) {
      for (const tally of sample.tallies[kind].values()) {
        requests += tally.requests;
        errors += tally.errors(kind);
        if (kind === 'calls') continue;
        timed += tally.timed;
        totalMs += tally.totalMs;
      }
    }
    const kept = this.#history.filter(([at]) => at < step && at > step - historyMs / historyStepMs);
    this.#history = [
      ...kept,
      [step, calls, requests, errors, timed, Math.round(totalMs), processes],
    ];
    this.#trackTrouble(sample);
    const recent = this.#samples.filter(({ startMs }) => nowMs - startMs < longWindowMs);
    this.#samples = [...recent, newSample(nowMs)];
  }

  report(nowMs: number): TrafficReport {
    const recent = this.#samples.filter(({ startMs }) => nowMs - startMs <= windowMs);
    const durations = (since: ReadonlyMap<string, number>): [string, number][] =>
      Array.from(since, ([instance, sinceMs]) => [instance, Math.round(nowMs - sinceMs)]);
    return {
      spanMs: Math.max(overviewLimits.tickMs, nowMs - (recent[0]?.startMs ?? nowMs)),
      traffic: [
        ...requestKinds.flatMap((kind) => rowsOf(recent, kind, kind)),
        ...rowsOf(this.#samples, 'calls', 'earlier-calls'),
      ],
      failingForMs: durations(this.#failingSinceMs),
      slowForMs: durations(this.#slowSinceMs),
    };
  }

  /** Records since when each instance has looked bad. A sample without requests for an instance changes nothing. */
  #trackTrouble({ startMs, tallies }: Sample): void {
    const track = (since: Map<string, number>, instance: string, isBad: boolean): void => {
      if (!isBad) since.delete(instance);
      else if (!since.has(instance)) since.set(instance, startMs);
    };
    for (const instance of new Set(requestKinds.flatMap((kind) => [...tallies[kind].keys()]))) {
      const all = requestKinds.map((kind) => [kind, tallies[kind].get(instance)] as const);
      const isFailing = all.some(
        ([kind, tally]) =>
          tally !== undefined &&
          tally.countOf(kind, 'failed', 'rejected', 'unanswered') > tally.requests * failedRatio,
      );
      track(this.#failingSinceMs, instance, isFailing);
      const isSlow = all.some(([, tally]) => tally !== undefined && tally.slow * 2 > tally.timed);
      track(this.#slowSinceMs, instance, isSlow);
    }
    for (const since of [this.#failingSinceMs, this.#slowSinceMs])
      for (const instance of since.keys()) if (!this.#hasTraffic(instance)) since.delete(instance);
  }

  #hasTraffic(instance: string): boolean {
    return this.#samples.some(({ tallies }) =>
      requestKinds.some((kind) => tallies[kind].has(instance)),
    );
  }
}

function newSample(startMs: number): Sample {
  return { startMs, tallies: { calls: new Map(), sip: new Map(), http: new Map() } };
}

function addTo(tallies: Map<string, Tally>, instance: string, tally: Tally): void {
  tallies.getOrInsertComputed(instance, () => new Tally()).add(tally);
}

function rowsOf(samples: readonly Sample[], kind: RequestKind, name: TrafficRow[1]): TrafficRow[] {
  const sums = new Map<string, Tally>();
  for (const { tallies } of samples)
    for (const [instance, tally] of tallies[kind]) addTo(sums, instance, tally);
  return Array.from(sums, ([instance, tally]) => [instance, name, tally.row, [...tally.own]]);
}
