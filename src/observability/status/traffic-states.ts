import { failureOf, slownessOf, type JudgedLoad } from './judge-traffic.ts';
import { overviewLimits } from './limits.ts';
import type { PeerReport, TrafficChange, TrafficRow, TrafficState } from './report.ts';
import { requestKinds, Tally } from './tally.ts';

/**
 * Records when instances become failing or slow, and when they recover. The overview judges the traffic of the whole
 * cluster, but only on request. Each process therefore judges its own share regularly, so that a problem leaves an event
 * even if nobody is watching.
 */
export class TrafficStates {
  /** The instances whose state is not `normal`. */
  #troubled: ReadonlyMap<string, TrafficState> = new Map();
  #changes: readonly TrafficChange[] = [];

  get changes(): readonly TrafficChange[] {
    return this.#changes;
  }

  /** @param poolOf returns undefined for a name that is not an instance */
  update(
    { traffic, failingForMs }: Pick<PeerReport, 'traffic' | 'failingForMs'>,
    throttled: readonly string[],
    poolOf: (instance: string) => string | undefined,
    unixMs: number,
  ): void {
    const troubled = new Map<string, TrafficState>();
    for (const [name, rows] of Map.groupBy(traffic, ([instance]) => poolOf(instance))) {
      if (name === undefined) continue;
      const pool = loadOf(rows, false);
      for (const [instance, own] of Map.groupBy(rows, ([each]) => each)) {
        const load = loadOf(own, throttled.includes(instance));
        // The few calls of one process are often judged over the long window, which would delay the recovery.
        const isCurrent =
          failingForMs.some(([each]) => each === instance) ||
          requestKinds.some((kind) => load.tallies[kind].errors(kind) > 0);
        if (isCurrent && failureOf(load) !== undefined) troubled.set(instance, 'failing');
        else if (slownessOf(load, pool) !== undefined) troubled.set(instance, 'slow');
      }
    }
    const changes = [...new Set([...this.#troubled.keys(), ...troubled.keys()])]
      .filter((instance) => troubled.get(instance) !== this.#troubled.get(instance))
      .map((it): TrafficChange => [Math.round(unixMs), it, troubled.get(it) ?? 'normal']);
    this.#changes = [...this.#changes, ...changes].slice(-overviewLimits.eventsMax);
    this.#troubled = troubled;
  }
}

function loadOf(rows: readonly TrafficRow[], isThrottled: boolean): JudgedLoad {
  const tallies = {
    calls: new Tally(),
    sip: new Tally(),
    http: new Tally(),
    'earlier-calls': new Tally(),
  };
  for (const [, kind, row, own] of rows) tallies[kind].add(Tally.ofRow(row, own));
  return { tallies, isThrottled };
}
