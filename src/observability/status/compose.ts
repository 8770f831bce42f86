import type { Steps } from '../../base/steps.ts';
import type { Check, Verdict, Evidence, JudgedPeer } from './check.ts';
import { unconfirmedCallCheck } from './checks/call-counts.ts';
import { engineCheck } from './checks/engines.ts';
import { fileCheck } from './checks/files.ts';
import { floatingCheck } from './checks/floating.ts';
import { gossipCheck } from './checks/gossip.ts';
import { handshakeCheck } from './checks/handshakes.ts';
import { hopCheck } from './checks/hops.ts';
import { judgeInstances, instanceCheck } from './checks/instances.ts';
import { missingAckCheck } from './checks/missing-acks.ts';
import { moduleErrorCheck } from './checks/module-errors.ts';
import { moduleCheck } from './checks/modules.ts';
import { noticeCheck } from './checks/notices.ts';
import { oldReleaseCheck } from './checks/old-releases.ts';
import { pathCheck } from './checks/paths.ts';
import { judgePeers, peerCheck } from './checks/peers.ts';
import { callsOf, isServing, poolCheck, outageCheck } from './checks/pools.ts';
import { rejectionCheck } from './checks/rejections.ts';
import { repairCheck } from './checks/repairs.ts';
import { requestCheck, lesserRequestCheck } from './checks/requests.ts';
import { seedCheck } from './checks/seeds.ts';
import { sessionCheck } from './checks/sessions.ts';
import { settingsCheck } from './checks/settings.ts';
import { splitCheck } from './checks/split-keys.ts';
import { trunkCheck } from './checks/trunks.ts';
import { overviewLimits } from './limits.ts';
import type { LocalKnowledge } from './report.ts';
import { Load, type Reports } from './reports.ts';
import type { InstanceOverview, Overview, Problem, Note } from './shape.ts';
import { namesText } from './words.ts';

const featureCheck: Check = { judge: ({ known }) => ({ notes: known.featureNotes() }) };

/** Problems of one severity are listed in this order, so a cause belongs before its consequences. */
export const checks: readonly Check[] = [
  gossipCheck,
  floatingCheck,
  pathCheck,
  peerCheck,
  engineCheck,
  hopCheck,
  requestCheck,
  instanceCheck,
  sessionCheck,
  rejectionCheck,
  missingAckCheck,
  splitCheck,
  unconfirmedCallCheck,
  poolCheck,
  trunkCheck,
  outageCheck,
  fileCheck,
  settingsCheck,
  seedCheck,
  noticeCheck,
  moduleErrorCheck,
  lesserRequestCheck,
  oldReleaseCheck,
  moduleCheck,
  repairCheck,
  featureCheck,
  handshakeCheck,
];

/** Builds the overview, without its history, from this peer's own knowledge and the reports of all processes. */
export function* composeOverview(known: LocalKnowledge, reports: Reports): Steps<Overview> {
  const peers = judgePeers(known, reports);
  for (const check of checks) check.explain?.(reports);
  const judged = yield* judgeInstances(known, reports, peers);
  const instances = judged.map(({ row }) => row);
  const total = Load.sum(reports.loads.values());
  const { found, notes, sections } = yield* runChecks({
    known,
    reports,
    peers,
    instances: judged,
    total,
  });
  const { pools, trunks, engines, settings, floating, paths } = sections;
  const problems = (['critical', 'warning'] as const).flatMap((severity) =>
    found.filter((problem) => problem.severity === severity),
  );
  return {
    cluster: known.cluster,
    peer: known.self,
    atUnixMs: known.unixMs,
    severity: problems[0]?.severity ?? 'ok',
    summary: summaryOf(instances, peers, problems),
    problems,
    ...(notes.length > 0 && { notes }),
    windowMs: overviewLimits.windowMs,
    totals: { ...total.traffic, calls: callsOf(instances) },
    pools,
    instances,
    trunks,
    ...(engines.length > 0 && { engines }),
    peers: peers.map(({ row }) => row),
    settings,
    ...(floating && { floating }),
    ...(paths.length > 0 && { paths }),
  };
}

type Sections = Verdict &
  Required<Pick<Verdict, 'pools' | 'trunks' | 'engines' | 'settings' | 'paths'>>;

function* runChecks(
  evidence: Evidence,
): Steps<{ found: Problem[]; notes: Note[]; sections: Sections }> {
  const found: Problem[] = [];
  const notes: Note[] = [];
  const settings = { differingKeys: [], notCompared: [] };
  const sections: Sections = { pools: [], trunks: [], engines: [], settings, paths: [] };
  for (const check of checks) {
    yield;
    const verdict = check.judge(evidence, found);
    found.push(...(verdict.problems ?? []));
    notes.push(...(verdict.notes ?? []));
    Object.assign(sections, verdict);
  }
  return { found, notes, sections };
}

function summaryOf(
  instances: readonly InstanceOverview[],
  peers: readonly JudgedPeer[],
  problems: readonly Problem[],
): string {
  const { length } = instances;
  const up = `${instances.filter(isServing).length} of ${length} ${length === 1 ? 'instance' : 'instances'} up`;
  const resting = (['draining', 'disabled', 'joining'] as const).flatMap((state) => {
    const count = instances.filter((row) => row.state === state).length;
    return count === 0 ? [] : [`${count} ${state}`];
  });
  // A peer with an application is among the instances.
  const balancers = peers
    .filter(({ row, reports }) => row.state === 'draining' && reports[0]?.isOutOfRotation === true)
    .map(({ row }) => row.name);
  if (balancers.length > 0) resting.push(`peer ${namesText(balancers)} draining`);
  const others = problems.length - 1;
  const more = others > 0 ? `; ${others} more ${others === 1 ? 'problem' : 'problems'}` : '';
  return `${[up, ...resting].join(', ')}; ${problems[0]?.text ?? 'no problems'}${more}`;
}
