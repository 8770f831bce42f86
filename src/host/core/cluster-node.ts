import { Affinity } from '../../cluster/affinity/affinity.ts';
import { KeySelector } from '../../cluster/affinity/key-selector.ts';
import { Availability } from '../../cluster/availability/availability.ts';
import type { Algorithm } from '../../base/algorithm.ts';
import { CallLimits } from '../../cluster/calls/call-limits.ts';
import { CallTracker } from '../../cluster/calls/call-tracker.ts';
import type { Dialogs } from '../../cluster/calls/dialogs.ts';
import { TrunkCalls } from '../../cluster/calls/trunk-calls.ts';
import {
  answerOf,
  runnerAnswer,
  createMessenger,
  MessageDispatcher,
  type Messenger,
} from '../../cluster/messages/index.ts';
import { Presence } from '../../cluster/presence/index.ts';
import { SharedTables, type TablePeer } from '../../cluster/tables/index.ts';
import {
  instanceNameOf,
  hostsWithoutKeepalived,
  livingPeers,
  traitsOf,
  type ClusterView,
  type LivingPeer,
} from '../../cluster/view/index.ts';
import {
  instanceOf,
  poolHealth,
  poolSettings,
  sessionKeeperOf,
  type Config,
} from '../config/index.ts';
import { remoteSipSettings } from '../config/sections/remote-settings.ts';
import { logReportsRequest, SipLogs } from '../../observability/diagnostics/logs/sip-logs.ts';
import { catalogRequest, SessionCatalog } from '../../sessions/catalog/catalog.ts';
import { DatabaseCatalog } from '../../sessions/catalog/database-catalog.ts';
import { replicationRequest } from '../../sessions/replication/index.ts';
import { SessionRouter } from '../../sessions/replication/session-router.ts';
import { defaultPool } from '../../base/pool.ts';
import { tagOfPool } from '../../protocol/ring/index.ts';
import { SessionDatabase } from '../../sessions/store/session-database.ts';
import { Detours } from '../../cluster/routing/detours.ts';
import { isNamePrivate } from '../../cluster/routing/opaque-names.ts';
import { Stamper } from '../../cluster/routing/stamp.ts';
import { CallAudit } from './call-audit.ts';
import { hostProbeOf } from './host-probe.ts';
import { AdoptedWebServers } from './adopted-web-servers.ts';
import { CallTracking } from './call-tracking.ts';
import { DirectUpstreams } from './direct-upstreams.ts';
import { handoverObstacle } from './handover.ts';
import { Floating } from './floating.ts';
import { LifeCycle } from './life-cycle.ts';
import { Membership } from './membership.ts';
import { OverloadWatch } from './overload-watch.ts';
import { RemoteServers } from './remote-servers.ts';
import { UnlistedServers } from './unlisted-servers.ts';
import { ServerRampUp } from './server-ramp-up.ts';
import { SharedState } from './shared-state.ts';
import type { World } from './world.ts';
import { countsCalls } from '../../proxy/sip-proxy/trunks/limits/settings.ts';

/**
 * The subsystems that SIP and HTTP share, and the notifications between them. No subsystem calls back while it is being
 * constructed, so a callback may refer to a subsystem that is built later.
 */
export class ClusterNode {
  /** The running configuration. A reload replaces its sections in place. */
  readonly config: Config;
  readonly world: World;
  /** The name of the instance that this peer or worker process serves. */
  readonly instance: string;
  readonly stamper: Stamper;
  readonly messenger: Messenger;
  readonly detours: Detours;
  readonly dispatcher: MessageDispatcher;
  readonly state: SharedState;
  readonly presence: Presence;
  readonly upstreams: DirectUpstreams;
  readonly servers: RemoteServers;
  readonly membership: Membership;
  readonly tables: SharedTables;
  readonly affinity: Affinity;
  readonly keySelector: KeySelector;
  readonly tracker: CallTracker;
  readonly tracking: CallTracking;
  readonly audit: CallAudit;
  readonly trunkCalls: TrunkCalls;
  /** The calls of the local instance. */
  readonly dialogs: Dialogs;
  readonly calls: CallLimits;
  readonly availability: Availability;
  /**
   * Routes requests to replicated sessions. It is undefined unless the application is an embedded module or stores
   * session values in its peer.
   */
  readonly sessions: SessionRouter | undefined;
  /** The values and alarms of a module's sessions; undefined if they stay in replicated memory. */
  readonly database: SessionDatabase | undefined;
  /** Lists and changes the sessions of the whole cluster; undefined unless the application is an embedded module. */
  readonly catalog: SessionCatalog | undefined;
  readonly life: LifeCycle;
  readonly overload: OverloadWatch;
  /** Writes the call records and the SIP lines of the access log; undefined if both are off. */
  readonly sipLogs: SipLogs | undefined;
  /** Undefined unless `sip.floating` is set. */
  readonly floating: Floating | undefined;
  /** The other living peers by name. */
  #peers: ReadonlyMap<string, LivingPeer> = new Map();
  #isStopped = false;
  readonly #unlisted: UnlistedServers;
  readonly #rampUp: ServerRampUp;
  readonly #adoptedWeb: AdoptedWebServers;

