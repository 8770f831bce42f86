import type { Logger } from 'pino';
import {
  AdminServer,
  callPages,
  configPages,
  enginePages,
  explainPages,
  instancesPages,
  keyPages,
  pinsPages,
  policyPages,
  rulesPages,
  type ApiBody,
  statePages,
  tracePages,
  type ExplainSource,
  type PeerStatus,
} from '../admin/index.ts';
import type { CallsSource } from '../admin/call-pages.ts';
import { inSlices } from '../admin/time-slices.ts';
import { overviewPages } from '../admin/overview-pages.ts';
import { sessionPages } from '../admin/session-pages.ts';
import { trialPages } from '../admin/trial-pages.ts';
import { callsSource } from '../../observability/status/checks/call-counts.ts';
import { overviewSource } from '../../observability/status/cluster-overview.ts';
import { packageVersion } from '../package.ts';
import { lacksVrrpSocket } from '../io/vrrp-socket.ts';
import { instanceNameOf, livingPeers, memberStatus } from '../../cluster/view/index.ts';
import type { Core } from '../core/core.ts';
import {
  explain,
  forwardedLocation,
  locateText,
} from '../../observability/diagnostics/explain/index.ts';
import { missingPoolWarnings, servedPools } from '../../observability/diagnostics/missing-pools.ts';
import { overviewLimits } from '../../observability/status/limits.ts';
import { ClusterTrace } from '../../observability/diagnostics/trace/cluster-trace.ts';
import { AdminTokenFile } from './admin-token-file.ts';
import type { FeatureDefinition } from '../features/feature.ts';
import type { HostedFeatures } from './hosted-features.ts';
import { mismatchesOf, noticesOf, statusOf, warningsOf, type ReportedPeer } from './peer-status.ts';
import type { Reload } from './reload.ts';
import { tryDraft } from './rule-trial.ts';
import type { SprayerWatch } from './sprayer-watch.ts';

/** The parts of a running peer that the admin API reads and changes. */
export interface AdministeredPeer extends ReportedPeer {
  readonly log: Logger;
  readonly reloader: Reload;
  readonly hosted: Pick<HostedFeatures, 'routes'>;
  readonly sprayer: Pick<SprayerWatch, 'checked'>;
  nextToken(): string | undefined;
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
    explain: async (text, source, listener) => {
      const known = core.explainable();
      return known
        ? explain(text, source, known, listener)
        : 'this peer is still starting; try again in a moment';
    },
    locate: (key, pool) =>
      forwardedLocation(
        locateText(core.keySelector.keys.spellingOf(key), pool, view(), core.affinity.keyOverrides),
        core,
      ),
  };
  const trace = { self: config.name, clock, counters, links, members, view, local: core.trace };
  const overview = overviewSource({ clock, counters, links, monitor: core.monitor, run: inSlices });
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
    warnings: () => inSlices(warningsOf(peer)),
    counters,
    ...(config.others === undefined ? {} : { others: config.others }),
    httpWindows: () => core.http.pipeline.windows.status(),
    countedCalls: () => core.monitor.calls(),
    splits: () => core.monitor.splits(),
    featureOf: (definition: FeatureDefinition) => core.features.of(definition),
    overview: () => (exportsProblems(core) ? overview({ hasHistory: false }) : undefined),
    measureLinks: (): void => links.measure(),
    floatingChecked: (): void => {
      if (core.floating !== undefined && !lacksVrrpSocket())
        core.floating.checks.checked(clock.now());
    },
    readinessChecked: (client: string, isReady: boolean): void =>
      peer.sprayer.checked(client, isReady, clock.now()),
    nextToken: () => peer.nextToken(),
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
      ...peer.hosted.routes,
      ...callPages(callsSourceOf(core), audit),
      ...sessionPages({ catalog: core.catalog, view, keys: () => core.keySelector.keys }, audit),
      ...enginePages(core.features.media, overview, audit),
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

/** Only the first few peers export the problems of the cluster, so that the cost of scrapes grows linearly with its size. */
function exportsProblems({ config, membership }: Core): boolean {
  return livingPeers(membership.members())
    .filter(({ announced }) => !announced.isFurtherWorker)
    .map(({ name }) => name)
    .sort()
    .slice(0, overviewLimits.problemExportersMax)
    .includes(config.name);
}
