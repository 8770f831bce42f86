import type { Unavailability } from '../../base/health.ts';
import { formatHostPort } from '../../base/network.ts';
import { defaultPool } from '../../base/pool.ts';
import type { ServerAddress } from '../../base/server.ts';
import { atOnce, mapInSteps, type Steps } from '../../base/steps.ts';
import { Timer } from '../../base/timer.ts';
import type { Dialogs, ListedCall } from '../../cluster/calls/dialogs.ts';
import type { InstanceFlags } from '../../cluster/state/index.ts';
import {
  instanceNameOf,
  isLiving,
  isOptionalPool,
  livingPeers,
  type ClusterView,
} from '../../cluster/view/index.ts';
import { sharedDigests } from '../config/shared-settings.ts';
import { shownConfig } from '../config/shown.ts';
import { gossipProfiles } from '../../protocol/gossip/limits.ts';
import type { StateAge, Recorder, Sources } from '../../observability/status/check.ts';
import { SettingsLog } from '../../observability/status/checks/settings.ts';
import { SplitKeys, type Split } from '../../observability/status/checks/split-keys.ts';
import { checks } from '../../observability/status/compose.ts';
import { overviewLimits } from '../../observability/status/limits.ts';
import { type Notice } from '../../observability/status/notice.ts';
import type {
  BrokenLink,
  CallCount,
  LocalKnowledge,
  PeerReport,
  ReportQuery,
  ShardReport,
} from '../../observability/status/report.ts';
import { SharedHistory } from '../../observability/status/shared-history.ts';
import { globalShard } from '../../cluster/tables/index.ts';
import { StateLog, type Subject } from '../../observability/status/state-log.ts';
import { TrafficLog } from '../../observability/status/traffic-log.ts';
import { TrafficStates } from '../../observability/status/traffic-states.ts';
import type { Feature } from '../features/feature.ts';
import type { ClusterNode } from './cluster-node.ts';
import { SiteMonitor } from './site-monitor.ts';

const { tickMs, sampleMs, historyStepMs, linkDownMs, listedCallsMax } = overviewLimits;

/** The facts of a report that the core does not have. */
export interface ProcessFacts {
  readonly version: string;
  readonly notices: () => readonly Notice[];
  readonly fileError?: () => string | undefined;
  readonly module?: () => PeerReport['module'];
}

/** The causes that the view has from other peers. They are not findings of this process. */
const secondHandCauses: ReadonlySet<string> = new Set([
  'reported',
  'suspected',
  'returned-request',
]);

/** Builds the recorders of the status checks. */
export function checkRecorders({ config, world, membership }: ClusterNode): Recorder[] {
  const sources: Sources = {
    self: config.name,
    clock: world.clock,
    counters: world.counters,
    log: world.log,
    members: () => membership.members(),
    floating: () => world.sip.floating,
    probe: (port, done) => world.probePort?.(port, done),
    packets: () => world.gossip?.remotePackets,
    gossipIntervalMs: gossipProfiles[config.gossip.profile].probeIntervalMs,
  };
  return checks.flatMap((check) => check.record?.(sources) ?? []);
}

/** Records the traffic and the state changes that this process sees, and writes its report for the cluster overview. */
export class Monitor {
  readonly settings: SettingsLog;
  readonly sharedHistory: SharedHistory;
  readonly #node: ClusterNode;
  readonly #recorders: readonly Feature[];
  readonly #site: SiteMonitor;
  readonly #traffic: TrafficLog;
  readonly #trunkTraffic: TrafficLog;
  readonly #states = new StateLog();
  readonly #trafficStates = new TrafficStates();
  readonly #splitKeys = new SplitKeys();
  readonly #timer: Timer;
  readonly #startedMs: number;
  #facts: ProcessFacts = { version: 'unknown', notices: () => [] };
  /** The start of the current sample as Unix time, in units of `sampleMs`. All peers sample at the same moments. */
  #sample = 0;
  #seenView: ClusterView | undefined;
  #seenStateDigest: string | undefined;

  constructor(node: ClusterNode, features: readonly Feature[]) {
    const { clock } = node.world;
    this.#node = node;
    this.sharedHistory = new SharedHistory(node.tables, node.world.counters);
    this.#site = new SiteMonitor(node);
    this.#recorders = [this.#site, ...features];
    this.settings = new SettingsLog(() => sharedDigests(shownConfig(node.config)), clock.now);
    this.#startedMs = clock.now();
    this.#traffic = new TrafficLog(clock.now());
    this.#trunkTraffic = new TrafficLog(clock.now());
    this.#timer = new Timer(clock, () => this.#tick());
  }

