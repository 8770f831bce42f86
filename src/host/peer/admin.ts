import type { Logger } from 'pino';
import {
  AdminServer,
  banPages,
  callPages,
  configPages,
  enginePages,
  explainPages,
  instancesPages,
  keyPages,
  pinsPages,
  policyPages,
  poolsStatus,
  rulesPages,
  type ApiBody,
  statePages,
  tracePages,
  withLinks,
  type ExplainSource,
  type PeerStatus,
} from '../admin/index.ts';
import type { CallsSource } from '../admin/call-pages.ts';
import { overviewPages } from '../admin/overview-pages.ts';
import { sessionPages } from '../admin/session-pages.ts';
import { storeNotices, storeStatus } from '../admin/store-status.ts';
import { trialPages } from '../admin/trial-pages.ts';
import { callsSource } from '../../observability/status/checks/call-counts.ts';
import { clusterNotices, type ClusterNotice } from '../admin/notices.ts';
import { overviewSource, ownWarnings } from '../../observability/status/cluster-overview.ts';
import { packageVersion } from '../package.ts';
import { lacksVrrpSocket } from '../io/vrrp-socket.ts';
import {
  isOptionalHttpServer,
  instanceNameOf,
  livingPeers,
  memberStatus,
} from '../../cluster/view/index.ts';
import type { Core } from '../core/core.ts';
import { explain, locateText } from '../../observability/diagnostics/explain/index.ts';
import { missingPoolWarnings, servedPools } from '../../observability/diagnostics/missing-pools.ts';
import { overviewLimits } from '../../observability/status/limits.ts';
import { plainNotice, type Notice } from '../../observability/status/notice.ts';
import { ClusterTrace } from '../../observability/diagnostics/trace/cluster-trace.ts';
import type { GrpcLinks } from '../io/link/index.ts';
import { isUdpBatched } from '../io/udp/index.ts';
import { AdminTokenFile } from './admin-token-file.ts';
import type { CertificateWatch } from './certificate-watch.ts';
import type { GossipIo } from './gossip-io.ts';
import type { Reload } from './reload.ts';
import { tryDraft } from './rule-trial.ts';
import type { PeerRules } from './rules.ts';

/** A component of the peer. If it has `notices`, `sailring status` shows them. */
export interface NoticeSource {
  notices?(): readonly Notice[];
}

/** The parts of a running peer that the admin API reads and changes. */
export interface AdministeredPeer {
  readonly core: Core;
  readonly log: Logger;
  readonly rules: PeerRules;
  readonly links: GrpcLinks;
  readonly gossipIo: GossipIo;
  readonly reloader: Reload;
  readonly certificates: CertificateWatch;
  /** The addresses that the peer has bound; undefined until all sockets are bound. */
  readonly bound: object | undefined;
  readonly noticeSources: readonly NoticeSource[];
}

