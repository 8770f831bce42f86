import { durationText } from '../../../base/time-text.ts';
import { instanceNameOf, isLiving, type AnnouncedMember } from '../../../cluster/view/index.ts';
import type { Check, JudgedPeer } from '../check.ts';
import type { BrokenLink, LocalKnowledge, PeerReport } from '../report.ts';
import type { Reports } from '../reports.ts';
import type { PeerOverview, Problem } from '../shape.ts';
import { byName, conditionOf, findingText, namesText, type Finding } from '../words.ts';
import { processesWithoutGossip } from './gossip.ts';

export const peerCheck: Check = {
  judge: ({ peers }) => ({
    problems: [...peers.flatMap(({ problems }) => problems), ...rotationProblems(peers)],
  }),
};

/** Whether all processes of a peer without an application fail the sprayer's health check. */
function isOutOfRotation(reports: readonly PeerReport[]): boolean {
  return reports.length > 0 && reports.every((report) => report.isOutOfRotation === true);
}

function rotationProblems(peers: readonly JudgedPeer[]): Problem[] {
  const running = peers.filter(({ row }) => row.processes > 0);
  if (running.length === 0 || !running.every(({ reports }) => isOutOfRotation(reports))) return [];
  const text = "all peers are draining, so none passes the sprayer's health check";
  const advice = 'Run "sailring instance enable NAME" for a peer.';
  return [{ severity: 'critical', kind: 'peer', subject: '', text, advice }];
}

type PeerFinding = Finding<PeerOverview['state']>;

/** A link that a peer cannot open. */
interface FailedLink extends BrokenLink {
  readonly from: string;
}

/** Determines the state of each peer from gossip and from the links that all peers report. */
export function judgePeers(known: LocalKnowledge, reports: Reports): JudgedPeer[] {
  const members = known.members.filter(({ announced }) => announced !== undefined);
  const peerOf = new Map(members.map((member) => [member.name, instanceNameOf(member)]));
  const withoutGossip = processesWithoutGossip(reports);
  const links = new LinkMap(members, peerOf, reports, withoutGossip);
  return [...Map.groupBy(members, instanceNameOf)]
    .sort(([one], [other]) => byName(one, other))
    .map(([name, all]) => {
      const processes = all.toSorted((one, other) => byName(one.name, other.name));
      return judgePeer(name, processes, { known, reports, links, peerOf, withoutGossip });
    });
}

/** The broken links of the cluster, as either end reports them. */
class LinkMap {
  readonly from: ReadonlyMap<string, readonly FailedLink[]>;
  readonly to: ReadonlyMap<string, readonly FailedLink[]>;
  /** The peers to which at least one other peer has a working link. */
  readonly reached = new Set<string>();
  /** The reporting peers that cannot open a link to any of several peers. The fault is then at their own end. */
  readonly isolated = new Set<string>();

  constructor(
    members: readonly AnnouncedMember[],
    peerOf: ReadonlyMap<string, string>,
    { byProcess }: Reports,
    withoutGossip: ReadonlySet<string>,
  ) {
    const addresses = new Map(members.map(({ name, announced }) => [name, announced!.link]));
    const nameOf = (process: string): string => peerOf.get(process) ?? process;
    const failed = [...byProcess].flatMap(([process, report]): FailedLink[] => {
      const from = nameOf(process);
      const reached = report.linksUp.map(nameOf).filter((peer) => peer !== from);
      for (const peer of reached) this.reached.add(peer);
      const hasGossip = (other: string): boolean =>
        !withoutGossip.has(process) && !withoutGossip.has(other);
      const outbound = report.linksDown
        .filter(({ to }) => hasGossip(to))
        .map((link) => ({
          ...link,
          from,
          to: nameOf(link.to),
          cause: linkCause(link.cause),
        }));
      if (reached.length === 0 && new Set(outbound.map(({ to }) => to)).size > 1)
        this.isolated.add(from);
      const address = addresses.get(process) ?? '';
      const cause = 'no connection arrives';
      const inbound = report.missingInbound
        .filter(([other]) => !byProcess.has(other) && hasGossip(other))
        .map(([other, forMs]) => ({ from: nameOf(other), to: from, address, cause, forMs }));
      return [...outbound, ...inbound];
    });
    this.from = Map.groupBy(failed, ({ from }) => from);
    const atTarget = failed.filter(({ from }) => !this.isolated.has(from));
    this.to = Map.groupBy(atTarget, ({ to }) => to);
  }
}

/** Shortens the error text of gRPC or of the link to its cause. */
function linkCause(details: string): string {
  if (details.includes('ECONNREFUSED')) return 'connection refused';
  if (/E(?:HOST|NET)UNREACH/u.test(details)) return 'no route to host';
  return details === 'silent' || details.includes('ETIMEDOUT') ? 'connection timed out' : details;
}

interface Context {
  readonly known: LocalKnowledge;
  readonly reports: Reports;
  readonly links: LinkMap;
  readonly peerOf: ReadonlyMap<string, string>;
  readonly withoutGossip: ReadonlySet<string>;
}

