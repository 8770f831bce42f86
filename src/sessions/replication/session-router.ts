import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { Log } from '../../base/log.ts';
import { defaultPool } from '../../base/pool.ts';
import { ownerOf, type KeyOverrides } from '../../cluster/affinity/key-overrides.ts';
import { callName } from '../../cluster/calls/call-names.ts';
import type { Dialogs } from '../../cluster/calls/dialogs.ts';
import type { Messenger } from '../../cluster/messages/index.ts';
import type { Detours, RelayLinks } from '../../cluster/routing/detours.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { RequestHead, RequestReceiver, ResponseReceiver } from '../../protocol/http/index.ts';
import { shortDigest, tagOfDigest, tagOfPool } from '../../protocol/ring/index.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import { ForwardedRequests } from './forwarded-requests.ts';
import { HttpSessionRouter } from './http-router.ts';
import { replicationRequest, type ReplicationMessage, type ReplicationReply } from './messages.ts';
import type { SessionTime } from './ports.ts';
import { ReplicaPlacement } from './replica-placement.ts';
import { ReplicatedStore } from './replicated-store.ts';
import { RunningRequests } from './running-requests.ts';
import { SessionGate } from './session-gate.ts';
import { SessionPeers, type SessionCluster } from './session-peers.ts';
import { SessionSearch } from './session-search.ts';
import { SipSessionRouter } from './sip-router.ts';
import { StoredValues } from './stored-values.ts';

export interface SessionRouterOptions {
  /** Whether the application is an upstream server that stores values, rather than an embedded module. */
  readonly isUpstream: boolean;
  readonly clock: SessionTime;
  /** The start time of this process in seconds. */
  readonly epoch: number;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
  readonly cluster: SessionCluster;
  readonly keyOverrides: KeyOverrides;
  readonly links: () => Pick<RelayLinks, 'isUp' | 'sendSipRequest' | 'openHttp'>;
  /** The ways through a third peer, which keep a session at its primary while one link is down. */
  readonly detours: Pick<Detours, 'viaForHttp' | 'isSearching' | 'mayBeAlive' | 'sendRequest'>;
  readonly messenger: Messenger;
  /** The calls of the local application. */
  readonly dialogs: Pick<Dialogs, 'has' | 'isRinging'>;
}

