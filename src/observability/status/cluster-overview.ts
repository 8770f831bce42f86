import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { atOnce, type StepRunner, type Steps } from '../../base/steps.ts';
import type { RequestLinks } from '../../cluster/messages/index.ts';
import { livingPeers } from '../../cluster/view/index.ts';
import { composeOverview } from './compose.ts';
import { eventsOf, historyOf } from './history.ts';
import { overviewLimits } from './limits.ts';
import { reportRequest, type LocalKnowledge, type PeerReport, type ReportQuery } from './report.ts';
import { Reports } from './reports.ts';
import type { Overview, OverviewSource, Problem } from './shape.ts';

/*
 * The cluster overview answers "is anything wrong, and where?" from any peer.
 *
 * This file collects a report from every process (`report.ts`), and `reports.ts` adds them up. `compose.ts` gives each
 * peer and instance one state, runs the checks in `checks/`, and ranks their problems. A process that does not report in
 * time is judged from gossip alone.
 */

export interface OverviewParts {
  readonly clock: Clock;
  readonly counters: Counters;
  readonly links: RequestLinks;
  readonly monitor: {
    knowledge(): LocalKnowledge;
    reporting(query: ReportQuery): Steps<PeerReport>;
  };
  /** Runs the work that grows with the number of instances. By default it runs without a pause. */
  readonly run?: StepRunner;
}

interface Gathered {
  readonly overview: Promise<Overview>;
  /** The time until which the overview is reused. It is Infinity while the reports are being collected. */
  untilMs: number;
}

/** Returns a source that shares one gathering among all requests, so that more viewers cause no more queries. */
export function overviewSource(parts: OverviewParts): OverviewSource {
  const cache = new Map<boolean, Gathered>();
  return ({ hasHistory }) => {
    const { now } = parts.clock;
    const cached = cache.get(hasHistory);
    if (cached !== undefined && now() < cached.untilMs) return cached.overview;
    const reports = new Reports();
    const { cacheMsMin, cacheMsPerRow } = overviewLimits;
    const gathered: Gathered = {
      untilMs: Infinity,
      overview: gather(parts, reports, hasHistory).finally(() => {
        gathered.untilMs = now() + Math.max(cacheMsMin, reports.rows * cacheMsPerRow);
      }),
    };
    cache.set(hasHistory, gathered);
    return gathered.overview;
  };
}

/**
 * Returns the warnings of `/status` and `/readyz`, which must respond without querying other peers. They are those
 * problems of the overview that the report of this process shows alone.
 */
export function* ownWarnings(known: LocalKnowledge, report: PeerReport): Steps<string[]> {
  const reports = new Reports();
  yield* reports.add(known.self, report);
  const checked = new Set(report.unavailable.map(([instance]) => instance));
  const isOwn = ({ kind, subject }: Problem): boolean => {
    if (kind === 'instance') return checked.has(subject);
    return kind === 'pool' ? subject !== '' : kind !== 'peer' && kind !== 'requests';
  };
  const { problems } = yield* composeOverview(known, reports);
  return problems
    .filter(isOwn)
    .map(({ text, advice }) => (advice === undefined ? text : `${text}. ${advice}`));
}

const withoutPause: StepRunner = (steps) => Promise.resolve(atOnce(steps));

async function gather(
  parts: OverviewParts,
  reports: Reports,
  hasHistory: boolean,
): Promise<Overview> {
  const { monitor, run = withoutPause } = parts;
  const { self, members } = monitor.knowledge();
  // The peer that has run longest has the oldest events.
  const others = livingPeers(members)
    .filter(({ name }) => name !== self)
    .sort((one, other) => one.announced.epoch - other.announced.epoch);
  function* addOwn(): Steps<void> {
    yield* reports.add(self, yield* monitor.reporting({ hasHistory, hasEvents: hasHistory }));
  }
  // The reports are added one after another, the own one first, because some checks depend on their order.
  let added = run(addOwn());
  const asked = others.map(async ({ name }, at) => {
    const report = await ask(parts, name, { hasHistory, hasEvents: hasHistory && at === 0 });
    if (report !== undefined) await (added = added.then(() => run(reports.add(name, report))));
  });
  await Promise.all([added, ...asked]);
  const known = monitor.knowledge();
  const overview = await run(composeOverview(known, reports));
  if (!hasHistory) return overview;
  const all = [...reports.byProcess.values()];
  const events = eventsOf(reports.byProcess.get(self)!, all, overview);
  return { ...overview, history: historyOf(reports.byProcess, known.unixMs), events };
}

async function ask(
  { links, clock, counters }: OverviewParts,
  peer: string,
  query: ReportQuery,
): Promise<PeerReport | undefined> {
  const reply = reportRequest.ask(links, clock, peer, query, overviewLimits.reportTimeoutMs);
  if (reply === undefined) return undefined;
  const report = await reply;
  if (report === undefined) counters.count('overview_reports', 'unanswered');
  return report;
}
