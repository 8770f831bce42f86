import { BoundedCache } from '../../base/bounded-cache.ts';
import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { Log } from '../../base/log.ts';
import { defaultPool } from '../../base/pool.ts';
import { linkLimits } from '../../cluster/limits.ts';
import {
  discardBody,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../protocol/http/index.ts';
import {
  moduleCookieName,
  moduleSecretIn,
  moduleSessionOf,
} from '../../proxy/http-proxy/module-cookie.ts';
import { shortDigest, tagOfDigest, tagOfPool } from '../../protocol/ring/index.ts';
import { ownerOf, type KeyOverrides } from '../../cluster/affinity/key-overrides.ts';
import type { Dialogs } from '../../cluster/calls/dialogs.ts';
import type { Detours, RelayLinks } from '../../cluster/routing/detours.ts';
import { lastingKey, type Envelope } from '../../cluster/routing/envelope.ts';
import { DeferredRequest } from './deferred-request.ts';
import { ForwardedRequests } from './forwarded-requests.ts';
import { sessionLimits } from './limits.ts';
import { ReplicaPlacement } from './replica-placement.ts';
import { isRetransmitted } from '../../proxy/sip-proxy/rewrite/return-path.ts';
import {
  replicationRequest,
  type ReplicationItem,
  type ReplicationMessage,
  type ReplicationReply,
} from './messages.ts';
import type { SessionPorts } from './ports.ts';
import { ReplicatedStore } from './replicated-store.ts';
import { RunningRequests } from './running-requests.ts';
import { SessionGate } from './session-gate.ts';
import { StoredValues } from './stored-values.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import {
  acceptsNewSessions,
  isLiving,
  viewOfPool,
  type AnnouncedMember,
  type ClusterView,
  type InstanceStatus,
} from '../../cluster/view/index.ts';
import type { Messenger, Runner } from '../../cluster/messages/index.ts';
import { callName } from '../../cluster/calls/call-names.ts';
import { digestAt } from '../../cluster/routing/instance-pool.ts';

export interface SessionRouterOptions {
  /** Whether the application is an upstream server that stores values, rather than an embedded module. */
  readonly isUpstream: boolean;
  readonly clock: SessionTime;
  /** The start time of this process in seconds. */
  readonly epoch: number;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
  readonly cluster: { readonly view: ClusterView; members(): readonly AnnouncedMember[] };
  readonly keyOverrides: KeyOverrides;
  readonly links: () => Pick<RelayLinks, 'isUp' | 'sendSipRequest' | 'openHttp'>;
  /** The ways through a third peer, which keep a session at its primary while one link is down. */
  readonly detours: Pick<Detours, 'viaForHttp' | 'isSearching' | 'mayBeAlive' | 'sendRequest'>;
  readonly messenger: Messenger;
  /** The calls of the local application. */
  readonly dialogs: Pick<Dialogs, 'has' | 'isRinging'>;
}

/** The reasons for which a request may reach an instance that its routing key's place on the ring does not lead to. */
const reasonsBesideRing = new Set<Envelope['reason']>(['claim', 'stamp', 'stamp-key', 'addressed']);

/** The clock that replication runs on. */
export type SessionTime = Pick<SessionPorts, 'originMs' | 'after'> & { readonly now: () => number };

/**
 * Connects the replicated session store to the cluster, and routes each request to the primary of its session.
 *
 * The ring may send a request to an instance that holds only a replica, for example just after a member has joined. The
 * request is then forwarded to the primary, if necessary through a third peer. If the primary is unreachable, the local
 * replica is promoted. If a session is unknown here but may exist, the other peers are queried first. Before any of
 * this, each request passes `session-gate.ts`.
 *
 * Only requests for an embedded module are forwarded. An upstream server receives its stored values with the request.
 */
