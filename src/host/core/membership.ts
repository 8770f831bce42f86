import { Timer } from '../../base/timer.ts';
import type { Messenger } from '../../cluster/messages/index.ts';
import { ClockOffsets } from '../../cluster/state/clock-offsets.ts';
import { Differences, StoreComparison } from '../../cluster/state/index.ts';
import type { SharedTables } from '../../cluster/tables/index.ts';
import {
  acceptsNewSessions,
  announcedMember,
  announcementTags,
  fitTags,
  instanceNameOf,
  isLiving,
  livingPeers,
  ownLevel,
  traitsOf,
  type AnnouncedMember,
  type Announcement,
  type ClusterView,
  type InstanceStatus,
  type LivingPeer,
} from '../../cluster/view/index.ts';
import { oldPeerInCharge, refusalText } from '../../cluster/view/old-peers.ts';
import { fallbacksDigestOf } from '../../cluster/view/pools.ts';
import { ViewKeeper } from '../../cluster/view/view-keeper.ts';
import {
  applicationAddresses,
  sessionKeeperOf,
  findsOthers,
  instanceOf,
  leadsToCluster,
  optionalPoolsOf,
  poolFallbacksOf,
  sharesPorts,
  type Config,
} from '../config/index.ts';
import { machineSettingsOf } from '../config/sections/pools.ts';
import { joinsRunningCluster, Minority, RampUp } from '../../protocol/ring/index.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import type { AbsentPeers } from '../../cluster/presence/index.ts';
import type { DirectUpstreams } from './direct-upstreams.ts';
import { webServerOf } from './handover.ts';
import { peerLimits } from './limits.ts';
import type { SharedState } from './shared-state.ts';
import type { World } from './world.ts';
import { differenceLimits } from '../../cluster/state/limits.ts';
import { quorumLimits } from '../../protocol/ring/limits.ts';

/*
 * Turns the member list of gossip into this peer's cluster view, and this peer's status into its gossip tags.
 *
 * Every change goes through `refresh`: it adds the direct upstreams to the members, updates the view, gives the links
 * the list of live peers, and notifies the other subsystems. It is cheap if nothing has changed.
 *
 * A starting peer serves only after `joined` has settled, because a ring of one member would send sessions to the wrong
 * instance. A peer that sees less than half of its cluster, or whose configuration conflicts with the others', keeps
 * running but may report that it is not ready.
 */

export interface MembershipOptions {
  readonly config: Config;
  readonly world: Pick<
    World,
    | 'epoch'
    | 'clock'
    | 'log'
    | 'counters'
    | 'gossip'
    | 'links'
    | 'sipServers'
    | 'advertised'
    | 'random'
    | 'sessionStore'
  > & {
    readonly rules: {
      readonly digest: string;
      readonly keys: Pick<KeyDeriver, 'hasSipPools' | 'hasHttpPools'>;
    };
  };
  readonly stamper: Stamper;
  readonly messenger: Messenger;
  readonly state: Pick<SharedState, 'bytes' | 'announced' | 'isCaughtUp' | 'flags' | 'received'>;
  readonly absent: Pick<AbsentPeers, 'follow'>;
  readonly upstreams: Pick<DirectUpstreams, 'withInstances'>;
  readonly tables: Pick<SharedTables, 'isCopying' | 'isOutdated'>;
  /** Returns what this peer announces about its instance's health, its load, a handover and the floating addresses. */
  readonly condition: () => Partial<Announcement>;
  /** Called when the view may have changed. */
  readonly onView: () => void;
  /** Receives the live peers, including this one, whenever they may have changed. */
  readonly onPeers: (living: readonly LivingPeer[]) => void;
}