function judgePeer(
  name: string,
  processes: readonly AnnouncedMember[],
  context: Context,
): JudgedPeer {
  const { known, links, peerOf } = context;
  const living = processes.filter(isLiving);
  const member = living[0] ?? processes[0]!;
  const reports = living.flatMap((each) => context.reports.byProcess.get(each.name) ?? []);
  const finding =
    gossipFinding(member, reports.length > 0, context) ??
    absence(name, member, reports.length > 0, known) ??
    linkFinding(name, links) ??
    processFinding(processes, reports);
  const linked = reports.flatMap(({ linksUp }) => linksUp.map((to) => peerOf.get(to) ?? to));
  const broken = new Map(links.from.get(name)?.map((link) => [link.to, link]));
  const row: PeerOverview = {
    name,
    ...conditionOf(finding),
    ...processFacts(member, reports[0], known.unixMs),
    processes: living.length,
    isReporting: living.length > 0 && reports.length === living.length,
    linksUp: reports.length === 0 ? null : new Set(linked.filter((to) => to !== name)).size,
    linksDown: [...broken.values()].map(({ to, address, cause, forMs }) => ({
      to,
      address,
      cause,
      forMs,
    })),
  };
  return { member, reports, row, problems: problemsOf(name, finding) };
}

function processFacts(
  member: AnnouncedMember,
  report: PeerReport | undefined,
  unixMs: number,
): Pick<PeerOverview, 'version' | 'uptimeMs' | 'address'> {
  const { epoch, link: address } = member.announced!;
  if (report !== undefined) return { version: report.version, uptimeMs: report.uptimeMs, address };
  const uptimeMs = isLiving(member) ? Math.max(0, unixMs - epoch * 1_000) : null;
  return { version: null, uptimeMs, address };
}

function problemsOf(name: string, finding: PeerFinding): Problem[] {
  const { severity, advice, state } = finding;
  if (severity === 'ok' || advice === undefined) return [];
  const kind = state === 'unreachable' ? 'link' : 'peer';
  return [{ severity, kind, subject: name, text: findingText(`peer ${name}`, finding), advice }];
}

/** Returns the state of a peer that sends no report because gossip is blocked. `gossip.ts` has the problem and its advice. */
function gossipFinding(
  { name, state }: AnnouncedMember,
  isReporting: boolean,
  { known, withoutGossip }: Context,
): PeerFinding | undefined {
  if (isReporting || state === 'left') return undefined;
  if (withoutGossip.has(name))
    return { state: 'unreachable', severity: 'critical', cause: 'no gossip reaches it' };
  if (state !== 'alive' || !withoutGossip.has(known.self)) return undefined;
  return { state: 'up', severity: 'ok', cause: `it sent no report to ${known.self}` };
}

/** Returns the state of a peer that is not running, or that gossip suspects of that. */
function absence(
  name: string,
  member: AnnouncedMember,
  isReporting: boolean,
  known: LocalKnowledge,
): PeerFinding | undefined {
  const { state, address } = member;
  if (state === 'alive' || isReporting) return undefined;
  const forMs = state === 'suspect' ? undefined : known.forMs('peer', name);
  if (state === 'left' || (state === 'dead' && known.isRetired(member)))
    return { state: 'left', severity: 'ok', forMs };
  return {
    state: 'down',
    severity: 'critical',
    forMs,
    cause: `the Sailring process at ${address} stopped responding without a clean shutdown`,
    advice: 'It crashed or was killed, or its host is offline. Check the host and start the peer.',
  };
}

function linkFinding(name: string, links: LinkMap): PeerFinding | undefined {
  const isIsolated = links.isolated.has(name);
  const failed = (isIsolated ? links.from : links.to).get(name) ?? [];
  const [first] = failed;
  if (first === undefined) return undefined;
  const forMs = Math.max(...failed.map((link) => link.forMs));
  if (isIsolated) {
    const cause = `it is running, but cannot open a link to any peer, such as ${first.to} at ${first.address} (${first.cause})`;
    const advice = `Allow outgoing TCP connections from ${name} to the link ports, and compare link.tls.`;
    return { state: 'unreachable', severity: 'critical', forMs, cause, advice };
  }
  const sources = namesText(failed.map(({ from }) => from));
  const text = `${sources} cannot connect to its link port ${first.address} (${first.cause})`;
  const advice = `Open TCP ${first.address} in the firewall, and check link.advertise and link.tls of ${name}.`;
  return links.reached.has(name)
    ? { state: 'up', severity: 'warning', cause: `for ${durationText(forMs)}, ${text}`, advice }
    : {
        state: 'unreachable',
        severity: 'critical',
        forMs,
        cause: `it is running, but ${text}`,
        advice,
      };
}

function processFinding(
  processes: readonly AnnouncedMember[],
  reports: readonly PeerReport[],
): PeerFinding {
  const announced = processes.filter(isLiving).map((member) => member.announced!);
  const dead = processes.filter(({ state }) => state === 'dead').map(({ name }) => name);
  const warning = (state: PeerFinding['state'], cause: string, advice: string): PeerFinding => ({
    state,
    severity: 'warning',
    cause,
    advice,
  });
  if (announced.some(({ isOverloaded }) => isOverloaded)) {
    const cause = 'it lacks CPU time and rejects some new sessions';
    return warning('overloaded', cause, 'Add worker processes or peers.');
  }
  if (dead.length > 0)
    return warning('up', `worker process ${namesText(dead)} has died`, 'Check its log.');
  for (const state of ['joining', 'draining'] as const)
    if (announced.every(({ status }) => status === state)) return { state, severity: 'ok' };
  if (isOutOfRotation(reports))
    return { state: 'draining', severity: 'ok', cause: 'its health check asks for no traffic' };
  if (reports.length === announced.length) return { state: 'up', severity: 'ok' };
  const cause = 'it sent no report, so the figures lack its traffic';
  return warning('up', cause, 'If this persists, check its load and its log.');
}
