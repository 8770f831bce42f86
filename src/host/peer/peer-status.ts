import type { Steps } from '../../base/steps.ts';
import { poolsStatus, withLinks, type PeerStatus } from '../admin/index.ts';
import { storeNotices, storeStatus } from '../admin/store-status.ts';
import { clusterNotices, type ClusterNotice } from '../admin/notices.ts';
import { ownWarnings } from '../../observability/status/cluster-overview.ts';
import { isOptionalHttpServer, memberStatus } from '../../cluster/view/index.ts';
import type { Core } from '../core/core.ts';
import { missingPoolWarnings, servedPools } from '../../observability/diagnostics/missing-pools.ts';
import { plainNotice, type Notice } from '../../observability/status/notice.ts';
import type { GrpcLinks } from '../io/link/index.ts';
import { isUdpBatched } from '../io/udp/index.ts';
import type { CertificateWatch } from './certificate-watch.ts';
import type { GossipIo } from './gossip-io.ts';
import type { PeerRules } from './rules.ts';

/* Composes the status and the notices of one process from its parts. */

/** A component of the peer. If it has `notices`, `sailring status` shows them. */
export interface NoticeSource {
  notices?(): readonly Notice[];
}

/** The parts of a running peer that its status describes. */
export interface ReportedPeer {
  readonly core: Core;
  readonly rules: PeerRules;
  readonly links: GrpcLinks;
  readonly gossipIo: GossipIo;
  readonly certificates: CertificateWatch;
  /** The addresses that the peer has bound; undefined until all sockets are bound. */
  readonly bound: object | undefined;
  readonly noticeSources: readonly NoticeSource[];
}

export function mismatchesOf({ core, rules }: ReportedPeer): ClusterNotice[] {
  const { minority, differences } = core.membership;
  const { name } = core.config;
  return clusterNotices({ name, rules: rules.status(), minority, differences: differences.list });
}

/** Returns the given mismatches, the problems of the own rules and health checks, and the notices of all components. */
export function noticesOf(
  { core, rules, noticeSources }: ReportedPeer,
  mismatches: readonly ClusterNotice[],
): Notice[] {
  const { pools = [] } = poolsStatus(core.view());
  // A listed pool without instances has its own warning, so the rules that name it get none.
  const listed = new Set([...servedPools(core.view()), ...pools.map(({ name }) => name)]);
  // The warning of a probe lasts until the next response, which an optional server may not send for weeks.
  const instances = [core.instance, ...core.servers.servers.map(({ name }) => name)].filter(
    (name) => !isOptionalHttpServer(core.view(), name),
  );
  const sentences = [
    ...mismatches.map(({ text }) => text),
    ...missingPoolWarnings(rules.document, listed).map((line) => line.replace(': warning: ', ': ')),
    ...instances.flatMap((name) => core.world.httpServers.poolOf(name)?.warning ?? []),
  ];
  return [
    ...storeNotices(core.config, core.database?.status),
    ...sentences.map(plainNotice),
    ...noticeSources.flatMap((it) => it.notices?.() ?? []),
  ];
}

export function* warningsOf(peer: ReportedPeer): Steps<string[]> {
  const { monitor } = peer.core;
  const report = yield* monitor.reporting({ hasHistory: false, hasEvents: false });
  yield;
  const mismatches = mismatchesOf(peer).filter(({ isReason }) => isReason !== true);
  return yield* ownWarnings(monitor.knowledge(), {
    ...report,
    findings: noticesOf(peer, mismatches),
  });
}

function readinessFlags(core: Core): Partial<PeerStatus> {
  const { config, membership } = core;
  return {
    ...(membership.isCovered ? { isCovered: true } : {}),
    ...(core.overload.readiness.isUnready ? { isOverloaded: true } : {}),
    ...(core.tables.isOutdated ? { isOutdated: true } : {}),
    ...(areAllServersDown(core) ? { areAllServersDown: true } : {}),
    ...(config.http.unavailableHost && { hasUnavailableHost: true }),
  };
}

/** Returns the body of `GET /status` without its warnings. The readiness probes rest on it too. */
export function statusOf(peer: ReportedPeer): PeerStatus {
  const { core, links, rules, certificates, gossipIo } = peer;
  const { config, world, life, membership } = core;
  const { minority, view } = membership;
  const differences = membership.differences.list.map(({ kind, peer: other, text, isHarmful }) => ({
    kind,
    peer: other,
    text,
    isHarmful,
  }));
  const store = core.sessions?.store;
  const drain = life.progress();
  const { monitor } = core.features.trunks;
  const media = core.features.media.status;
  return {
    name: config.name,
    state: life.status,
    ...(core.floating && {
      floating: { isHeld: core.floating.heldSince !== undefined, isYielding: core.isYielding },
    }),
    ...readinessFlags(core),
    ...(drain && { drain }),
    calls: core.dialogs.size,
    exchanges: world.application.exchanges,
    keysInUse: core.affinity.keysOf(core.instance).size,
    ...(store && { sessions: store.status, sessionRoom: store.room }),
    ...storeStatus(config, core.database?.status),
    udp: isUdpBatched ? 'batched' : 'single',
    members: withLinks(membership.members().map(memberStatus), config.name, (it) => links.isUp(it)),
    level: view.level,
    ring: { version: view.ring.version, members: view.ring.members },
    ...poolsStatus(view),
    health: gossipIo.agent?.health ?? 0,
    differences,
    ...(minority && { minority }),
    clusterState: core.state.status,
    rules: rules.status(),
    trunks: monitor.status,
    ...(media && { media }),
    certificates: certificates.status(),
    addresses: { ...peer.bound },
  };
}

/**
 * Whether the servers of all instances on the ring are down. An instance counts as down only if neither its SIP server
 * nor its HTTP server works. A server that only rejects new sessions does not count as down: the sprayer would remove
 * every peer, and so cut off the calls that the server still has.
 */
function areAllServersDown({ view, world: { sipServers, httpServers } }: Core): boolean {
  const { ring, instances } = view();
  const isDown = (name: string): boolean =>
    instances.get(name)?.health === 'gone' &&
    [sipServers?.healthOf(name), httpServers.poolOf(name)?.health].every(
      (it = 'gone') => it === 'gone',
    );
  const members = ring.members.filter(({ name }) => !isOptionalHttpServer(view(), name));
  return members.length > 0 && members.every(({ name }) => isDown(name));
}