/** Creates the admin server, and connects each of its routes to the subsystem that serves it. */
export function createAdmin(
  peer: AdministeredPeer,
  dataFolder = peer.core.config.dataDir,
): AdminServer {
  const { core, log, links, rules } = peer;
  const { config, state, life, membership, view } = core;
  const { counters, clock } = core.world;
  const audit = (message: string): void => log.info(message);
  const members = (): ReturnType<typeof membership.members> => membership.members();
  const instances = (): PeerStatus['members'] =>
    members()
      .map(memberStatus)
      .filter(({ instance }) => instance === undefined);
  const explainer: ExplainSource = {
    explain: async (text, source) => {
      const known = core.explainable();
      return known
        ? explain(text, source, known)
        : 'this peer is still starting; try again in a moment';
    },
    locate: (key, pool) =>
      locateText(core.keySelector.keys.spellingOf(key), pool, view(), core.affinity.keyOverrides),
  };
  const trace = { self: config.name, clock, counters, links, members, view, local: core.trace };
  const overview = overviewSource({ clock, counters, links, monitor: core.monitor });
  const calls = callsSource(() => overview({ hasHistory: false }));
  core.monitor.start({
    version: packageVersion(),
    notices: () => noticesOf(peer, mismatchesOf(peer)),
    fileError: () => peer.reloader.fileError,
    module: () => peer.reloader.module,
  });
  const source = {
    instanceNames: () => view().instances.keys(),
    status: () => statusOf(peer),
    counters,
    ...(config.others === undefined ? {} : { others: config.others }),
    httpWindows: () => core.http.pipeline.windows.status(),
    countedCalls: () => core.monitor.calls(),
    splits: () => core.monitor.splits(),
    bans: () => core.bans(),
    overview: () => (exportsProblems(core) ? overview({ hasHistory: false }) : undefined),
    measureLinks: (): void => links.measure(),
    floatingChecked: (): void => {
      if (core.floating !== undefined && !lacksVrrpSocket())
        core.floating.checks.checked(clock.now());
    },
    drain: (): void => life.drain(),
    undrain: (): void => life.undrain(),
    handover: (): string | undefined => life.handOver(),
    routes: [
      ...overviewPages(overview),
      ...keyPages(peer.gossipIo.keys, audit),
      ...rulesPages(state, rules, audit, {
        peers: () => rulesAtPeers(peer),
        poolWarnings: (file) =>
          missingPoolWarnings(rules.document && { ...rules.document, file }, servedPools(view())),
      }),
      ...trialPages((order) => tryDraft(core, rules, order), counters),
      ...instancesPages(state, instances, audit, core.servers, calls, (name) =>
        core.monitor.forgetStoppedPeer(name),
      ),
      ...policyPages(state, audit),
      ...pinsPages(state, view, audit),
      ...banPages(core.sip.bans, audit),
      ...callPages(callsSourceOf(core), audit),
      ...sessionPages({ catalog: core.catalog, view, keys: () => core.keySelector.keys }, audit),
      ...enginePages(core.sip.media, overview, audit),
      ...statePages(state),
      ...explainPages(explainer),
      ...tracePages(new ClusterTrace(trace)),
      ...configPages(peer.reloader, audit),
    ],
  };
  return new AdminServer(config.admin, source, audit, new AdminTokenFile(dataFolder));
}

/** A peer has the rules when all its worker processes have them. */
function rulesAtPeers({ core, rules }: AdministeredPeer): ApiBody<'Rules'>['peers'] {
  const byPeer = Map.groupBy(livingPeers(core.membership.members()), instanceNameOf);
  return Array.from(byPeer, ([name, processes]) => ({
    name,
    hasRules: processes.every(({ announced: { rulesDigest, stateDigest } }) =>
      rules.isFollowedBy(rulesDigest, stateDigest === core.state.announced),
    ),
  })).sort((one, other) => one.name.localeCompare(other.name));
}

export function callsSourceOf(core: Core): CallsSource {
  const { config, world, view, membership, tables, keySelector, audit } = core;
  return {
    ...{ clock: world.clock, links: world.links, view, apply: audit.apply },
    otherPeers: () =>
      livingPeers(membership.members()).flatMap(({ name }) => (name === config.name ? [] : name)),
    trunkNames: () => config.trunks.map(({ name }) => name),
    instanceNames: () => [...new Set([...view().instances.keys(), ...tables.keptInstances()])],
    spellingOf: (key) => keySelector.keys.spellingOf(key),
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

/** Only the first few peers export the problems of the cluster, so that the cost of scrapes grows linearly with its size. */
function exportsProblems({ config, membership }: Core): boolean {
  return livingPeers(membership.members())
    .filter(({ announced }) => !announced.isFurtherWorker)
    .map(({ name }) => name)
    .sort()
    .slice(0, overviewLimits.problemExportersMax)
    .includes(config.name);
}

function mismatchesOf({ core, rules }: AdministeredPeer): ClusterNotice[] {
  const { minority, differences } = core.membership;
  const { name } = core.config;
  return clusterNotices({ name, rules: rules.status(), minority, differences: differences.list });
}

/** Returns the given mismatches, the problems of the own rules and health checks, and the notices of all components. */
function noticesOf(
  { core, rules, noticeSources }: AdministeredPeer,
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

function warningsOf(peer: AdministeredPeer): string[] {
  const { monitor } = peer.core;
  const known = monitor.knowledge();
  const mismatches = mismatchesOf(peer).filter(({ isReason }) => isReason !== true);
  return ownWarnings(known, {
    ...monitor.report({ hasHistory: false, hasEvents: false }),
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

function statusOf(peer: AdministeredPeer): PeerStatus {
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
  const { monitor } = core.sip.trunks;
  const media = core.sip.media.status;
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
    // Most readers, such as the health check of a sprayer, do not need the warnings.
    get warnings(): string[] {
      return warningsOf(peer);
    },
    addresses: { ...peer.bound },
  };
}