  readonly view = (): ClusterView => this.membership.view;

  /** Returns the SIP load-balancing algorithm of a pool. The pool's own setting comes first, then a runtime override, then `sip.algorithm`. */
  readonly algorithm = (pool?: string): Algorithm =>
    poolSettings(this.config, pool)?.sip?.algorithm ??
    this.state.policy.algorithm ??
    this.config.sip.algorithm;

  constructor(config: Config, world: World) {
    const { clock, counters, log, epoch, random } = world;
    const { view, algorithm } = this;
    const instance = instanceOf(config);
    const links = (): World['links'] => world.links;
    const messenger = createMessenger(links, () => view().level);
    const common = { config, instance, clock, counters, log, view, links, messenger };
    this.detours = new Detours({ ...common, now: clock.now });
    const hasJoined = (): boolean => this.life.hasJoined;
    const healthChanged = (name: string): void => this.healthChanged(name);
    // With a single attempt no request fails over, so the connections must stay too.
    const isHttpDown = (name: string): true | undefined =>
      config.http.retries.attemptsMax > 1 && world.httpServers.poolOf(name)?.isDown === true
        ? true
        : undefined;
    const hasRules = (): boolean => world.rules.keys.hasRules;
    const hasWorkers = config.others !== undefined && config.application.kind === 'upstream';
    this.config = config;
    this.world = world;
    this.instance = instance;
    this.messenger = messenger;
    this.dispatcher = new MessageDispatcher(counters);
    this.sipLogs = sipLogsOf(config, world);
    this.stamper = new Stamper(config.stamps.keys, (name) => isNamePrivate(view(), name));
    this.state = new SharedState({
      ...common,
      random,
      store: world.stateStore,
      hasJoined,
      gossip: () => this.membership,
      onFlags: (flags) => this.life.order(flags ?? { status: 'enabled' }),
      onRules: (rules) => world.rules.activate(rules?.text),
      onPolicy: () => this.membership.startConverging(),
      onInstances: () => this.servers.stateChanged(),
      onPins: (pins) => {
        this.keySelector.setPins(pins);
        this.affinity.pin(this.keySelector);
        this.sessions?.store.viewChanged();
        this.membership.startConverging();
      },
    });
    const refreshSoon = (): void =>
      void clock.schedule(clock.now(), () => this.#isStopped || this.membership.refresh());
    this.#adoptedWeb = new AdoptedWebServers({
      clock,
      http: () => world.httpServers,
      healthOf: (pool) => poolHealth(config, pool),
      onProbed: (name, isReached) => {
        refreshSoon();
        if (!isReached) this.#reportUnreachable(name);
      },
    });
    const presence = (this.presence = new Presence(this, hostProbeOf(world), refreshSoon));
    this.upstreams = new DirectUpstreams({
      instance,
      isLinked: (peer) => world.links.isUp(peer),
      hasEnded: (peer) => world.links.hasEnded(peer),
      // The next server can go on with stored session values, so these sessions need not wait.
      absent:
        config.application.kind === 'upstream' && config.application.proxyKeep === true
          ? undefined
          : presence.absent,
      web: this.#adoptedWeb,
      longWaitMsOf: (pool) => this.longWaitMsOf(pool),
      self: config.name,
      sip: () => world.sipServers,
      now: world.clock.now,
      onCutOff: refreshSoon,
      overrideOf: (name) => this.state.instance(name)?.status,
      healthOf: (name) => this.availability.localHealth(name),
      nodesOf: (name) => remoteSipSettings(config, name, false).extraServerNodes,
      extentOf: (name) => this.availability.localExtent(name),
      isHttpDown,
      withShares: (servers) => this.#rampUp.withShares(servers),
    });
    this.servers = new RemoteServers({
      ...common,
      state: this.state,
      members: () => this.membership.members(),
      unlisted: () => this.#unlisted,
      hasJoined,
      onChange: (servers) => {
        world.httpServers.setServers(servers);
        this.calls.serversChanged(servers);
        this.upstreams.serversChanged(servers);
        this.membership.refresh();
      },
    });
    this.overload = new OverloadWatch(config, world, () => this.membership.announce());
    this.floating =
      config.sip.floating &&
      new Floating({
        self: config.name,
        world,
        members: () => this.membership.members(),
        isYielding: () => this.isYielding,
        announce: () => {
          if (world.gossip !== undefined) this.membership.announce();
        },
      });
    this.membership = new Membership({
      config,
      world,
      stamper: this.stamper,
      messenger,
      state: this.state,
      absent: presence.absent,
      upstreams: this.upstreams,
      tables: () => this.tables,
      condition: () => ({
        ...traitsOf({
          health: this.availability.localHealth(instance),
          extent: this.availability.localExtent(instance),
          isHttpDown: isHttpDown(instance),
        }),
        ...(this.life.isHandingOver && { isHandingOver: true }),
        ...(this.overload.readiness.isAnnounced && { isOverloaded: true }),
        floatingSince: this.floating?.heldSince,
        // keepalived checks only the first worker process.
        hasKeepalived: config.name === instance ? this.floating?.hasKeepalived : undefined,
      }),
      onView: () => {
        presence.silences.viewChanged();
        this.floating?.membersChanged();
        this.keySelector.review();
        this.affinity.viewChanged();
        this.tracking.viewChanged();
        this.sessions?.viewChanged();
      },
      onPeers: (living) => this.#peersChanged(living),
    });
    const { application } = config;
    const hasSipServer = application.kind === 'upstream' && application.sip !== undefined;
    const tables = (this.tables = new SharedTables({
      ...common,
      self: {
        name: config.name,
        instance,
        isSelfContained: !hasSipServer && config.instance === undefined,
      },
      isActive: (peer) => this.#isActive(peer),
      awayPeers: () => presence.awayPeers(),
      isResuming: presence.own.isResuming,
      onCopied: () => this.membership.checkJoin(),
    }));
    const isInCluster = (): boolean => hasJoined() && this.membership.minority === undefined;
    this.#unlisted = new UnlistedServers({
      ...common,
      tables,
      onChange: () => this.servers.membersChanged(),
    });
    this.#rampUp = new ServerRampUp({ ...common, tables, isInCluster, onChange: refreshSoon });
    const { dispatcher } = this;
    const affinity = (this.affinity = new Affinity({
      ...{ ...common, tables, dispatcher },
      self: { name: config.name, epoch },
      peers: () => [...this.#peers.keys()],
      isAlive: (peer, started) =>
        started === (peer === config.name ? epoch : this.#peers.get(peer)?.announced.epoch),
      returnedUnixMs: (name) => this.tracker.history.returnedUnixMs(name),
      isUnverified: (name) => this.audit.isUnverified(name),
      haveClocksDiffered: () => this.membership.clocks.haveDiffered,
      followsRegistrations: () => hasRules() && config.sip.registrationAffinity,
      mayServeHttp: (name) =>
        view().instances.get(name)?.isServer !== true ||
        world.httpServers.poolOf(name) !== undefined,
      isShuttingDown: () => this.life.leftMs > 0,
      isRetiring: (name) => {
        const { status, health, isServer = false } = view().instances.get(name) ?? {};
        const isLeaving = status === 'draining' || status === 'disabled';
        const isOrdered = this.state.instance(name)?.status === status;
        return isLeaving && !isOrdered && !isServer && health !== 'gone';
      },
    }));
    this.keySelector = new KeySelector({
      base: () => world.rules.keys,
      mergesSimilarKeys: () => config.rules.mergeSimilarKeys,
      onChange: () => this.membership.startConverging(),
    });
    const tracker = (this.tracker = new CallTracker({
      ...{ ...common, tables },
      coverage: hasWorkers ? 'some' : 'all',
      keysOf: (name) => affinity.keysOf(name),
      hasRules,
      mayBatch: () => !this.life.isStopping && !config.trunks.some(countsCalls),
      opaqueNames: this.stamper.opaqueNames,
      onRestart: (name) => this.audit.serverChanged(name),
      onReturn: (name) => {
        affinity.shared.rescan();
        this.audit.serverChanged(name);
      },
      onClosedReport: (name) => this.tracking.confirmClosed(name),
      onTrunkCallEnded: (change) => this.trunkCalls.ended(change),
      onTrunkCall: (change) => this.trunkCalls.changed(change),
    }));
    this.trunkCalls = new TrunkCalls({ ...common, tables, tracker });
    const dialogs = (this.dialogs = tracker.own);
    const { membership } = this;
    this.calls = new CallLimits({ ...common, tables, tracker, algorithm, onChange: healthChanged });
    this.tracking = new CallTracking(this);
    this.audit = new CallAudit(this);
    this.availability = new Availability({
      ...common,
      checkSipServer: (name) => world.sipServers?.check(name),
      isHttpEjected: (name) => world.httpServers.poolOf(name)?.health === 'avoided',
      isHttpDraining: (name) => world.httpServers.poolOf(name)?.isDraining === true,
      isFull: (name) => this.calls.isFull(name),
      hasHarmfulDifference: () => membership.differences.isHarmful,
      changed: healthChanged,
    });
    const isUpstream = application.kind === 'upstream';
    if (sessionKeeperOf(application) !== undefined) {
      const { keyOverrides } = this.affinity;
      const options = { ...common, isUpstream, epoch, cluster: membership, keyOverrides, dialogs };
      this.sessions = new SessionRouter({ ...options, detours: this.detours });
    }
    this.database =
      world.sessionStore &&
      new SessionDatabase({
        driver: world.sessionStore,
        name: config.name,
        poolTag: tagOfPool(config.pool ?? defaultPool),
        idleMs: idleMsIn(config),
        clock,
        counters,
        log,
      });
    this.catalog = catalogOf(this);
    this.life = new LifeCycle({
      ...common,
      dialogs,
      exchanges: () => world.application.exchanges + (this.sessions?.forwarded.size ?? 0),
      served: () => dialogs.requests,
      hasOtherWorker: () =>
        membership.otherWorkers.some(({ announced }) => announced?.status === 'ready'),
      handoverObstacle: () =>
        handoverObstacle(config, view(), membership.members(), world.rules.keys.hasRules),
      handOverSessions: (stage) => this.sessions?.store.handOver(stage) === true,
      unsavedSessions: () => world.application.sessions?.unsaved ?? 0,
      strandedSessions: () => this.sessions?.store.room.stranded ?? 0,
      announce: (status) => membership.announce(status),
      turnAway: (isLeaving) => world.turnAway(isLeaving),
    });
    this.#subscribe();
  }

  /**
   * Whether readiness probes should fail. A draining worker process still reports ready while another worker process on
   * the same ports is ready, because a probe cannot address a single process.
   */
  get isUnready(): boolean {
    const { life, membership, world } = this;
    const isLeaving = life.status !== 'ready' && !membership.isCovered;
    if (isLeaving || this.overload.readiness.isUnready) return true;
    return membership.isUnready || world.rules.status().isOverdue;
  }

  /**
   * Whether clients can use another peer instead of this one, even for the BYE of a call that this peer has
   * record-routed. That needs a shared address, and another peer that is neither joining nor draining.
   */
  get isReplaceable(): boolean {
    const { name: self, others = [], sip } = this.config;
    const own = new Set([self, ...others.map(({ name }) => name)]);
    const lacking = hostsWithoutKeepalived(this.membership.members());
    // A peer without an application always announces `disabled`.
    const isServing = ({ name, address, announced: { status } }: LivingPeer): boolean =>
      !own.has(name) && !lacking.has(address) && (status === 'ready' || status === 'disabled');
    const isShared = sip.publicAddress !== undefined || sip.floating !== undefined;
    return isShared && livingPeers(this.membership.members()).some(isServing);
  }

  /** Whether this peer is draining or disabled, and another peer can take its floating addresses over. */
  get isYielding(): boolean {
    const { life, membership } = this;
    return life.hasJoined && life.status !== 'ready' && !membership.isCovered && this.isReplaceable;
  }

  /** Must be called when a link to a peer has come up. */
  peerUp(peer: string): void {
    this.presence.peerUp(peer);
    if (this.upstreams.takeKept(peer))
      this.messenger.notify(peer, { kind: 'server-adopted', instance: peer });
    this.membership.peerUp();
    this.tables.peerUp(peer);
    this.audit.peersChanged();
    this.sessions?.store.linkUp(peer);
  }

  /** Must be called when an availability source has a new result for an instance. */
  healthChanged(instance: string): void {
    this.tracking.healthChanged(instance);
    this.membership.healthChanged(instance);
  }

  /**
   * Stops the timers of the subsystems, except those of `life` and `state`. The peer stops `life` before all other
   * subsystems, and `state` after them.
   */
  stop(): void {
    this.#isStopped = true;
    this.#adoptedWeb.stop();
    const { affinity, calls, availability, sessions, servers, membership } = this;
    for (const each of [affinity, calls, availability, sessions, servers, membership]) each?.stop();
    for (const each of [this.tables, this.tracking, this.#unlisted]) each.stop();
    this.#rampUp.timer.stop();
    this.audit.stop();
    this.catalog?.listings.stop();
    this.overload.stop();
    this.sipLogs?.stop();
    this.floating?.stop();
  }

  #subscribe(): void {
    const { dispatcher, membership, sipLogs, catalog, sessions } = this;
    const store = sessions?.store;
    dispatcher.on('server-adopted', () => membership.skipRampUp());
    dispatcher.on('web-unreachable', ({ peer }) => this.life.webServerUnreachable(peer));
    dispatcher.answer('read-clock', () => answerOf(String(this.world.clock.unixMs())));
    dispatcher.answer('find-primary', (query) => answerOf(store?.findPrimary(query), query.digest));
    dispatcher.answer('begin-request', (query) => runnerAnswer(sessions?.running.witness(query)));
    dispatcher.on('request-ended', (report) => sessions?.running.witnessEnd(report));
    dispatcher.serve(replicationRequest, sessions && ((message) => sessions.receive(message)));
    dispatcher.serve(catalogRequest, catalog && ((order) => catalog.serve(order)));
    dispatcher.serve(logReportsRequest, (batch) => sipLogs?.receive(batch) ?? false);
  }

  #reportUnreachable(instance: string): void {
    for (const [name, peer] of this.#peers) {
      if (instanceNameOf(peer) === instance)
        this.messenger.notify(name, { kind: 'web-unreachable', peer: this.config.name });
    }
  }

  #isActive(peer: string): boolean {
    if (peer === this.config.name) return this.life.hasJoined;
    const isJoining = this.#peers.get(peer)?.announced.status === 'joining';
    return !isJoining && this.view().unavailable.get(peer)?.cause !== 'suspected';
  }

  /** Returns the time for which sessions wait for the absent sidecar peer of a pool. */
  longWaitMsOf(pool: string | undefined): number {
    return poolHealth(this.config, pool).pauseMs;
  }

  #peersChanged(living: readonly LivingPeer[]): void {
    this.overload.peersChanged(living);
    this.sipLogs?.peersChanged(living);
    const others = living.filter(({ name }) => name !== this.config.name);
    const { level } = this.view();
    this.tables.setLevel(level);
    const before = this.#peers;
    this.#peers = new Map(others.map((peer) => [peer.name, peer]));
    this.presence.peersChanged([...this.#peers.keys()]);
    const hasRestarted = ({ name, announced }: LivingPeer): boolean =>
      before.get(name)?.announced.epoch !== announced.epoch;
    if (this.tables.setPeers(others.map(tablePeerOf)) || others.some(hasRestarted)) {
      this.affinity.shared.peersChanged();
      this.database?.membersChanged();
      this.audit.peersChanged();
    }
    this.servers.membersChanged();
    this.state.membersChanged(
      living.flatMap(({ name, announced: { stateDigest: digest } }) =>
        name === this.config.name || digest === undefined ? [] : [{ name, digest }],
      ),
    );
    this.world.rules.membersChanged(
      living.map(({ name, announced: { epoch, status, rulesDigest: rules } }) => ({
        name,
        epoch,
        status,
        rules,
      })),
    );
  }
}

