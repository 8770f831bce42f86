import type { Algorithm } from '../../base/algorithm.ts';
import type { Affinity } from '../../cluster/affinity/affinity.ts';
import type { KeySelector } from '../../cluster/affinity/key-selector.ts';
import type { Availability } from '../../cluster/availability/availability.ts';
import type { CallLimits } from '../../cluster/calls/call-limits.ts';
import type { CallTracker } from '../../cluster/calls/call-tracker.ts';
import type { Dialogs } from '../../cluster/calls/dialogs.ts';
import type { TrunkCalls } from '../../cluster/calls/trunk-calls.ts';
import {
  answerOf,
  runnerAnswer,
  MessageDispatcher,
  type Messenger,
} from '../../cluster/messages/index.ts';
import { Presence } from '../../cluster/presence/index.ts';
import { Detours } from '../../cluster/routing/detours.ts';
import { isNamePrivate } from '../../cluster/routing/opaque-names.ts';
import { Stamper } from '../../cluster/routing/stamp.ts';
import type { SharedTables } from '../../cluster/tables/index.ts';
import {
  hostsWithoutKeepalived,
  livingPeers,
  type ClusterView,
  type LivingPeer,
} from '../../cluster/view/index.ts';
import { logReportsRequest, type SipLogs } from '../../observability/diagnostics/logs/sip-logs.ts';
import { catalogRequest, type SessionCatalog } from '../../sessions/catalog/catalog.ts';
import { replicationRequest } from '../../sessions/replication/index.ts';
import type { SessionRouter } from '../../sessions/replication/session-router.ts';
import type { SessionDatabase } from '../../sessions/store/session-database.ts';
import { poolHealth, poolSettings, type Config } from '../config/index.ts';
import { buildCalls } from './assembly/calls.ts';
import { commonOf, type LaterParts } from './assembly/inputs.ts';
import {
  buildAvailability,
  buildFloating,
  buildInstances,
  type Instances,
} from './assembly/instances.ts';
import { buildAffinity, buildKeySelector } from './assembly/keys.ts';
import { buildLife } from './assembly/life.ts';
import { Reactions } from './assembly/reactions.ts';
import { buildCatalog, buildDatabase, buildSessions } from './assembly/sessions.ts';
import { buildSipLogs, buildState, buildTables } from './assembly/sharing.ts';
import type { CallAudit } from './call-audit.ts';
import type { CallTracking } from './call-tracking.ts';
import type { DirectUpstreams } from './direct-upstreams.ts';
import type { Floating } from './floating.ts';
import { hostProbeOf } from './host-probe.ts';
import type { LifeCycle } from './life-cycle.ts';
import type { Membership } from './membership.ts';
import { OverloadWatch } from './overload-watch.ts';
import type { RemoteServers } from './remote-servers.ts';
import type { SharedState } from './shared-state.ts';
import type { World } from './world.ts';

/**
 * The parts of a peer that SIP and HTTP share. The constructor lists them, and `assembly/` has their options.
 *
 * A part gets the earlier parts that it uses. It reaches a later one in two ways: it reports a change to `Reactions`, or
 * queries one of the `LaterParts`. Only `Presence` reads later parts from the node itself; `PresenceFacts` lists them.
 *
 * The order of construction is behaviour, because parts define their shared tables and set their first timers in it.
 */
export class ClusterNode {
  /** The running configuration. A reload replaces its sections in place. */
  readonly config: Config;
  readonly world: World;
  /** The name of the instance that this peer or worker process serves. */
  readonly instance: string;
  readonly messenger: Messenger;
  readonly dispatcher: MessageDispatcher;
  readonly detours: Detours;
  readonly stamper: Stamper;
  /** Writes the call records and the SIP lines of the access log; undefined if both are off. */
  readonly sipLogs: SipLogs | undefined;
  readonly overload: OverloadWatch;
  readonly state: SharedState;
  readonly presence: Presence;
  readonly tables: SharedTables;
  /** Undefined unless `sip.floating` is set. */
  readonly floating: Floating | undefined;
  readonly upstreams: DirectUpstreams;
  readonly membership: Membership;
  readonly servers: RemoteServers;
  readonly keySelector: KeySelector;
  readonly affinity: Affinity;
  readonly tracker: CallTracker;
  /** The calls of the local instance. */
  readonly dialogs: Dialogs;
  readonly trunkCalls: TrunkCalls;
  readonly calls: CallLimits;
  readonly tracking: CallTracking;
  readonly audit: CallAudit;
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
  readonly #reactions = new Reactions(this);
  readonly #instances: Instances;

