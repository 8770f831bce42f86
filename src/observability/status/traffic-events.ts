import type { PeerReport, RecordedEvent, TrafficState } from './report.ts';
import type { Overview } from './shape.ts';

const meanings = {
  failing: ['failure', 'critical', 'is failing'],
  slow: ['failure', 'warning', 'is slow'],
  normal: ['recovery', 'ok', 'responds normally again'],
} as const;

const worstFirst = ['failing', 'slow'] as const;

/**
 * Returns an event for each change in the worst state that any process has found in an instance's traffic. If a problem
 * shows only in the sum of all reports, the instance's row in the overview supplies the event.
 */
export function trafficEventsOf(
  reports: readonly PeerReport[],
  overview: Overview,
): RecordedEvent[] {
  const changes = reports
    .flatMap(({ trafficChanges = [] }, process) =>
      trafficChanges.map((it) => [...it, process] as const),
    )
    .sort(([one], [other]) => one - other);
  const events: RecordedEvent[] = [];
  const latest = new Map<string, { state: TrafficState; atUnixMs: number }>();
  const record = (atUnixMs: number, subject: string, state: TrafficState): void => {
    if (state === (latest.get(subject)?.state ?? 'normal')) return;
    latest.set(subject, { state, atUnixMs });
    const [kind, severity, text] = meanings[state];
    events.push({ atUnixMs, kind, severity, subject, text: `instance ${subject} ${text}` });
  };
  for (const [instance, own] of Map.groupBy(changes, ([, name]) => name)) {
    const byProcess = new Map<number, TrafficState>();
    for (const [atUnixMs, , state, process] of own) {
      const states = new Set(byProcess.set(process, state).values());
      record(atUnixMs, instance, worstFirst.find((each) => states.has(each)) ?? 'normal');
    }
  }
  for (const { name, state, forMs = 0 } of overview.instances) {
    if (state !== 'failing' && state !== 'slow') continue;
    record(Math.max(overview.atUnixMs - forMs, latest.get(name)?.atUnixMs ?? 0), name, state);
  }
  return events;
}