  start(facts: ProcessFacts): void {
    const { clock } = this.#node.world;
    this.#facts = facts;
    this.#sample = Math.floor(clock.unixMs() / sampleMs);
    for (const recorder of this.#recorders) recorder.sample?.(clock.now());
    this.#timer.set(clock.now());
    this.#site.paths.start();
  }

  stop(): void {
    this.#timer.stop();
    this.#site.paths.stop();
  }

  knowledge(): LocalKnowledge {
    const { config, world, view, membership, servers, state } = this.#node;
    this.#watchStates();
    return {
      self: config.name,
      cluster: config.cluster.name,
      unixMs: Math.round(world.clock.unixMs()),
      view: view(),
      members: membership.members(),
      servers: servers.servers,
      splits: () => this.splits(),
      featureNotes: () => this.#recorders.flatMap((it) => it.notes?.() ?? []),
      isRetired: (member) => this.#site.seeds.isRetired(member),
      overrideOf: (instance) => state.instance(instance)?.status,
      forMs: (kind, name) => this.#states.forMs(kind, name, world.clock.now()),
    };
  }

  readonly report = (query: ReportQuery): PeerReport => atOnce(this.reporting(query));

  /** Writes the report in steps. Time may pass between them, so each step reads the clock. */
  *reporting({ hasHistory, hasEvents }: ReportQuery): Steps<PeerReport> {
    const {
      world: { clock, counters },
      sessions,
    } = this.#node;
    for (const entry of counters.requests.all(clock.now())) {
      this.#traffic.read([entry]);
      yield;
    }
    const traffic = this.#traffic.report(clock.now());
    yield;
    // The time in a state must not be that of the previous state.
    this.#watchStates();
    const recorded: Partial<PeerReport> = {};
    const forMs: StateAge = (subject, name) => this.#states.forMs(subject, name, clock.now());
    for (const it of this.#recorders) {
      Object.assign(recorded, it.report?.(clock.now(), forMs));
      yield;
    }
    const shards = yield* mapInSteps(this.#keptInstances(), (name) => this.#shard(name));
    const calls = this.calls();
    yield;
    const nowMs = clock.now();
    const fileError = this.#facts.fileError?.();
    const module = this.#facts.module?.();
    this.#trunkTraffic.read(counters.requests.ofTrunks.all(nowMs));
    return {
      version: this.#facts.version,
      uptimeMs: Math.round(nowMs - this.#startedMs),
      ...this.#application(),
      ...traffic,
      trunkTraffic: this.#trunkTraffic.report(nowMs).traffic,
      calls,
      connections: this.#connections(),
      shards,
      unacknowledged: this.#node.tables.unacknowledgedInstances(),
      unavailable: this.#unavailable(),
      throttled: this.#throttled(),
      ...(fileError === undefined ? {} : { fileError }),
      ...(module && { module }),
      ...(sessions && { sessionRoom: sessions.store.room }),
      settings: this.settings.report(),
      ...this.#links(),
      trunks: [],
      ...recorded,
      findings: this.#facts.notices(),
      ...(hasHistory
        ? {
            history: this.#traffic.history,
            copiedHistory: this.sharedHistory.rows,
            trafficChanges: this.#trafficStates.changes,
          }
        : {}),
      ...(hasEvents ? { events: this.#states.events } : {}),
    };
  }

  /**
   * Returns the calls that this process adds to sums over all processes, as in the history and in Prometheus. The first
   * keeper of a shard counts them and not its owner, because a broken link makes two peers owners.
   */
  calls(): PeerReport['calls'] {
    const { config, tables, tracker } = this.#node;
    const counted = this.#keptInstances().filter((it) => tables.keepersOf(it)[0] === config.name);
    return counted.map((name) => [name, tracker.of(name).size]);
  }

  /** Stops reporting a peer as not running. Returns whether it is a former member, and false if it is running. */
  forgetStoppedPeer(name: string): boolean {
    const processes = this.#node.membership.members().filter((it) => instanceNameOf(it) === name);
    if (processes.some(isLiving)) return false;
    return this.#site.seeds.forget(name) || processes.length > 0;
  }

  splits(): Split[] {
    const { affinity, view, world } = this.#node;
    return this.#splitKeys.list(affinity.keyOverrides.holds, view(), world.clock.now());
  }

  #tick(): void {
    const { affinity, config, view, world } = this.#node;
    const { clock, counters } = world;
    const [nowMs, unixMs] = [clock.now(), clock.unixMs()];
    this.#timer.set(nowMs + tickMs - (unixMs % tickMs));
    this.#watchStates();
    for (const recorder of this.#recorders) recorder.tick?.(nowMs);
    const sample = Math.floor(unixMs / sampleMs);
    if (sample === this.#sample) return;
    const step = Math.floor((this.#sample * sampleMs) / historyStepMs);
    // A process that has been paused must not add its present calls to an earlier interval.
    const endsStep = Math.floor(unixMs / tickMs) * tickMs === (step + 1) * historyStepMs;
    this.#sample = sample;
    this.#traffic.read(counters.requests.all(nowMs));
    this.#traffic.endSample(step, nowMs, endsStep ? this.#callCount() : undefined);
    this.sharedHistory.set(config.name, this.#traffic.history.at(-1)!);
    this.#trunkTraffic.read(counters.requests.ofTrunks.all(nowMs));
    this.#trunkTraffic.endSample(step, nowMs);
    this.#judgeTraffic(nowMs, unixMs);
    this.#splitKeys.scan(affinity.keyOverrides.holds, view(), nowMs);
    for (const recorder of this.#recorders) recorder.sample?.(nowMs);
  }

  #callCount(): CallCount {
    const { tables } = this.#node;
    const counts = this.calls();
    const isCaughtUp = counts.every(([instance]) => tables.isCaughtUp(instance));
    return {
      calls: counts.reduce((sum, [, calls]) => sum + calls, 0),
      processes: isCaughtUp ? tables.keepersOf(globalShard).length : 0,
    };
  }

  #judgeTraffic(nowMs: number, unixMs: number): void {
    const { instances } = this.#node.view();
    const poolOf = (name: string): string | undefined =>
      instances.has(name) ? (instances.get(name)?.pool ?? defaultPool) : undefined;
    this.#trafficStates.update(this.#traffic.report(nowMs), this.#throttled(), poolOf, unixMs);
  }

  /** A window has a size only while its server is late or overloaded. It is full only for moments, which a report would miss. */
  #throttled(): string[] {
    const { world, view } = this.#node;
    const sip = [...world.counters.windows.values()].flatMap((read) => read());
    const http = [...view().instances.keys()].map((instance) => ({
      instance,
      size: world.httpServers.poolOf(instance)?.limit?.size ?? Infinity,
    }));
    return [...sip, ...http].filter(({ size }) => size < Infinity).map(({ instance }) => instance);
  }

  #watchStates(): void {
    const { world, view, life, state } = this.#node;
    // A joining peer learns of all members at once, although they have not changed.
    if (!life.hasJoined) return;
    for (const recorder of this.#recorders) recorder.watch?.(world.clock.now());
    const update = (subject: Subject, states: Iterable<readonly [string, string]>): void =>
      this.#states.update(subject, new Map(states), world.clock.now(), world.clock.unixMs());
    for (const { states } of this.#recorders) if (states) update(states.subject, states.byName);
    update('rules', [[world.rules.digest, 'up']]);
    if (state.announced !== this.#seenStateDigest)
      update(
        'override',
        state.instances().map(({ name, flags }) => [name, overrideText(flags)]),
      );
    this.#seenStateDigest = state.announced;
    const { linksUp, linksDown } = this.#links();
    update('link', [
      ...linksUp.map((peer) => [peer, 'up'] as const),
      ...linksDown.map(({ to }) => [to, 'down'] as const),
    ]);
    if (view() === this.#seenView) return;
    this.#seenView = view();
    const members = this.#node.membership.members().filter(({ announced }) => announced);
    const peers = members.filter((member) => instanceNameOf(member) === member.name);
    update(
      'peer',
      peers.map((peer) => [peer.name, isLiving(peer) ? 'alive' : peer.state]),
    );
    const workers = new Set(members.filter((it) => !peers.includes(it)).map(({ name }) => name));
    update(
      'instance',
      [...view().instances.values()]
        .filter(({ name }) => !workers.has(name))
        .map(({ name, status, health, pool }) => {
          if (status !== 'ready' || health === undefined) return [name, status];
          return [name, isOptionalPool(view(), pool) ? 'absent' : health];
        }),
    );
  }

  #application(): Pick<PeerReport, 'application' | 'isOutOfRotation'> {
    const { application } = this.#node.config;
    const { status } = this.#node.life;
    if (application.kind === 'none')
      return status === 'draining' || status === 'disabled' ? { isOutOfRotation: true } : {};
    if (application.kind !== 'upstream') return { application: {} };
    const text = (address: ServerAddress | undefined): string | undefined =>
      address && formatHostPort(address.host, address.port);
    return { application: { sip: text(application.sip), http: text(application.http) } };
  }

  #shard(instance: string): ShardReport {
    const { config, tables, tracker, affinity, audit, view } = this.#node;
    const dialogs = tracker.of(instance);
    const isOwner = tables.owns(instance);
    const isListed = isOwner && view().instances.get(instance)?.status !== 'ready';
    return {
      instance,
      rank: tables.keepersOf(instance).indexOf(config.name),
      isOwner,
      isCaughtUp: tables.isCaughtUp(instance),
      isComplete: tracker.history.isComplete(instance),
      calls: dialogs.size,
      registrations: affinity.shared.instanceKeys.registrationsAt(instance),
      oldestCalls: isListed ? oldestOf(dialogs) : [],
      unconfirmed: audit.of(instance)?.unconfirmed,
    };
  }

  /** Lists the instances whose shard this process keeps, including empty shards and those of dead peers. */
  #keptInstances(): string[] {
    const { view, membership, servers, tables } = this.#node;
    const ofPeers = membership
      .members()
      .filter(
        ({ name, announced, state }) =>
          announced && (state !== 'left' || view().instances.has(name)),
      )
      .map(instanceNameOf);
    const names = new Set([...ofPeers, ...servers.servers.map(({ name }) => name)]);
    return [...names].filter((name) => tables.keeps(name));
  }

  #connections(): PeerReport['connections'] {
    const { instance, world, servers } = this.#node;
    const remote = servers.servers
      .map(({ name }) => [name, world.httpServers.poolOf(name)?.exchanges ?? 0] as const)
      .filter(([, count]) => count > 0);
    return [[instance, world.application.exchanges], ...remote];
  }

  #unavailable(): PeerReport['unavailable'] {
    const { view, availability, world } = this.#node;
    return [...view().unavailable.keys()].flatMap((name): [string, Unavailability][] => {
      const isDirect = name === view().instance || view().instances.get(name)?.isServer === true;
      const found = isDirect ? availability.check(name) : undefined;
      if (found === undefined || secondHandCauses.has(found.cause)) return [];
      const ofHttp = world.httpServers.poolOf(name)?.healthState?.cause;
      const cause = found.cause === 'http-ejected' ? (ofHttp ?? found.cause) : found.cause;
      return [[name, { health: found.health, cause }]];
    });
  }

  #links(): Pick<PeerReport, 'linksUp' | 'linksDown' | 'missingInbound'> {
    const { config, world, membership } = this.#node;
    const linksUp: string[] = [];
    const linksDown: BrokenLink[] = [];
    const missingInbound: [string, number][] = [];
    for (const { name: to, announced } of livingPeers(membership.members())) {
      if (to === config.name) continue;
      const { failure } = world.links.findings(to);
      const forMs = Math.round(world.clock.now() - (failure?.sinceMs ?? Infinity));
      if (world.links.isUp(to)) linksUp.push(to);
      else if (failure !== undefined && forMs >= linkDownMs)
        linksDown.push({ to, address: announced.link, cause: failure.details, forMs });
      const oneWayMs = membership.differences.oneWayForMs(to);
      if (oneWayMs !== undefined) missingInbound.push([to, Math.round(oneWayMs)]);
    }
    return { linksUp, linksDown, missingInbound };
  }
}

function overrideText({ status, weight }: InstanceFlags): string {
  return weight === undefined ? status : `${status}, weight ${weight}`;
}

function oldestOf(dialogs: Dialogs): ListedCall[] {
  return dialogs.oldest(listedCallsMax).map(dialogs.listed);
}
