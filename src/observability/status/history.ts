import { overviewLimits } from './limits.ts';
import type { CopiedRow, HistoryRow, PeerReport } from './report.ts';
import type { ClusterEvent, Overview } from './shape.ts';
import { trafficEventsOf } from './traffic-events.ts';

const { historyStepMs: stepMs, historyMs, tickMs, eventsMax, repeatedCallsMsMax } = overviewLimits;

/**
 * Adds up the histories of all processes. The interval that some of them may still be recording is left out.
 *
 * The processes divide the calls among themselves, and all count their parts at the last moment of an interval, so a
 * call that moves is counted once. During a failover a part is missing, and the last complete count is repeated.
 */
export function historyOf(
  byProcess: ReadonlyMap<string, PeerReport>,
  unixMs: number,
): NonNullable<Overview['history']> {
  const openStep = Math.floor((unixMs - tickMs) / stepMs);
  const copies = [...byProcess.values()].flatMap(({ copiedHistory = [] }) => copiedHistory);
  const own = [...byProcess].flatMap(([process, { history = [] }]) =>
    history.map((row): CopiedRow => [process, row]),
  );
  // A process's own row comes last, and so replaces any copy of it.
  const unique = new Map(
    [...copies, ...own].map(([process, row]) => [`${row[0]} ${process}`, row]),
  );
  const rows = [...unique.values()].filter(
    ([step]) => step < openStep && step >= openStep - historyMs / stepMs,
  );
  let complete = { atUnixMs: -Infinity, calls: 0 };
  const points = [...Map.groupBy(rows, ([step]) => step)]
    .sort(([one], [other]) => one - other)
    .map(([step, alike]) => {
      const sum = (at: 1 | 2 | 3 | 4 | 5): number => alike.reduce((all, row) => all + row[at], 0);
      const atUnixMs = (step + 1) * stepMs;
      const calls = completeCalls(alike);
      if (calls !== undefined) complete = { atUnixMs, calls };
      return {
        atUnixMs,
        calls: atUnixMs - complete.atUnixMs <= repeatedCallsMsMax ? complete.calls : sum(1),
        requestsPerSecond: (sum(2) * 1_000) / stepMs,
        errorsPerSecond: (sum(3) * 1_000) / stepMs,
        responseMs: sum(4) === 0 ? null : sum(5) / sum(4),
      };
    });
  return { stepMs, points };
}

/** Returns the calls of one interval, or undefined unless as many processes have counted as each of them has expected. */
function completeCalls(rows: readonly HistoryRow[]): number | undefined {
  const parts = rows.filter((row) => row[6] !== 0);
  const { length } = parts;
  const isComplete = length > 0 && parts.every((row) => (row[6] ?? length) === length);
  return isComplete ? parts.reduce((sum, [, calls]) => sum + calls, 0) : undefined;
}

/**
 * Returns the events that this peer has seen, those that another peer has seen before this one started, and those in
 * the traffic of all peers. The newest event is first.
 */
export function eventsOf(
  own: PeerReport,
  reports: readonly PeerReport[],
  overview: Overview,
): ClusterEvent[] {
  const earlier = reports
    .flatMap((report) => (report === own ? [] : (report.events ?? [])))
    .filter(({ atUnixMs }) => atUnixMs < overview.atUnixMs - own.uptimeMs);
  const moves = (overview.floating?.moves ?? []).map(({ atUnixMs, from, to }): ClusterEvent => ({
    ...{ atUnixMs, kind: 'recovery', severity: 'warning', subject: to },
    text: `the floating addresses moved from ${from} to ${to}`,
  }));
  return [...earlier, ...(own.events ?? []), ...moves, ...trafficEventsOf(reports, overview)]
    .sort((one, other) => one.atUnixMs - other.atUnixMs)
    .slice(-eventsMax)
    .reverse();
}
