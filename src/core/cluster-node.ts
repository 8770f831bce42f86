import { Affinity } from '../affinity/affinity.ts';
import { formerKeysRequest } from '../affinity/former-keys.ts';
import { KeySelector } from '../affinity/key-selector.ts';
import { Availability } from '../availability/availability.ts';
import type { Algorithm } from '../base/algorithm.ts';
import { CallLimits } from '../calls/call-limits.ts';
import { Dialogs } from '../calls/dialogs.ts';
import { featureLevels } from '../cluster/features.ts';
import {
  answerOf,
  createMessenger,
  MessageDispatcher,
  type Messenger,
} from '../cluster/messages/index.ts';
import { livingPeers, type ClusterView, type LivingPeer } from '../cluster/view/index.ts';
import { instanceOf, type Config } from '../config/index.ts';
import { logReportsRequest, SipLogs } from '../diagnostics/logs/sip-logs.ts';
import { replicationRequest } from '../replication/index.ts';
import { SessionRouter } from '../replication/session-router.ts';
import { Stamper } from '../routing/stamp.ts';
import { DirectUpstreams } from './direct-upstreams.ts';
import { handoverObstacle } from './handover.ts';
import { Floating } from './floating.ts';
import { LifeCycle } from './life-cycle.ts';
import { Membership } from './membership.ts';
import { OverloadWatch } from './overload-watch.ts';
import { RemoteServers } from './remote-servers.ts';
import { SharedState } from './shared-state.ts';
import type { World } from './world.ts';
import { poolSettings } from '../config/index.ts';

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
  readonly dispatcher: MessageDispatcher;
  readonly state: SharedState;
  readonly upstreams: DirectUpstreams;
  readonly servers: RemoteServers;
  readonly membership: Membership;
  readonly affinity: Affinity;
  readonly keySelector: KeySelector;
  /** The calls of the local instance. */
  readonly dialogs: Dialogs;
  readonly calls: CallLimits;
  readonly availability: Availability;
  /**
   * Routes requests to replicated sessions. It is undefined unless the application is an embedded module or stores
   * session values in its peer.
   */
  readonly sessions: SessionRouter | undefined;
  readonly life: LifeCycle;
  readonly overload: OverloadWatch;
  /** Writes the call records and the SIP lines of the access log; undefined if both are off. */
  readonly sipLogs: SipLogs | undefined;
  /** Undefined unless `sip.floating` is set. */
  readonly floating: Floating | undefined;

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
    const hasJoined = (): boolean => this.life.hasJoined;
    const healthChanged = (name: string): void => this.membership.healthChanged(name);
    this.config = config;
    this.world = world;
    this.instance = instance;
    this.messenger = messenger;
    this.dispatcher = new MessageDispatcher(counters);
    this.sipLogs = sipLogsOf(config, world);
    this.stamper = new Stamper(config.stamps.keys);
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
    this.upstreams = new DirectUpstreams({
      self: config.name,
      instance,
      sip: () => world.sipServers,
      now: world.clock.now,
      onCutOff: () => void world.clock.schedule(world.clock.now(), () => this.membership.refresh()),
      isLinked: (peer) => world.links.isUp(peer),
      hasEnded: (peer) => world.links.hasEnded(peer),
      isDisabled: (name) => this.state.instance(name)?.status === 'disabled',
      isDrained: (name) => this.state.instance(name)?.status === 'draining',
      healthOf: (name) => this.availability.localHealth(name),
    });
    this.servers = new RemoteServers({
      ...common,
      state: this.state,
      members: () => this.membership.members(),
      healthOf: (name) => this.membership.healthOf(name),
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
      state: this.state,
      upstreams: this.upstreams,
      health: () => this.availability.localHealth(instance),
      isOverloaded: () => this.overload.readiness.isAnnounced,
      isHandingOver: () => this.life.isHandingOver,
      floatingSince: () => this.floating?.heldSince,
      onView: () => {
        this.floating?.membersChanged();
        this.keySelector.review();
        this.affinity.viewChanged();
        this.sessions?.viewChanged();
      },
      onPeers: (living) => this.#peersChanged(living),
    });
    this.affinity = new Affinity({
      ...common,
      dispatcher: this.dispatcher,
      hasRules: () => world.rules.keys.hasRules,
      hasRegistrationAffinity: () => config.sip.registrationAffinity,
      mayServeHttp: (name) =>
        view().instances.get(name)?.isServer !== true ||
        world.httpServers.poolOf(name) !== undefined,
      isShuttingDown: () => this.life.leftMs > 0,
    });
    this.keySelector = new KeySelector({
      ...common,
      base: () => world.rules.keys,
      level: () => view().level,
      mergesSimilarKeys: () => config.rules.mergeSimilarKeys,
      hasServers: () =>
        config.application.kind === 'upstream' ||
        [...view().instances.values()].some((it) => it.isServer ?? it.applications.length > 0),
      digestsInUse: (registrationMsMin) => [
        ...this.affinity.digestsInUse(registrationMsMin),
        ...(this.sessions?.store.keys() ?? []),
      ],
    });
    const notifyWorkers = (call: string, dialog: string): void => {
      const message = { kind: 'dialog-ended', instance, call, dialog } as const;
      for (const { name } of this.membership.otherWorkers) messenger.notify(name, message);
    };
    const hasWorkers = config.others !== undefined && config.application.kind === 'upstream';
    this.dialogs = new Dialogs(
      () => counters.count('dialogs_forgotten', 'calls-full'),
      this.affinity.keysOf(instance),
      hasWorkers ? notifyWorkers : undefined,
    );
    const { dialogs, membership } = this;
    this.calls = new CallLimits({ ...common, dialogs, algorithm, onChange: healthChanged });
    this.availability = new Availability({
      ...common,
      checkSipServer: (name) => world.sipServers?.check(name),
      isHttpEjected: (name) => world.httpServers.poolOf(name)?.health === 'avoided',
      isFull: (name) => this.calls.isFull(name),
      hasHarmfulDifference: () => membership.differences.isHarmful,
      changed: healthChanged,
    });
    const { application } = config;
    const isUpstream = application.kind === 'upstream';
    if (isUpstream ? application.proxyKeep === true : application.kind === 'embedded') {
      const { keyOverrides } = this.affinity;
      const options = { ...common, isUpstream, epoch, cluster: membership, keyOverrides, dialogs };
      this.sessions = new SessionRouter(options);
    }
    this.life = new LifeCycle({
      ...common,
      dialogs,
      exchanges: () => world.application.exchanges,
      served: () => dialogs.requests,
      hasOtherWorker: () =>
        membership.otherWorkers.some(({ announced }) => announced?.status === 'ready'),
      handoverObstacle: () =>
        handoverObstacle(config, view(), membership.members(), world.rules.keys.hasRules),
      handOverSessions: (isDraining) => this.sessions?.store.handOver(isDraining),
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
    // A peer without an application always announces `disabled`.
    const isServing = ({ name, announced: { status } }: LivingPeer): boolean =>
      !own.has(name) && (status === 'ready' || status === 'disabled');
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
    if (this.upstreams.takeKept(peer))
      this.messenger.notify(peer, { kind: 'server-adopted', instance: peer });
    this.membership.peerUp();
    this.affinity.peerUp(peer);
    this.keySelector.formerKeys.peerUp(peer);
    this.sessions?.store.linkUp(peer);
    this.calls.countExchange.peerUp();
  }

  /**
   * Stops the timers of the subsystems, except those of `life` and `state`. The peer stops `life` before all other
   * subsystems, and `state` after them.
   */
  stop(): void {
    const { affinity, calls, availability, sessions, servers, membership } = this;
    for (const each of [affinity, calls, availability, sessions, servers, membership]) each?.stop();
    this.keySelector.stop();
    this.overload.stop();
    this.sipLogs?.stop();
    this.floating?.stop();
  }

  #subscribe(): void {
    const { dispatcher, dialogs, membership, keySelector, sipLogs, world } = this;
    const { countExchange } = this.calls;
    const store = this.sessions?.store;
    dispatcher.on('server-adopted', () => membership.skipRampUp());
    dispatcher.on('dialog-ended', ({ call, dialog }) =>
      dialogs.endedElsewhere(call, dialog, world.clock.now()),
    );
    dispatcher.on('call-count', (count) => countExchange.receiveCount(count));
    dispatcher.on('call-event', ({ event, instance }) =>
      countExchange.receiveEvent(event, instance),
    );
    dispatcher.answer('find-primary', (query) => answerOf(store?.findPrimary(query), query.digest));
    dispatcher.serve(replicationRequest, store && ((message) => store.receive(message)));
    dispatcher.serve(formerKeysRequest, (entries) => keySelector.formerKeys.receive(entries));
    dispatcher.serve(logReportsRequest, (batch) => sipLogs?.receive(batch) ?? false);
  }

  #peersChanged(living: readonly LivingPeer[]): void {
    this.overload.peersChanged(living);
    this.sipLogs?.peersChanged(living);
    const names = living.map(({ name }) => name);
    this.affinity.holds.setPeers(names.filter((name) => name !== this.config.name));
    this.keySelector.formerKeys.setPeers(
      living.flatMap(({ name, announced: { level } }) =>
        name === this.config.name || level < featureLevels.distinctKeys ? [] : name,
      ),
    );
    this.servers.membersChanged();
    this.state.membersChanged(
      living.flatMap(({ name, announced: { stateDigest: digest } }) =>
        name === this.config.name || digest === undefined ? [] : [{ name, digest }],
      ),
    );
    this.world.rules.membersChanged(
      living
        .filter(({ announced }) => announced.status === 'ready')
        .map(({ name, announced: { epoch, rulesDigest: rules } }) => ({ name, epoch, rules })),
    );
  }
}

function sipLogsOf({ name }: Config, world: World): SipLogs | undefined {
  const { records: outputs = {}, epoch, clock, counters } = world;
  if (outputs.access === undefined && outputs.calls === undefined) return undefined;
  return new SipLogs({ self: { name, epoch }, outputs, clock, counters, links: () => world.links });
}