export function idleMsIn({ application }: Config): number | undefined {
  return application.kind === 'embedded' ? application.idleMs : undefined;
}

/** Only the first worker process announces the address of the SIP server. */
function tablePeerOf(peer: LivingPeer): TablePeer {
  const { applications, isFurtherWorker } = peer.announced;
  const isSelfContained = applications.length === 0 && isFurtherWorker !== true;
  return { name: peer.name, instance: instanceNameOf(peer), isSelfContained };
}

function catalogOf(node: ClusterNode): SessionCatalog | undefined {
  const { config, world, view, sessions: router, membership } = node;
  const { application } = config;
  if (router === undefined || application.kind !== 'embedded') return undefined;
  const { clock, counters, random, epoch, sessionStore: driver } = world;
  const { idleMs } = application;
  return new SessionCatalog({
    ...{ clock, counters, random, epoch, view, router },
    links: () => world.links,
    isInMinority: () => membership.minority !== undefined,
    failedPeers: () =>
      membership
        .members()
        .flatMap(({ name, state, announced }) =>
          state === 'dead' && announced?.sessions === 'module' ? name : [],
        ),
    access: () => world.application.sessions,
    database: driver && new DatabaseCatalog({ driver, idleMs, unixMs: clock.unixMs, random }),
  });
}

function sipLogsOf({ name }: Config, world: World): SipLogs | undefined {
  const { records: outputs = {}, epoch, clock, counters } = world;
  if (outputs.access === undefined && outputs.calls === undefined) return undefined;
  return new SipLogs({ self: { name, epoch }, outputs, clock, counters, links: () => world.links });
}
