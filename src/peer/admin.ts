import type { Logger } from 'pino';
import {
  AdminServer,
  configPages,
  explainPages,
  instancesPages,
  keyPages,
  pinsPages,
  policyPages,
  poolsStatus,
  poolWarnings,
  rulesPages,
  statePages,
  tracePages,
  warningsOf,
  withLinks,
  type ExplainSource,
  type PeerStatus,
} from '../admin/index.ts';
import { callsSource } from '../admin/overview/call-counts.ts';
import { overviewPages, overviewSource } from '../admin/overview/cluster-overview.ts';
import { noticesOf } from '../admin/warnings.ts';
import { packageVersion } from '../cli/package.ts';
import { memberStatus } from '../cluster/view/index.ts';
import type { Core } from '../core/core.ts';
import { explain, locateText } from '../diagnostics/explain/index.ts';
import { missingPoolWarnings, servedPools } from '../diagnostics/missing-pools.ts';
import { ClusterTrace } from '../diagnostics/trace/cluster-trace.ts';
import type { GrpcLinks } from '../io/link/index.ts';
import { isUdpBatched } from '../io/udp/index.ts';
import type { CertificateWatch } from './certificate-watch.ts';
import type { GossipIo } from './gossip-io.ts';
import type { Reload } from './reload.ts';
import type { PeerRules } from './rules.ts';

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
}

/** Creates the admin server, and connects each of its routes to the subsystem that serves it. */
export function createAdmin(peer: AdministeredPeer): AdminServer {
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
  const calls = callsSource(
    () => core.monitor.knowledge(),
    () => overview({ hasHistory: false }),
  );
  core.monitor.start({
    version: packageVersion(),
    notices: () => noticesOf(statusOf(peer), peerWarnings(peer)),
  });
  const source = {
    instanceNames: () => view().instances.keys(),
    status: () => statusOf(peer),
    counters,
    ...(config.others === undefined ? {} : { others: config.others }),
    httpWindows: () => core.http.pipeline.windows.status(),
    countedCalls: () => core.monitor.calls(),
    splits: () => core.monitor.splits(),
    measureLinks: (): void => links.measure(),
    drain: (): void => life.drain(),
    undrain: (): void => life.undrain(),
    handover: (): string | undefined => life.handOver(),
    routes: [
      ...overviewPages(overview),
      ...keyPages(peer.gossipIo.keys, audit),
      ...rulesPages(state, rules, audit, (file) =>
        missingPoolWarnings(rules.document && { ...rules.document, file }, servedPools(view())),
      ),
      ...instancesPages(state, instances, audit, core.servers, calls),
      ...policyPages(state, audit),
      ...pinsPages(state, view, audit),
      ...statePages(state),
      ...explainPages(explainer),
      ...tracePages(new ClusterTrace(trace)),
      ...configPages(peer.reloader, audit),
    ],
  };
  return new AdminServer(config.admin, source, audit);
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
  return ring.members.length > 0 && ring.members.every(({ name }) => isDown(name));
}

/** Returns the warnings about this peer's own rules, health checks, certificates and discovery. */
function peerWarnings({ core, rules, certificates, gossipIo }: AdministeredPeer): string[] {
  const { pools = [] } = poolsStatus(core.view());
  // A listed pool without instances has its own warning, so the rules that name it get none.
  const listed = new Set([...servedPools(core.view()), ...pools.map(({ name }) => name)]);
  const instances = [core.instance, ...core.servers.servers.map(({ name }) => name)];
  return [
    ...missingPoolWarnings(rules.document, listed).map((line) => line.replace(': warning: ', ': ')),
    ...instances.flatMap((name) => core.world.httpServers.poolOf(name)?.warning ?? []),
    ...certificates.warnings(),
    ...gossipIo.warnings,
  ];
}

function readinessFlags(core: Core): Partial<PeerStatus> {
  const { config, membership } = core;
  return {
    ...(membership.isCovered ? { isCovered: true } : {}),
    ...(core.overload.readiness.isUnready ? { isOverloaded: true } : {}),
    ...(areAllServersDown(core) ? { areAllServersDown: true } : {}),
    ...(config.http.unavailableHost && { hasUnavailableHost: true }),
  };
}

function statusOf(peer: AdministeredPeer): PeerStatus {
  const { core, links, rules, certificates, gossipIo } = peer;
  const { config, world, life, membership } = core;
  const { minority, view } = membership;
  const differences = membership.differences.list;
  const sessions = core.sessions?.store.status;
  const drain = life.progress();
  const { monitor } = core.sip.trunks;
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
    ...(sessions && { sessions }),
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
    certificates: certificates.status(),
    warnings: warningsOf({
      config,
      servers: core.servers.servers,
      sip: world.sipServers,
      http: { healthOf: (instance) => world.httpServers.poolOf(instance)?.health },
      rules: rules.status(),
      differences,
      more: [...poolWarnings(poolsStatus(view).pools), ...peerWarnings(peer), ...monitor.warnings],
    }),
    addresses: { ...peer.bound },
  };
}