export class SessionRouter {
  readonly store: ReplicatedStore;
  readonly placement: ReplicaPlacement;
  /** The values that an upstream server stores in its sessions; undefined if the application is an embedded module. */
  readonly values: StoredValues | undefined;
  readonly forwarded: ForwardedRequests = new ForwardedRequests();
  readonly running: RunningRequests;
  /** See `SessionPlaces.deadPeers`. */
  deadPeers: ReadonlySet<string> = new Set();
  readonly #options: SessionRouterOptions;
  readonly #time: SessionTime;
  readonly #startedMs: number;
  readonly #gate: SessionGate;
  /** The process to which each recent initial request was forwarded. Its transaction stays there if the session moves. */
  readonly #passedTo = new BoundedCache<{ instance: string; epoch: number | undefined }>(
    sessionLimits.requestsRemembered,
  );
  /** The secrets of the session cookies that recent requests have brought back. */
  readonly #returnedCookies = new BoundedCache<true>(sessionLimits.requestsRemembered);
  #members: ReadonlyMap<string, AnnouncedMember> = new Map();
  /**
   * The instances that cannot hold this instance's replicas: remote servers, instances with worker processes, and
   * instances that run another kind of application.
   */
  #unable: readonly string[] = [];
  /** The other instances that have this instance's gossip address, and therefore fail together with its host. */
  #sameHost: readonly string[] = [];
  #otherModules: readonly Runner[] = [];
  /**
   * The fingerprint ({@link stateOf}) of the cluster at the last call of {@link viewChanged}, kept to detect changes.
   */
  #seen = '';
  /** The time until which other peers may have sessions of this peer's previous process that it does not know yet. */
  #restoredAtMs = Infinity;
  #joinedUnixMs = 0;
  #isStopped = false;

  constructor(options: SessionRouterOptions) {
    const { epoch, counters, cluster, clock: time } = options;
    const { self } = cluster.view;
    this.#options = options;
    this.#startedMs = time.now();
    const after: SessionTime['after'] = (delayMs, callback) =>
      time.after(delayMs, () => {
        if (!this.#isStopped) callback();
      });
    this.#time = { now: time.now, originMs: time.originMs, after };
    this.placement = new ReplicaPlacement(() => cluster.view, options.keyOverrides);
    this.store = new ReplicatedStore({
      self,
      epoch,
      counters,
      log: options.log,
      placesOf: (key, homes, without) => this.#placesOf(key, homes, [...without, ...this.#unable]),
      seen: (instance) => {
        const { state, announced } = this.#members.get(instance) ?? {};
        if (announced === undefined || state === 'dead' || state === 'left') return undefined;
        const isLinked = instance === self || options.links().isUp(instance);
        const { status } = announced;
        const takesOver = status === 'ready';
        return { epoch: announced.epoch, isServing: status !== 'disabled', isLinked, takesOver };
      },
      detourTo: (instance) => {
        const { detours, isUpstream } = options;
        if (isUpstream || !detours.mayBeAlive(instance)) return 'none';
        if (detours.viaForHttp(instance) !== undefined) return 'open';
        return detours.isSearching(instance) ? 'searching' : 'none';
      },
      hasLeft: (instance) => {
        const { state, announced } = this.#members.get(instance) ?? {};
        const isLeaving = announced?.status === 'draining' || announced?.status === 'disabled';
        return state === 'left' || isLeaving;
      },
      standsIn: (key) => {
        const owner = ownerOf(key, cluster.view) ?? self;
        return owner !== self && cluster.view.unavailable.has(owner);
      },
      homeOf: (key) => this.placement.homeOf(key, time.now()),
      send: (instance, keeps, answered) => this.#send(instance, keeps, answered),
      ...this.#time,
    });
    this.#gate = new SessionGate(this.store, { counters, ...this.#time });
    this.running = new RunningRequests({
      self,
      epoch,
      ...this.#time,
      messenger: options.messenger,
      witnesses: () => this.#otherModules.filter(({ instance }) => options.links().isUp(instance)),
      isRunning: ({ instance, epoch: started }) =>
        started === this.#epochOf(instance) && options.links().isUp(instance),
    });
    const count = (reason: string): void => counters.count('sessions', reason);
    const isActive = (callId: string): boolean => options.dialogs.has(callName(callId));
    this.values = options.isUpstream
      ? new StoredValues({ store: this.store, count, isActive, ...this.#time })
      : undefined;
  }

  /** Updates the placement of replicas if the view has changed in a way that affects it. */
  viewChanged(): void {
    const { cluster } = this.#options;
    if (this.#restoredAtMs === Infinity && this.#status !== 'joining') {
      this.#restoredAtMs = this.#time.now() + sessionLimits.restoreMs;
      this.#joinedUnixMs = this.#time.originMs + this.#time.now();
    }
    const known = cluster.members();
    const seen = stateOf(cluster.view, known);
    if (seen === this.#seen) return;
    this.#seen = seen;
    this.#members = new Map(known.map((member) => [member.name, member]));
    this.deadPeers = new Set(known.filter(({ state }) => state === 'dead').map(({ name }) => name));
    this.#unable = [...cluster.view.instances.values()]
      .filter(({ isServer, applications, workers }) => {
        // In the view, a peer with only an HTTP server is indistinguishable from one with an embedded module. If such a
        // peer stores no sessions, it rejects the replicas that it is sent.
        const isAlike = this.values !== undefined || applications.length === 0;
        const runsAlike = isServer !== true && workers === undefined && isAlike;
        return !runsAlike;
      })
      .map(({ name }) => name);
    const { self, instances } = cluster.view;
    const host = this.#members.get(self)?.address;
    this.#sameHost = known
      .filter(({ name, address }) => address === host && name !== self && instances.has(name))
      .map(({ name }) => name);
    this.#otherModules = [...instances.values()]
      .filter(({ name, sessions }) => sessions === 'module' && name !== self)
      .filter(({ name }) => !this.#unable.includes(name))
      .map(({ name }) => ({ instance: name, epoch: this.#epochOf(name) ?? 0 }));
    this.store.viewChanged();
  }

  /**
   * Returns the failover targets of a session for the failure of this process, and then those for the failure of its
   * host. Only the primary chooses, and it sends the list to the replicas, so peers need not agree on this rule.
   */
  #placesOf(
    key: KeyDigest,
    homes: readonly string[],
    without: readonly string[],
  ): readonly string[] {
    const places = this.placement.of(key, homes, without);
    if (!places.some((name) => this.#sameHost.includes(name))) return places;
    const elsewhere = this.placement.of(key, homes, [...without, ...this.#sameHost]);
    return [...new Set([...places, ...elsewhere])];
  }

  /** Applies the updates from another primary. While older sessions still arrive, an unknown session may be one of them. */
  receive(message: ReplicationMessage): readonly ReplicationReply[] {
    const nowMs = this.#time.now();
    const isOlder = ({ since, clock }: ReplicationItem): boolean =>
      since === 0 && clock < this.#joinedUnixMs;
    if (nowMs < this.#restoredAtMs && message.keeps.some(isOlder))
      this.#restoredAtMs = Math.max(this.#restoredAtMs, nowMs + sessionLimits.restoreQuietMs);
    return this.store.receive(message);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Finds the instance that has a session, and asks the other peers if the session is unknown here. */
  find(session: KeyDigest, done: (instance: string | undefined) => void): void {
    const key = shortDigest(session);
    const known = this.store.whereIs(key);
    if (known !== undefined) return done(known);
    const found = (instance: string): boolean => {
      done(instance);
      return true;
    };
    this.#ask(key, found, () => done(this.store.whereIs(key)));
  }

  /**
   * Finds the instance that has a session, or else the one at which the session's next request would begin it.
   * @param done gets undefined if no instance accepts sessions of that key
   */
  locate(key: KeyDigest, done: (instance: string | undefined) => void): void {
    this.find(key, (instance) => done(instance ?? this.placement.of(key, [], [])[0]));
  }

  get hasReadyInstance(): boolean {
    const { self, instances } = this.#options.cluster.view;
    const pool = instances.get(self)?.pool;
    return [...instances.values()].some((it) => it.pool === pool && it.status === 'ready');
  }

  /** See `SessionPlaces.claimTo`. */
  claimTo(session: KeyDigest): 'here' | 'owner' | 'stand-in' | 'none' {
    const key = shortDigest(session);
    const { self, instances } = this.#options.cluster.view;
    const known = this.store.whereIs(key);
    if (known !== undefined) return known === self ? 'here' : 'none';
    const isOfPool = tagOfDigest(key) === tagOfPool(instances.get(self)?.pool ?? defaultPool);
    if (!isOfPool || this.#status !== 'ready') return 'none';
    return this.placement.of(key, [], [])[0] === self ? 'owner' : 'stand-in';
  }

  /** Gives a request in a local dialog the key of that dialog's session. Without a stamp, the rules may have given it another. */
  withKeyOfDialog(envelope: Envelope, request: SipMessage): Envelope {
    const keyDigest = request.toTag && this.store.activity?.sessionOfDialog(request);
    if (!keyDigest || keyDigest === envelope.keyDigest) return envelope;
    const { keyText: _text, keyHash: _hash, ...unnamed } = envelope;
    return { ...unnamed, keyDigest };
  }

  /**
   * Forwards a SIP request for the local application to the primary of its session.
   *
   * @param here Delivers the request to the local application.
   * @returns Whether the request was accepted.
   */
  sip(message: Buffer, envelope: Envelope, request: SipMessage, here: () => boolean): boolean {
    // An upstream server responds only to its own peer, so its requests are never forwarded.
    if (this.values !== undefined) return here();
    if (this.#isForRingingCall(request))
      return this.running.hold(envelope.keyDigest, request, () => this.#resume(here)) || here();
    const former = envelope.hop < 2 ? this.#instanceWith(envelope.transaction) : undefined;
    if (former !== undefined && this.#sendSip(former, message, envelope)) return true;
    const isInDialog = request.toTag !== undefined;
    const route = (): boolean => this.#toPrimary(message, envelope, request, here);
    if (this.#gate.isOpen(envelope.keyDigest, isInDialog)) return route();
    return this.#gate.hold(envelope.keyDigest, { isInDialog, proceed: () => this.#resume(route) });
  }

  /** Routes a request that has waited. Its sender has moved on, so a failed delivery is only counted. */
  #resume(route: () => boolean): void {
    if (!route()) this.#drop('application-lost');
  }

  /** Returns the instance to which a transaction was forwarded, unless a restart has ended the transaction there. */
  #instanceWith(transaction: string): string | undefined {
    const { instance, epoch } = this.#passedTo.peek(transaction) ?? {};
    return instance !== undefined && epoch === this.#epochOf(instance) ? instance : undefined;
  }

  #epochOf(instance: string): number | undefined {
    return this.#members.get(instance)?.announced?.epoch;
  }

  /** A ringing call is not replicated, so it stays at this instance even if its session has moved. */
  #isForRingingCall({ method, callId }: SipMessage): boolean {
    const mayBeEarly = method === 'CANCEL' || method === 'PRACK' || method === 'UPDATE';
    return mayBeEarly && this.#options.dialogs.isRinging(callName(callId));
  }

  /**
   * Transactions are not replicated, so only this instance can absorb a retransmission or the ACK of its own rejection.
   * The check parses the request again, so it is made only for a request that would otherwise leave.
   */
  #hasTransaction(message: Buffer): boolean {
    return this.store.activity?.hasTransaction(message) === true;
  }

  #toPrimary(
    message: Buffer,
    envelope: Envelope,
    request: SipMessage,
    here: () => boolean,
  ): boolean {
    const { keyDigest } = envelope;
    if (this.store.hasLeft(keyDigest) && this.#hasTransaction(message)) return here();
    const primary = this.#primaryFor(envelope);
    if (primary !== undefined && this.#passSip(primary, message, envelope)) return true;
    const again = (): boolean => this.sip(message, envelope, request, here);
    const witnessed = (): void =>
      this.#resume(
        this.store.holderOf(keyDigest) === undefined && !this.store.hasLeft(keyDigest)
          ? serve
          : again,
      );
    const serve = (): boolean => {
      if (this.#gate.hasShut(keyDigest, request.toTag !== undefined)) return again();
      if (this.running.hold(keyDigest, request, witnessed)) return true;
      if (request.toTag === undefined) this.store.admitted(keyDigest);
      return here();
    };
    if (!this.#mayBeElsewhere(envelope, request) || this.#hasTransaction(message)) return serve();
    // The other peers may still take this one for the primary after its restart, so the last hop makes a replica take over.
    const mayBeNamed = request.toTag === undefined || this.#time.now() < this.#restoredAtMs;
    const gone = mayBeNamed ? this.#options.cluster.view.self : undefined;
    const onward = gone === undefined ? envelope : ({ ...envelope, hop: 2 } as const);
    const unknown = (): void => {
      if (this.#mayBeOutOfReach(request, keyDigest)) this.#drop('session-out-of-reach');
      else if (!(this.store.holderOf(keyDigest) === undefined ? serve() : again()))
        this.#drop('application-lost');
    };
    const pass = (to: string): boolean =>
      this.store.whereIs(keyDigest) === undefined ? this.#passSip(to, message, onward) : again();
    this.#ask(keyDigest, pass, unknown, gone);
    return true;
  }

  /**
   * Returns whether a request for a dialog that is unknown here should be dropped, because the dialog may exist on the
   * other side of a network partition. A retransmission of the request may reach a peer on that side. A 481 response
   * would instead end only the client's half of the call.
   */
  #mayBeOutOfReach(request: SipMessage, keyDigest: KeyDigest): boolean {
    // A joining peer may lack the links for its query.
    if (request.toTag === undefined) return this.#status === 'joining' && isRetransmitted(request);
    const { cluster, links } = this.#options;
    const isReached = ({ name, state }: AnnouncedMember): boolean =>
      name === cluster.view.self || state === 'left' || (state !== 'dead' && links().isUp(name));
    const mayHaveIt = (member: AnnouncedMember): boolean =>
      !isReached(member) && digestAt(cluster.view, member.name, keyDigest) === keyDigest;
    return this.store.isUsed && isRetransmitted(request) && cluster.members().some(mayHaveIt);
  }

  #drop(reason: string): void {
    this.#options.counters.count('sip_drops', reason);
  }

  /**
   * Forwards an HTTP request for the local application to the primary of its session.
   *
   * @param here Delivers the request to the local application.
   */
  http(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    const key = lastingKey(envelope);
    if (this.values !== undefined || key === '') return here();
    this.#claimSessionOfCookie(request, envelope);
    const route = (): RequestReceiver =>
      this.#mayHaveLost(envelope)
        ? this.#findHttp(request, envelope, response, here)
        : this.#toPrimaryHttp(request, envelope, response, here);
    if (this.#gate.isOpen(key, false)) return route();
    const deferred = new DeferredRequest(response);
    const proceed = (): void => void deferred.deliver(route);
    if (this.#gate.hold(key, { isInDialog: false, proceed })) return deferred;
    response.reset('limit');
    return discardBody;
  }

  /**
   * A request with a routing key does not open the session of its cookie, which could therefore be dropped as a
   * crawler's. A query tells the primary of that session that its client has come back.
   */
  #claimSessionOfCookie(
    { headers }: RequestHead,
    { keyDigest, pool = defaultPool }: Envelope,
  ): void {
    const name = moduleCookieName(pool, this.#options.cluster.view.level);
    const secret = moduleSecretIn(headers.all('cookie'), name);
    if (secret === undefined || this.#returnedCookies.get(secret)) return;
    this.#returnedCookies.set(secret, true);
    const digest = moduleSessionOf(secret, pool);
    if (
      digest === keyDigest ||
      this.store.findPrimary({ digest }) === this.#options.cluster.view.self
    )
      return;
    this.#ask(
      digest,
      () => true,
      () => undefined,
    );
  }

  #toPrimaryHttp(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    const primary = this.#primaryFor(envelope);
    if (primary !== undefined) {
      const receiver = this.#openHttp(request, passedOn(envelope, primary), response);
      this.#passed(envelope, receiver !== undefined);
      if (receiver !== undefined) return receiver;
    }
    if (this.#gate.hasShut(envelope.keyDigest, false))
      return this.http(request, envelope, response, here);
    this.store.admitted(envelope.keyDigest);
    return here();
  }

  #openHttp(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    const { detours, counters } = this.#options;
    const links = this.#options.links();
    const isDirect = links.isUp(envelope.instance);
    const via = isDirect ? undefined : detours.viaForHttp(envelope.instance);
    const receiver = this.forwarded.track(request, response, (watched) =>
      via === undefined
        ? links.openHttp(envelope.instance, request, envelope, watched)
        : links.openHttp(via, request, { ...envelope, hop: 2 }, watched),
    );
    if (receiver !== undefined) counters.requests.paths.http.toPeer++;
    return receiver;
  }

  /**
   * Whether another peer may have a session that is unknown here. That is possible after this peer has restarted, stalled,
   * given the session up or rejected a replica, and after a change of the ring, while the former owner's handlers may
   * still begin it.
   */
  #mayHaveLost(envelope: Envelope): boolean {
    const { keyDigest: key, ringVersion, pool = defaultPool } = envelope;
    const { store } = this;
    // Most requests have a known session, and need not pay for the lookup on the ring below.
    if (store.whereIs(key) !== undefined) return false;
    const { view } = this.#options.cluster;
    const { instances, convergingUntilMs } = view;
    const nowMs = this.#time.now();
    const wasAway =
      nowMs < this.#restoredAtMs || store.roles.isResuming || store.leftAtMs(key) !== undefined;
    // An HTTP request carries the version of its pool's ring.
    const isSameRing = [view, viewOfPool(view, pool)].some(
      (it) => it?.ring.version === ringVersion,
    );
    const isMoving = !isSameRing || nowMs < convergingUntilMs || this.#hasMissedOwner(envelope);
    if (!wasAway && !isMoving && !store.lacksReplicas && this.#status === 'ready') return false;
    return (
      store.findPrimary({ digest: key }) === undefined &&
      [...instances.values()].some(({ name, status }) => name !== view.self && status !== 'joining')
    );
  }

  /**
   * Whether a request may have failed over, or has followed a stamp, an address or a lease from an outage. All of these
   * can lead past the session's replicas.
   */
  #hasMissedOwner({ keyDigest: key, reason }: Envelope): boolean {
    const { cluster, links } = this.#options;
    const owner = ownerOf(key, cluster.view) ?? cluster.view.self;
    return (
      owner !== cluster.view.self &&
      (reasonsBesideRing.has(reason) || cluster.view.unavailable.has(owner) || !links().isUp(owner))
    );
  }

  /**
   * Queries the other peers for the session of an HTTP request, and forwards the request to the instance that has it.
   * A joining peer may lack the links for that, so if it finds none, it lets the request fail over.
   *
   * @param here Delivers the request to the local application.
   */
  #findHttp(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    const { cluster } = this.#options;
    const deferred = new DeferredRequest(response);
    // The last hop makes a replica take over, even if it still takes this peer for the primary.
    const forward = (to: string): boolean =>
      deferred.deliver(() =>
        this.#openHttp(request, { ...passedOn(envelope, to), hop: 2 }, response),
      );
    const refuse = (): RequestReceiver => {
      response.reset('refused');
      return discardBody;
    };
    const toPrimary = (): RequestReceiver => this.#toPrimaryHttp(request, envelope, response, here);
    // Another request may have begun the session here, and its new replica may have overtaken the query. That replica
    // must not take over from a healthy primary.
    const pass = (to: string): boolean =>
      this.store.whenMerged(envelope.keyDigest, (isInTime) => {
        if (isInTime || !forward(to)) deferred.deliver(toPrimary);
      }) || forward(to);
    const unknown = (): void =>
      void deferred.deliver(this.#status === 'joining' ? refuse : toPrimary);
    this.#ask(envelope.keyDigest, pass, unknown, cluster.view.self);
    return deferred;
  }

  get #status(): InstanceStatus {
    const { instances, instance } = this.#options.cluster.view;
    return instances.get(instance)?.status ?? 'joining';
  }

  /**
   * Returns the session's primary to forward a request to, or undefined to serve the request locally. A request that
   * another instance has forwarded on its last hop promotes the local replica instead, which ends any loop. That does
   * not apply if the session has just left this instance, because the sender could not know it.
   */
  #primaryFor({ keyDigest, hop, reason }: Envelope): string | undefined {
    const primary = keyDigest === '' ? undefined : this.store.holderOf(keyDigest);
    if (primary === undefined || hop < 2 || reason !== 'memory') return primary;
    const leftAtMs = this.store.leftAtMs(keyDigest) ?? -Infinity;
    if (this.#time.now() - leftAtMs < sessionLimits.resumeMs) return primary;
    this.store.open(keyDigest);
    return undefined;
  }

  #passSip(primary: string, message: Buffer, envelope: Envelope): boolean {
    const isPassed = this.#sendSip(primary, message, envelope);
    if (isPassed && envelope.transaction !== '')
      this.#passedTo.set(envelope.transaction, {
        instance: primary,
        epoch: this.#epochOf(primary),
      });
    this.#passed(envelope, isPassed);
    return isPassed;
  }

  #sendSip(instance: string, message: Buffer, envelope: Envelope): boolean {
    const { links, detours } = this.#options;
    const passed = passedOn(envelope, instance);
    return (
      links().sendSipRequest(instance, message, passed) ||
      detours.sendRequest(instance, message, passed)
    );
  }

  /** Records a forwarded request. If the primary was unreachable, the local replica is promoted instead. */
  #passed({ keyDigest }: Envelope, isPassed: boolean): void {
    if (isPassed) {
      this.#options.counters.count('sessions', 'passed-on');
      this.store.passedOn(keyDigest);
    } else if (this.store.holderOf(keyDigest) !== undefined) this.store.open(keyDigest);
  }

  /** Whether a request belongs to no local session or call, while another peer may have its session. */
  #mayBeElsewhere(envelope: Envelope, { toTag, callId }: SipMessage): boolean {
    const { keyDigest, hop, reason } = envelope;
    if (keyDigest === '' || (hop === 2 && !this.store.hasLeft(keyDigest))) return false;
    if (toTag === undefined) return lastingKey(envelope) !== '' && this.#mayHaveLost(envelope);
    const { cluster, dialogs } = this.#options;
    // A stamp proves that the dialog existed, so a stamped request justifies a query even while the ring is stable. The
    // link to a failed instance breaks before gossip declares the instance dead and changes the ring.
    const isStamped = reason === 'stamp' || reason === 'stamp-key';
    if (!isStamped && cluster.view.convergingUntilMs <= this.#time.now()) return false;
    return this.store.whereIs(keyDigest) === undefined && !dialogs.has(callName(callId));
  }

  /**
   * Queries other peers for the primary of a session: first the successors of its routing key, then instances that are
   * not on the ring. In most clusters that covers all peers.
   * @param pass forwards the request to an instance, and returns whether that was reachable
   * @param unknown called if no reachable instance has the session
   * @param gone a primary that was unreachable, which the other peers may not know yet
   * @param sinceMs the time of the first attempt
   */
  #ask(
    key: KeyDigest,
    pass: (to: string) => boolean,
    unknown: () => void,
    gone?: string,
    sinceMs: number = this.#time.now(),
  ): void {
    const { cluster, messenger, counters } = this.#options;
    const { self, ring, instances } = cluster.view;
    const near = ring.successors(key, linkLimits.queriesPerAskMax + 1);
    // A suspect owner would make each new session wait for the timeout, and its replica knows its sessions.
    const suspect = cluster.view.unavailable.get(near[0] ?? '')?.cause === 'suspected' && near[0];
    const asked = [...new Set([...near, ...instances.keys()])].filter(
      (peer) => peer !== self && peer !== suspect && !this.#unable.includes(peer),
    );
    const query = { kind: 'find-primary', digest: key, unreachable: gone } as const;
    counters.count('sessions', 'looked-for');
    messenger.query(asked.slice(0, linkLimits.queriesPerAskMax), query, (known, slow) => {
      const to = known?.instance;
      if (to === undefined && this.#waitsFor(slow, sinceMs))
        return void this.#time.after(sessionLimits.gatePollMs, () =>
          this.#ask(key, pass, unknown, gone, sinceMs),
        );
      if (to === undefined || to === self) return unknown();
      if (pass(to)) return;
      // A process that has just started may not have its link to the primary yet.
      if (
        this.#time.now() - this.#startedMs < sessionLimits.resumeMs &&
        this.#options.detours.isSearching(to)
      )
        this.#time.after(sessionLimits.keptMs, () => this.#ask(key, pass, unknown, gone));
      else if (gone === undefined || gone === self) this.#ask(key, pass, unknown, to);
      else unknown();
    });
  }

  /** Just after a join, the peers that are busy sending their replicas to this one are the most likely to have a session. */
  #waitsFor(slow: readonly string[] | undefined, sinceMs: number): boolean {
    const untilMs = Math.min(this.#restoredAtMs, sinceMs + sessionLimits.mergeMs);
    return slow !== undefined && slow.length > 0 && this.#time.now() < untilMs;
  }

  #send(
    instance: string,
    keeps: readonly ReplicationItem[],
    answered: (answers: readonly ReplicationReply[] | undefined) => void,
  ): void {
    const { cluster, epoch, links } = this.#options;
    const message: ReplicationMessage = { from: cluster.view.self, epoch, keeps };
    if (replicationRequest.send(links(), instance, message, answered) === undefined)
      answered(undefined);
  }
}

/**
 * Returns the envelope for forwarding a request to its session's primary. The routing reason `memory` stops the
 * receiving peer from checking the chosen instance against its own ring.
 */
function passedOn(envelope: Envelope, instance: string): Envelope {
  return { ...envelope, instance, reason: 'memory', hop: envelope.hop === 0 ? 1 : 2 };
}

/** Returns a string that changes whenever the placement of sessions or replicas may change. */
function stateOf(view: ClusterView, members: readonly AnnouncedMember[]): string {
  const { ring, priorities = [], pools } = view;
  const ofPools = [...(pools?.values() ?? [])].map(({ rings }) =>
    rings.map(({ version }) => version),
  );
  const placement = members.map((member) => {
    const { name, state, announced } = member;
    const { epoch, status } = announced ?? {};
    return [name, isLiving(member) ? epoch : state, status, !acceptsNewSessions(view, name)];
  });
  return JSON.stringify([
    ring.version,
    priorities.map(({ version }) => version),
    ofPools,
    placement,
  ]);
}