export class Membership {
  readonly differences: Differences;
  readonly clocks: ClockOffsets;
  /** The names of the other live peers. */
  peers: readonly string[] = [];
  readonly #options: MembershipOptions;
  readonly #now: () => number;
  readonly #keeper: ViewKeeper;
  readonly #stores: StoreComparison;
  readonly #rampUp: RampUp;
  readonly #minority = new Minority();
  readonly #timers: Readonly<
    Record<'ring' | 'health' | 'rampUp' | 'minority' | 'differences', Timer>
  >;
  #status: InstanceStatus = 'joining';
  /** Whether other peers have kept the local instance on the ring while this process was starting. */
  #wasAdopted = false;
  /** Checks the condition that {@link joined} is waiting for. */
  #checkJoin: (() => void) | undefined;
  /** The gossip tags that did not fit into this peer's last announcement, kept so that only a change is logged. */
  #omittedTags = '';
  /** The earliest time at which the next health change of a remote server is applied to a large view. */
  #healthDueMs = -Infinity;

  constructor(options: MembershipOptions) {
    const { config, world, stamper, onView } = options;
    const { clock, log, counters } = world;
    const { now } = clock;
    this.#options = options;
    this.#now = now;
    this.#keeper = new ViewKeeper(
      config.name,
      now(),
      poolFallbacksOf(config),
      optionalPoolsOf(config),
    );
    this.#rampUp = new RampUp(config.rampUp);
    const clocks = (this.clocks = new ClockOffsets(clock, options.messenger));
    const living = (): readonly LivingPeer[] => livingPeers(this.members());
    this.#stores = new StoreComparison({
      ...{
        name: config.name,
        clock,
        random: () => world.random(),
        store: world.sessionStore,
        living,
      },
      onResult: () => this.#storesCompared(),
    });
    this.differences = new Differences({
      stores: this.#stores,
      clocksAheadMs: clocks.aheadMs,
      name: config.name,
      log,
      counters,
      stamper,
      now,
      links: () => world.links,
      living,
      unknownSources: () => world.gossip?.unknownSources.list(now()) ?? [],
      isJoining: () => this.#status === 'joining',
      onHarm: () => this.announce(),
    });
    this.#timers = {
      ring: new Timer(clock, () => {
        this.#keeper.catchUp(now());
        this.#timers.ring.set(this.#keeper.dueMs);
        onView();
      }),
      health: new Timer(clock, () => this.#applyHealth()),
      rampUp: new Timer(clock, () => this.announce()),
      minority: new Timer(clock, () => this.#checkMinority()),
      differences: new Timer(clock, () => {
        clocks.compare(this.#linkedPeers());
        this.differences.look();
        // A joining peer waits while other nodes reject it. A recorded rejection expires without an event, so the join
        // condition must be polled.
        this.checkJoin();
        this.#timers.differences.set(now() + differenceLimits.differencesMs);
      }),
    };
  }

  get view(): ClusterView {
    return this.#keeper.view;
  }

  /** The `cluster.minority` policy while this peer sees less than half of its cluster, and otherwise undefined. */
  get minority(): Config['cluster']['minority'] | undefined {
    return this.#minority.isPresent ? this.#options.config.cluster.minority : undefined;
  }

  /** Whether new sessions should go to other peers. */
  get isUnready(): boolean {
    const { isOutdated } = this.#options.tables;
    return this.minority === 'unready' || this.differences.isHarmful || isOutdated;
  }

  /** The other live worker processes that serve the local instance. */
  get otherWorkers(): readonly AnnouncedMember[] {
    const { config } = this.#options;
    return this.#others().filter((member) => instanceNameOf(member) === instanceOf(config));
  }

  /** Whether another worker process of this peer is ready to take the traffic on the ports that the processes share. */
  get isCovered(): boolean {
    const { config } = this.#options;
    if (!sharesPorts(config)) return false;
    const siblings = new Set(config.others?.map(({ name }) => name));
    return this.#others().some(
      ({ name, announced }) => siblings.has(name) && announced?.status === 'ready',
    );
  }

  /** Returns all members that gossip knows, including dead ones. */
  members(): readonly AnnouncedMember[] {
    return (this.#options.world.gossip?.members() ?? []).map(announcedMember);
  }

  /** Returns the peers that gossip has declared dead. Unlike a peer that has left, they may still be running. */
  failedPeers(): string[] {
    const failed = this.members().filter(({ state, announced }) => announced && state === 'dead');
    return failed.map(({ name }) => name);
  }

  /** Whether a peer signs stamps with a key that this peer does not have. */
  signsWithUnknownKey(name: string): boolean {
    return this.differences.list.some(({ kind, peer }) => kind === 'stamp-key' && peer === name);
  }

  /** Starts the periodic checks, once gossip runs. */
  start(): void {
    if (this.#options.config.application.kind === 'embedded') this.#stores.start();
    this.#timers.differences.set(this.#now());
  }

  stop(): void {
    this.#stores.stop();
    for (const timer of Object.values(this.#timers)) timer.stop();
  }

  /**
   * Settles when the peer may serve. A peer with seeds or discovery waits up to `quorumLimits.joinWaitMs` for another
   * member, for the cluster state and for links to all members. Without a link to a member, that member's calls would
   * fail over. The peer then waits for its copy of the shared tables, which say where routing keys are in use.
   *
   * The wait has no time limit in three cases: no other member has been found and `gossip.allowAlone` is not set, all
   * other nodes reject this peer, or the peers of its pool use another session store.
   *
   * @throws if this release cannot share the cluster with the peers that it finds
   */
  async joined(): Promise<void> {
    const { config, world, state } = this.#options;
    const { seeds, discovery, allowAlone } = config.gossip;
    if (allowAlone && seeds.length === 0 && !findsOthers(discovery)) return;
    const hasMet = (): boolean => {
      const announced = new Map(this.members().map((member) => [member.name, member.announced]));
      return this.peers.some((name) =>
        leadsToCluster(config, name, announced.get(name)?.status !== 'joining'),
      );
    };
    this.refresh();
    if (!allowAlone) await this.#until(hasMet);
    await Promise.race([
      this.#until(() => hasMet() && this.#isLinked() && state.isCaughtUp),
      new Promise<void>((resolve) => world.clock.after(quorumLimits.joinWaitMs, resolve)),
    ]);
    await this.#until(
      () => !this.#isRejected() && !this.#stores.isBlocking && !this.#options.tables.isCopying,
    );
    if (state.isCaughtUp) return;
    world.counters.count('cluster_state', 'not-caught-up');
    world.log.warn(
      {},
      'starting to serve before a newer cluster state has arrived from other members; it will be merged when it arrives',
    );
  }

  /** Re-evaluates the condition that {@link joined} is waiting for. */
  checkJoin(): void {
    this.#checkJoin?.();
  }

  /** Receives another peer's cluster state from a full sync. */
  stateReceived(bytes: Uint8Array): void {
    this.#options.state.received(bytes);
    this.checkJoin();
  }

  /** Publishes a changed cluster state: its digest in the tags, and its content in later full syncs. */
  shareState(): void {
    const { world, state } = this.#options;
    if (world.gossip === undefined) return;
    world.gossip.setUserState(state.bytes);
    this.announce();
  }

  /** Starts a full sync with a member now. */
  syncWith(name: string): void {
    this.#options.world.gossip?.syncWith(name);
  }

  /** Starts a period in which peers may route differently, because the rules, pins or algorithm have changed. */
  startConverging(): void {
    this.#keeper.startConverging(this.#now());
  }

  /** Records that another peer has routed a request with a version of the ring that this peer does not know. */
  otherRingSeen(): void {
    this.#keeper.otherRingSeen(this.#now());
  }

  /** Treats an instance that has returned a request undelivered as gone for a short time. */
  requestReturnedBy(instance: string): void {
    this.#keeper.requestReturned(instance, this.#now());
    this.#options.onView();
    this.#timers.ring.set(this.#keeper.dueMs);
  }

  /** Publishes the current tags, optionally with a new status of the local instance. */
  announce(status: InstanceStatus = this.#status): void {
    if (status !== this.#status) this.#restartRampUp(status);
    this.#status = status;
    this.#options.world.gossip?.setTags(this.tags());
    this.refresh();
    this.#timers.rampUp.set(this.#rampUp.nextMs(this.#now()));
  }

  /**
   * Handles a change in the health of an instance. The health of the local instance is published by gossip. The health
   * of any other server that this peer delivers to directly is applied to the view. Each update reads all instances, so
   * a large view applies the first change at once and the changes that follow it in one batch.
   */
  healthChanged(instance: string): void {
    if (instance === instanceOf(this.#options.config)) this.announce();
    else if (this.#now() < this.#healthDueMs) this.#timers.health.set(this.#healthDueMs);
    else this.#applyHealth();
  }

  /** Gives the local instance its full weight, because it had that weight while other peers delivered to its server. */
  skipRampUp(): void {
    this.#wasAdopted = this.#status === 'joining';
    if (this.#rampUp.share(this.#now()) === 1) return;
    this.#rampUp.end();
    this.announce();
  }

  /** Applies the `pools` section of a reloaded configuration. */
  poolsChanged(): void {
    const { config } = this.#options;
    this.#keeper.poolsChanged(poolFallbacksOf(config), this.#now(), optionalPoolsOf(config));
  }

  peerUp(): void {
    this.refresh();
    this.checkJoin();
    this.#checkMinority();
  }

  /** Updates the view after a change to the members, the links or the direct upstreams. */
  refresh(members: readonly AnnouncedMember[] = this.members()): void {
    const { config, world, absent, upstreams, onView, onPeers } = this.#options;
    absent.follow(members);
    this.#keeper.membersChanged(
      upstreams.withInstances(members),
      this.#now(),
      machineSettingsOf(config),
    );
    this.#timers.ring.set(this.#keeper.dueMs);
    const living = livingPeers(members);
    const peers = living
      .filter(({ name }) => name !== config.name)
      .map(({ name, announced: { epoch, link } }) => ({ name, epoch, address: link }));
    this.peers = peers.map(({ name }) => name);
    world.links.setPeers(peers);
    onView();
    onPeers(living);
    // Members that are not peers, such as Serf observers, do not count toward a majority.
    const voters = members.filter(({ announced }) => announced !== undefined);
    this.#minority.update(voters, this.#now());
    this.#checkMinority();
    this.checkJoin();
  }

  /** Returns this peer's gossip tags. All sockets must be bound, because the tags contain their addresses. */
  tags(): Readonly<Record<string, string>> {
    const { log, counters } = this.#options.world;
    const { tags, omitted, wantedBytes } = fitTags(this.#allTags());
    if (omitted.length > 0 && omitted.join() !== this.#omittedTags) {
      counters.count('gossip_tags', 'omitted');
      log.warn(
        { omitted, wantedBytes },
        'the gossip tags of this peer are too large, so it omits some; run "sailring check" to see which names to shorten',
      );
    }
    this.#omittedTags = omitted.join();
    return tags;
  }

  #storesCompared(): void {
    const own = this.members().find(({ name }) => name === this.#options.config.name);
    if (own?.announced?.storeToken === this.#stores.token) this.checkJoin();
    else this.announce();
  }

  /** No request may be routed to a peer that has no application, or whose module would see the wrong values. */
  get #announcedStatus(): InstanceStatus {
    const isExcluded = this.#status !== 'joining' && this.#stores.isExcluded;
    return this.#options.config.application.kind === 'none' || isExcluded
      ? 'disabled'
      : this.#status;
  }

  #applyHealth(): void {
    this.#timers.health.set(Infinity);
    this.refresh();
    if (this.view.instances.size > peerLimits.unbatchedInstancesMax)
      this.#healthDueMs = this.#now() + peerLimits.healthBatchMs;
  }

  get #selectsPools(): boolean {
    const { hasSipPools, hasHttpPools } = this.#options.world.rules.keys;
    const { http, rules } = this.#options.config;
    if (hasSipPools || hasHttpPools || rules.script !== undefined) return true;
    return http.contextRoots.some(({ pool }) => pool !== undefined);
  }

  #poolFacts(): Pick<Announcement, 'selectsPools' | 'fallbacksDigest'> {
    const fallbacksDigest = fallbacksDigestOf(poolFallbacksOf(this.#options.config));
    return {
      ...(this.#selectsPools ? { selectsPools: true } : {}),
      ...(fallbacksDigest === undefined ? {} : { fallbacksDigest }),
    };
  }

  #allTags(): Record<string, string> {
    const { config, world, state, stamper, condition } = this.#options;
    const { application, http, pool, priority, group, heir, hasDerivedName } = config;
    const sip = application.kind === 'upstream' ? application.sip : undefined;
    const share = this.#rampUp.share(this.#now());
    return announcementTags({
      ...traitsOf({ jvmRoute: http.jvmRoute, pool, priority, group, heir, hasDerivedName }),
      ...condition(),
      ...this.#poolFacts(),
      ...world.advertised(),
      sipTransport: world.sipServers?.transport ?? 'UDP',
      applications: sip === undefined ? [] : applicationAddresses(sip),
      sessions: sessionKeeperOf(application),
      webServer: webServerOf(config),
      stateDigest: state.announced,
      rulesDigest: world.rules.digest,
      stampKey: stamper.signerDigest,
      storeToken: this.#stores.token,
      level: ownLevel,
      epoch: world.epoch,
      status: this.#announcedStatus,
      ...(config.instance === undefined ? {} : { isFurtherWorker: true }),
      weight: state.flags?.weight ?? config.weight,
      ...(share === 1 ? {} : { share }),
    });
  }

  #others(): readonly AnnouncedMember[] {
    const { name } = this.#options.config;
    return this.members().filter((member) => member.name !== name && isLiving(member));
  }

  #linkedPeers(): string[] {
    return this.#others()
      .map(({ name }) => name)
      .filter((name) => this.#options.world.links.isUp(name));
  }

  /** Starts a slow start if the instance becomes ready in a running cluster and no other worker already serves it. */
  #restartRampUp(status: InstanceStatus): void {
    this.#rampUp.end();
    const wasAdopted = this.#wasAdopted;
    this.#wasAdopted = false;
    if (status !== 'ready' || wasAdopted) return;
    const isServed = this.otherWorkers.some(
      ({ announced }) => announced?.status === 'ready' && announced.share === undefined,
    );
    if (isServed) return;
    const epochs = this.#others().flatMap(({ announced }) =>
      announced?.status === 'ready' ? [announced.epoch] : [],
    );
    const nowSeconds = this.#options.world.clock.unixMs() / 1_000;
    if (joinsRunningCluster(epochs, nowSeconds)) this.#rampUp.begin(this.#now());
  }

  #until(holds: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#checkJoin = () => {
        const refusal = this.#refusal();
        if (refusal !== undefined) reject(new Error(refusal));
        else if (holds()) resolve();
      };
      this.checkJoin();
    });
  }

  /** Returns why this peer must not join. */
  #refusal(): string | undefined {
    if (this.#status !== 'joining') return undefined;
    const old = oldPeerInCharge(this.members());
    return old && refusalText(old);
  }

  /**
   * Whether other nodes exist but all of them reject this peer's gossip or links. This peer must then not start serving
   * alone, because it would take over the sessions of those nodes.
   */
  #isRejected(): boolean {
    const { gossip, links } = this.#options.world;
    if (this.peers.length === 0) return gossip?.unknownSources.isTurnedAway(this.#now()) === true;
    return this.peers.every((name) => links.findings(name).failure !== undefined);
  }

  /** Whether there is a link to every other peer that accepts new sessions. */
  #isLinked(): boolean {
    const { links } = this.#options.world;
    return this.peers.every((name) => !acceptsNewSessions(this.view, name) || links.isUp(name));
  }

  #checkMinority(): void {
    const hasChanged = this.#minority.judge(() => this.#isLinked(), this.#now());
    this.#timers.minority.set(this.#minority.dueMs);
    if (!hasChanged) return;
    const { config, world } = this.#options;
    const seen = { ...this.#minority.counted, minority: config.cluster.minority };
    if (this.#minority.isPresent)
      world.log.warn(
        seen,
        'possible network partition: less than half of the cluster is reachable from this peer',
      );
    else world.log.info(seen, 'this peer can reach at least half of the cluster again');
  }
}
