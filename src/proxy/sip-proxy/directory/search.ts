import type { KeyDigest } from '../../../base/key-digest.ts';
import { leaseLimits } from '../../../cluster/affinity/limits.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import type { Assignment } from '../../../protocol/sip/index.ts';
import { acceptsNewSessions, peersOf, type ClusterView } from '../../../cluster/view/index.ts';
import type { BoundedCache } from '../../../base/bounded-cache.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import type { Waiting, WaitKind, WaitQueue } from '../waiting.ts';
import { UnansweredQueries } from './unanswered-queries.ts';
import { keyStateAnswer, keyStateOf, type Query } from '../../../cluster/messages/index.ts';
import { hostOf } from '../../../cluster/tables/index.ts';
import { digestAt } from '../../../cluster/routing/instance-pool.ts';
import { callName, callOf, dialogOf, inviteOf } from '../../../cluster/calls/call-names.ts';
import type { RelayedKeys } from './relayed-keys.ts';
import { SharedRateLimiter } from '../../../base/rate-limiter.ts';

/** A call that a request belongs to or refers to, and whose instance this peer does not know. */
interface Search {
  /** The transaction of the request. */
  readonly transaction: string;
  readonly callId: string;
  /** The instance that receives the request if no other instance has the call. It is queried first. */
  readonly likely: string | undefined;
}

type SearchDone = (known: Assignment | undefined, unanswered?: readonly string[]) => void;

/** The later requests of a transaction neither repeat its query nor overtake the request that waits for it. */
export const peerWait: WaitKind = {
  dropReason: 'retransmitted-while-asking',
  messagesMax: transactionLimits.asksMax,
  isLimitTotal: true,
};

/**
 * Finds the instance that has a given call, or that has a given routing key in use. The transaction directory records
 * neither calls nor routing keys, so this class queries the peers that deliver to the instances.
 */
export class Searcher {
  readonly #options: PipelineOptions;
  readonly #queue: WaitQueue;
  /** For each call that this peer forwarded to or from a remote server, the name of that server, by {@link callName}. */
  readonly #atServers: BoundedCache<string>;
  /** Limits the number of peers that searches query per second. */
  readonly #rate = new SharedRateLimiter(transactionLimits.searchQueriesPerSecond);
  readonly unanswered: UnansweredQueries;
  readonly relayedKeys: RelayedKeys;

  constructor(options: PipelineOptions, waiting: Waiting, relayedKeys: RelayedKeys) {
    this.relayedKeys = relayedKeys;
    this.#options = options;
    this.#queue = waiting.queueOf(peerWait);
    this.unanswered = new UnansweredQueries(options.now);
    this.#atServers = options.callsAtServers;
  }

  /**
   * Holds a request while other peers are queried for it.
   *
   * @param decided Receives the result. If too many requests are waiting, it is called at once, with `isAsked` false.
   * @returns the function that ends the wait with its result, or undefined if no query must be sent
   */
  hold(
    request: SipRequest,
    transaction: string,
    decided: (known: Assignment | undefined, isAsked: boolean) => void,
  ): SearchDone | undefined {
    const end = (reason: string, known?: Assignment): void => {
      this.#options.counters.count('sip_directory', reason);
      decided(known, reason !== 'too-many-asks');
    };
    const leave = this.#queue.hold(transaction, request, () => end('unknown'));
    if (leave === undefined) end('too-many-asks');
    return leave && ((known) => leave(() => end(known === undefined ? 'unknown' : 'known', known)));
  }