/**
 * Connects the replicated session store to the cluster, and routes each request to the primary of its session.
 *
 * The ring may send a request to an instance that holds only a replica, for example just after a member has joined. The
 * request is then forwarded to the primary, if necessary through a third peer. If the primary is unreachable, the local
 * replica is promoted. If a session is unknown here but may exist, the other peers are queried first. Before any of
 * this, each request passes `session-gate.ts`.
 *
 * This class builds the parts that do so, and is their entry point: `session-peers.ts` places the replicas,
 * `session-search.ts` queries the other peers, and `sip-router.ts` and `http-router.ts` forward the requests.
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
  readonly #cluster: SessionCluster;
  readonly #peers: SessionPeers;
  readonly #search: SessionSearch;
  readonly #sip: SipSessionRouter;
  readonly #http: HttpSessionRouter;
  #isStopped = false;

  constructor(options: SessionRouterOptions) {
    const { isUpstream, clock, epoch, counters, cluster, links, detours, messenger, dialogs } =
      options;
    const { self } = cluster.view;
    const after: SessionTime['after'] = (delayMs, callback) =>
      clock.after(delayMs, () => {
        if (!this.#isStopped) callback();
      });
    const time = { now: clock.now, originMs: clock.originMs, after };
    this.#cluster = cluster;
    const placement = (this.placement = new ReplicaPlacement(
      () => cluster.view,
      options.keyOverrides,
    ));
    const peers = (this.#peers = new SessionPeers({ isUpstream, cluster, links, placement }));
    const store = (this.store = new ReplicatedStore({
      self,
      epoch,
      counters,
      log: options.log,
      placesOf: peers.placesOf,
      seen: peers.seen,
      hasLeft: peers.hasLeft,
      detourTo: (instance) => {
        if (isUpstream || !detours.mayBeAlive(instance)) return 'none';
        if (detours.viaForHttp(instance) !== undefined) return 'open';
        return detours.isSearching(instance) ? 'searching' : 'none';
      },
      standsIn: (key) => {
        const owner = ownerOf(key, cluster.view) ?? self;
        return owner !== self && cluster.view.unavailable.has(owner);
      },
      homeOf: (key) => placement.homeOf(key, time.now()),
      send: (instance, keeps, answered) => {
        const message: ReplicationMessage = { from: self, epoch, keeps };
        if (replicationRequest.send(links(), instance, message, answered) === undefined)
          answered(undefined);
      },
      ...time,
    }));
    const gate = new SessionGate(store, { counters, ...time });
    this.running = new RunningRequests({
      self,
      epoch,
      ...time,
      messenger,
      witnesses: () => peers.otherModules.filter(({ instance }) => links().isUp(instance)),
      isRunning: ({ instance, epoch: started }) =>
        started === peers.epochOf(instance) && links().isUp(instance),
    });
    const count = (reason: string): void => counters.count('sessions', reason);
    const isActive = (callId: string): boolean => dialogs.has(callName(callId));
    this.values = isUpstream ? new StoredValues({ store, count, isActive, ...time }) : undefined;
    const common = { time, counters, cluster, links, detours, peers, store };
    const search = (this.#search = new SessionSearch({ ...common, messenger }));
    this.#sip = new SipSessionRouter({ ...common, gate, search, dialogs, running: this.running });
    this.#http = new HttpSessionRouter({ ...common, gate, search, forwarded: this.forwarded });
  }

  /** Updates the placement of replicas if the view has changed in a way that affects it. */
  viewChanged(): void {
    this.#search.viewChanged();
    if (this.#peers.update()) this.store.viewChanged();
  }

  /** Applies the updates from another primary. */
  receive(message: ReplicationMessage): readonly ReplicationReply[] {
    this.#search.observe(message);
    return this.store.receive(message);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** See `SessionPlaces.find`. */
  find(session: KeyDigest, done: (instance: string | undefined) => void): void {
    this.#search.find(session, done);
  }

  /**
   * Finds the instance that has a session, or else the one at which the session's next request would begin it.
   * @param done gets undefined if no instance accepts sessions of that key
   */
  locate(key: KeyDigest, done: (instance: string | undefined) => void): void {
    this.find(key, (instance) => done(instance ?? this.placement.of(key, [], [])[0]));
  }

  /** See `SessionPlaces.deadPeers`. */
  get deadPeers(): ReadonlySet<string> {
    return this.#peers.dead;
  }

  get hasReadyInstance(): boolean {
    const { self, instances } = this.#cluster.view;
    const pool = instances.get(self)?.pool;
    return [...instances.values()].some((it) => it.pool === pool && it.status === 'ready');
  }

  /** See `SessionPlaces.claimTo`. */
  claimTo(session: KeyDigest): 'here' | 'owner' | 'stand-in' | 'none' {
    const key = shortDigest(session);
    const { self, instances } = this.#cluster.view;
    const known = this.store.whereIs(key);
    if (known !== undefined) return known === self ? 'here' : 'none';
    const isOfPool = tagOfDigest(key) === tagOfPool(instances.get(self)?.pool ?? defaultPool);
    if (!isOfPool || this.#peers.ownStatus !== 'ready') return 'none';
    return this.placement.of(key, [], [])[0] === self ? 'owner' : 'stand-in';
  }

  /** Gives a request in a local dialog the key of that dialog's session. Without a stamp, the rules may have given it another. */
  withKeyOfDialog(envelope: Envelope, request: SipMessage): Envelope {
    const keyDigest = request.toTag && this.store.activity?.sessionOfDialog(request);
    if (!keyDigest || keyDigest === envelope.keyDigest) return envelope;
    const { keyText: _text, keyHash: _hash, ...unnamed } = envelope;
    return { ...unnamed, keyDigest };
  }

  /** See `SipSessionRouter.route`. An upstream server responds only to its own peer, so its requests stay here. */
  sip(message: Buffer, envelope: Envelope, request: SipMessage, here: () => boolean): boolean {
    return this.values === undefined ? this.#sip.route(message, envelope, request, here) : here();
  }

  /** See `HttpSessionRouter.route`. */
  http(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    return this.values === undefined ? this.#http.route(request, envelope, response, here) : here();
  }
}