  readonly view = (): ClusterView => this.membership.view;

  /** Returns the SIP load-balancing algorithm of a pool. The pool's own setting comes first, then a runtime override, then `sip.algorithm`. */
  readonly algorithm = (pool?: string): Algorithm =>
    poolSettings(this.config, pool)?.sip?.algorithm ??
    this.state.policy.algorithm ??
    this.config.sip.algorithm;

  /** Returns the time for which sessions wait for the absent sidecar peer of a pool. */
  readonly longWaitMsOf = (pool: string | undefined): number =>
    poolHealth(this.config, pool).pauseMs;

  readonly #later: LaterParts = {
    membership: () => this.membership,
    tracker: () => this.tracker,
    audit: () => this.audit,
    availability: () => this.availability,
    life: () => this.life,
  };

  constructor(config: Config, world: World) {
    const { view, algorithm, longWaitMsOf } = this;
    const reactions = this.#reactions;
    const common = commonOf({ config, world, view, later: this.#later, reactions });
    this.config = config;
    this.world = world;
    this.instance = common.instance;
    this.messenger = common.messenger;

    // 1. The parts that are built from no other part.
    this.dispatcher = new MessageDispatcher(world.counters);
    this.detours = new Detours({ ...common, now: world.clock.now });
    this.stamper = new Stamper(config.stamps.keys, (name) => isNamePrivate(view(), name));
    this.sipLogs = buildSipLogs(common);
    this.overload = new OverloadWatch(config, world, reactions.overloadChanged);
    this.floating = buildFloating(common, () => this.isYielding);
    const { dispatcher, detours, stamper, overload, floating } = this;

    // 2. What this peer shares with the other peers, and whether it reaches them.
    this.state = buildState(common);
    this.presence = new Presence(this, hostProbeOf(world), reactions.viewOutdated);
    this.tables = buildTables(common, this.presence);
    const { state, presence, tables } = this;
    const basics = { dispatcher, stamper, state, presence, tables };

    // 3. The members and the servers, which make up the view.
    this.#instances = buildInstances(common, { ...basics, overload, floating, longWaitMsOf });
    const { upstreams, membership, servers } = this.#instances;
    this.upstreams = upstreams;
    this.membership = membership;
    this.servers = servers;

    // 4. The routing keys.
    this.keySelector = buildKeySelector(common);
    this.affinity = buildAffinity(common, { dispatcher, state, tables, membership });

    // 5. The calls, and the instances that accept new ones.
    const ofCalls = buildCalls(common, { ...basics, servers, affinity: this.affinity, algorithm });
    this.tracker = ofCalls.tracker;
    this.dialogs = ofCalls.tracker.own;
    this.trunkCalls = ofCalls.trunkCalls;
    this.calls = ofCalls.calls;
    this.tracking = ofCalls.tracking;
    this.audit = ofCalls.audit;
    this.availability = buildAvailability(common, membership, this.calls);
    const { dialogs, affinity } = this;

    // 6. The sessions.
    this.sessions = buildSessions(common, { detours, membership, affinity, dialogs });
    this.database = buildDatabase(common);
    this.catalog = buildCatalog(common, membership, this.sessions);

    // 7. The life cycle, whose drain waits for the calls and the sessions.
    this.life = buildLife(common, { membership, dialogs, sessions: this.sessions });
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
    this.#reactions.linkUp(peer);
  }

  /** Must be called when an availability source has a new result for an instance. */
  healthChanged(instance: string): void {
    this.#reactions.healthChanged(instance);
  }

  /**
   * Stops the timers of the subsystems, except those of `life` and `state`. The peer stops `life` before all other
   * subsystems, and `state` after them.
   */
  stop(): void {
    const { sipLogs, overload, floating, tables, affinity, calls, tracking, audit } = this;
    const { availability, sessions, catalog } = this;
    for (const each of [this.#reactions, affinity, calls, availability, sessions, this.#instances])
      each?.stop();
    for (const each of [tables, tracking, audit, catalog?.listings, overload, sipLogs, floating])
      each?.stop();
  }

  /** Connects the messages from other peers to the parts that handle them. */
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
}