  /**
   * Finds the instance that has a call, regardless of the routing key or ingress peer of its INVITE. It checks the
   * local calls first and then queries other peers. A disabled instance has given up its calls and is skipped.
   *
   * @param found Called exactly once, and synchronously if no query is sent.
   */
  findCall(
    request: SipRequest,
    { transaction, callId, likely }: Search,
    found: (instance: string | undefined) => void,
  ): void {
    const { message, sender, arrival } = request;
    const name = callName(callId);
    const view = this.#options.view();
    const { self, instance: own, instances } = view;
    // An application that sends an in-dialog request has the call too, but the request is meant for the other party of
    // the call.
    const nearEnd = message.toTag === undefined ? undefined : sender;
    const mayHaveCall = (peer: string): boolean =>
      peer !== nearEnd && (instances.get(peer)?.status ?? 'disabled') !== 'disabled';
    const holder = this.instanceOfCall(name);
    if (holder !== undefined && mayHaveCall(holder)) return found(holder);
    const settle = this.hold(request, transaction, (known) => found(known?.instance));
    if (settle === undefined) return;
    const query = { kind: 'find-call', call: name } as const;
    // The likeliest instance usually has the call, so its peer is queried alone first.
    const { isServer, workers } = instances.get(likely ?? '') ?? {};
    const isOnePeer = likely !== own && isServer !== true && workers === undefined;
    const first = isOnePeer ? likely : undefined;
    const queryOthers = (slow: readonly string[] = []): void => {
      // A peer without an instance of its own may have delivered the call to a remote server.
      const others = peersOf(view)
        .filter((peer) => peer !== self && peer !== first)
        .filter((peer) => view.peers !== undefined || mayHaveCall(peer));
      const done: SearchDone = (known, slowOthers = []) => {
        this.unanswered.record(transaction, known === undefined ? [...slow, ...slowOthers] : []);
        settle(known);
      };
      this.search(others, query, done, arrival.address);
    };
    if (first === undefined || !mayHaveCall(first)) return queryOthers();
    this.#options.ports.query([first], query, (known, slow) => {
      if (known !== undefined) settle(known);
      else queryOthers(slow);
    });
  }

  /**
   * Finds the instance of a request's dialog in the call table. Unlike {@link findCall}, it compares the tags, and does not
   * count a call that was rejected or has ended.
   *
   * @param found Called exactly once, and synchronously if no query is sent.
   */
  findDialog(
    request: SipRequest,
    transaction: string,
    found: (instance: string | undefined) => void,
  ): void {
    const { message, arrival } = request;
    const { tracked, view } = this.#options;
    const [call, dialog] = [callOf(message), dialogOf(message)];
    const holder = tracked.instanceOfDialog(call, dialog);
    if (holder !== undefined) return found(holder);
    const settle = this.hold(request, transaction, (known) => found(known?.instance));
    if (settle === undefined) return;
    const others = peersOf(view()).filter((peer) => peer !== view().self);
    const done: SearchDone = (known, slow = []) => {
      this.unanswered.record(transaction, known === undefined ? slow : []);
      settle(known);
    };
    this.search(others, { kind: 'find-dialog', call, dialog }, done, arrival.address);
  }

  /**
   * Finds the instance that has a routing key in use, in case its affinity lease has not reached this peer yet. It
   * queries the former owners of the routing key and the next successors on the ring. The successors are needed because
   * a peer that joined after a ring change does not know the former owners.
   *
   * @param found Called exactly once, and synchronously if no query is sent.
   */
  findKey(
    request: SipRequest,
    transaction: string,
    digest: KeyDigest,
    found: (instance: string | undefined) => void,
  ): void {
    const holder = this.instanceOfKey(digest);
    const peers = holder === undefined ? keyHolders(digest, this.#options.view()) : [];
    if (peers.length === 0) return found(holder);
    const settle = this.hold(request, transaction, (known) => found(known?.instance));
    if (settle) this.search(peers, { kind: 'find-key', digest }, settle, request.arrival.address);
  }

  /**
   * Finds out whether a routing key is in use at an instance. If no keeper of the instance responds, it may be.
   *
   * @param found Called exactly once, and synchronously if no query is sent.
   */
  findUse(
    request: SipRequest,
    transaction: string,
    { instance, keyDigest: digest }: Assignment,
    found: (isInUse: boolean) => void,
  ): void {
    const { tracked, view, ports, presence } = this.#options;
    if (this.relayedKeys.has(instance, digest)) return found(true);
    const state = tracked.keyStateAt(instance, digest);
    if (state === 'active' || state === 'idle') return found(true);
    const settle = this.hold(request, transaction, (answer) =>
      found(keyStateOf(answer) !== 'unused'),
    );
    if (settle === undefined) return;
    const isOther = (peer: string): boolean => peer !== view().self;
    const findRelayed = (): void =>
      this.search(
        peersOf(view()).filter((peer) => isOther(peer) && hostOf(peer) !== instance),
        { kind: 'find-relayed', digest, instance },
        (answer) => settle(answer ?? keyStateAnswer(instance, 'unused')),
        request.arrival.address,
      );
    // Without a link to the instance's peer, this peer may have missed the latest calls.
    if (state === 'unused' && presence.ofLink(instance) === 'up') return findRelayed();
    const keepers = tracked.keepersOf(instance).filter(isOther);
    ports.query(keepers, { kind: 'find-use', digest, instance }, (answer) =>
      (keyStateOf(answer) ?? state) === 'unused' ? findRelayed() : settle(answer),
    );
  }

  /**
   * Looks for the INVITE of a CANCEL in those shards of the call table that this process does not keep.
   *
   * @param digest orders the failover targets of the instance that is found
   */
  findInvite({ message, arrival }: SipRequest, digest: KeyDigest, found: SearchDone): void {
    const view = this.#options.view();
    const keepers = [...view.instances.keys()]
      .map((instance) => this.#options.tracked.keepersOf(instance))
      .flatMap((peers) => (peers.includes(view.self) ? [] : peers));
    const query = {
      kind: 'find-invite',
      call: callOf(message),
      invite: inviteOf(message),
    } as const;
    const done: SearchDone = (known) =>
      found(known && { ...known, keyDigest: digestAt(view, known.instance, digest) });
    this.search([...new Set(keepers)], query, done, arrival.address);
  }

  instanceOfInvite(call: string, invite: string): string | undefined {
    return this.#options.tracked.instancesWithInvite(call, invite)[0];
  }

  /** Returns the instance that has a routing key in use, as far as this peer knows. */
  instanceOfKey(digest: KeyDigest): string | undefined {
    return this.#options.tracked.holderOf(digest);
  }

  /** Records that this peer forwarded a call to or from a remote server, which has no peer of its own to answer queries. */
  serverHasCall(callId: string, server: string): void {
    this.#atServers.set(callName(callId), server);
  }

  /** Corrects the server of a call that has failed over at another peer. */
  callMoved(name: string, instance: string): void {
    if (this.#atServers.get(name) !== undefined) this.#atServers.set(name, instance);
  }

  /**
   * Returns the instance that has a call, among the instances to which this peer delivers directly.
   *
   * @param name The {@link callName} of the Call-ID.
   */
  instanceOfCall(name: string): string | undefined {
    const { tracked, view } = this.#options;
    return tracked.hasCall(name) ? view().instance : this.#atServers.get(name);
  }

  /**
   * Queries several peers at once, within a rate limit. Without the limit, each request for an unknown call would put
   * load on the whole cluster.
   *
   * @param address The source of the request. The searches without one count together as one further source.
   */
  search(peers: readonly string[], query: Query, done: SearchDone, address = ''): void {
    if (peers.length === 0 || !this.maySearch(peers.length, address)) done(undefined);
    else this.#options.ports.query(peers, query, done);
  }

  /** Takes a number of queries from the rate limit of {@link search}, and returns whether they fit. */
  maySearch(queries: number, address: string): boolean {
    const { now, counters } = this.#options;
    if (this.#rate.take(now(), address, queries)) return true;
    counters.count('sip_directory', 'too-many-searches');
    return false;
  }
}

/** Returns the other live peers whose instance may have a routing key in use without having announced a lease yet. */
function keyHolders(digest: KeyDigest, view: ClusterView): readonly string[] {
  const { self, ring, pastRings, instances } = view;
  const names = new Set(ring.successors(digest, leaseLimits.holdersAsked));
  for (const past of pastRings) names.add(past.ring.owner(digest) ?? self);
  // Only the peers that delivered to an instance know its routing keys. If several peers can do so, all are queried.
  const involvesAllPeers = [...names].some((name) => {
    const { isServer, workers, peer } = instances.get(name) ?? {};
    return isServer === true || workers !== undefined || peer !== undefined;
  });
  return [...(involvesAllPeers ? peersOf(view) : names)].filter((name) => {
    const instance = instances.get(name);
    return (
      name !== self &&
      instance !== undefined &&
      instance.isServer !== true &&
      acceptsNewSessions(view, name)
    );
  });
}
