import type { KeyDigest } from '../../../base/key-digest.ts';
import {
  assignmentKey,
  challengeKey,
  hasCredentials,
  viaParameter,
  type Assignment,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { followsAnother } from '../classify.ts';
import { transactionAt, transactionOf } from '../deliver.ts';
import { isFreeChoice, type Envelope } from '../../../cluster/routing/envelope.ts';
import { BoundedCache, own } from '../../../base/bounded-cache.ts';
import { callName, callOf, inviteOf } from '../../../cluster/calls/call-names.ts';
import { forwardingLimits } from '../limits.ts';
import { isKeyDigest } from '../../../protocol/ring/index.ts';
import { fallbackKey } from '../../../cluster/routing/routing-key.ts';
import { holdersOf, entryHolders, isGossipSpreading } from './entry-holders.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRoute, SipRequest } from '../request.ts';
import { isRejectionEntry, mayHaveCopies, rejectionIn, rejectionName } from './rejections.ts';
import type { Searcher } from './search.ts';
import { isAlone, peersOf, type ClusterView } from '../../../cluster/view/index.ts';

interface MovedCall extends Assignment {
  /** The first instance that the call has left, if this peer knows it. */
  readonly origin: string | undefined;
}

/*
 * The transaction directory records which instance has which SIP transaction.
 *
 * A retransmission, a CANCEL or the ACK of a non-2xx response must reach the same instance as the original request, but
 * it can enter the cluster at any peer. Stamps, rules and the ring usually produce the same choice. They do not when
 * the choice was free (round robin, least calls), when the ring has changed, when the first choice was unreachable, or
 * when a rule reads a header that a CANCEL does not copy.
 *
 * The ingress peer therefore stores each assignment and sends a directory entry to a few entry holders. These are the
 * ring successors of the fallback key, which all messages of a transaction share. A peer that cannot route a request
 * from its own knowledge holds the request and queries the holders. For a new transaction it also proposes an
 * assignment. The first holder keeps the first proposal, so two peers that receive the same request agree.
 *
 * Entries are not acknowledged and expire with the transaction. If too many requests are already waiting, the request is
 * routed as if no entry existed. For a query that times out, see `unanswered-queries.ts`.
 */

/** Which holders of an entry are queried. The first one suffices to find a rejection, because rejections are proposed to it. */
export type Holders = 'all' | 'first';

/** A directory lookup of a transaction for which this peer has no entry. */
interface TransactionLookup {
  readonly transaction: string;
  /**
   * The instance assignment to use if no peer has an entry. It is undefined for a request that cannot start a
   * transaction.
   */
  readonly proposed: Assignment | undefined;
  /** The default is `all`. */
  readonly holders?: Holders;
}

/** Matches the result of `assignmentKey`: `i` or `n` and a 64-bit hash. */
const transactionPattern = /^[in][0-9a-z]{8,14}$/;
const instancePattern = /^[\w.-]{1,128}$/;

/** This peer's part of the transaction directory. */
export class Directory {
  readonly #options: PipelineOptions;
  readonly #searcher: Searcher;
  #movedCalls: BoundedCache<MovedCall> | undefined;

  constructor(options: PipelineOptions, searcher: Searcher) {
    this.#options = options;
    this.#searcher = searcher;
  }

  /** Returns the local entry of a transaction. */
  recall(transaction: string): Assignment | undefined {
    const entry = this.#options.memory.get(transaction, this.#options.now());
    return isRejectionEntry(entry) ? undefined : entry;
  }

  /** Returns the rejection that a copy of an INVITE has had, as far as this peer knows. */
  rejectionOf(message: SipMessage, transaction: string): Rejection | undefined {
    const entry = this.#options.memory.get(transaction, this.#options.now());
    return isRejectionEntry(entry) ? rejectionIn(entry, message) : undefined;
  }

  /**
   * Makes sure that no peer has delivered a copy of an INVITE that this peer wants to reject; see `rejections.ts`.
   * @param decided receives the instance that has a copy, and whether all queried peers have responded
   */
  proposeRejection(
    request: SipRequest,
    transaction: string,
    rejection: Rejection,
    decided: (known: Assignment | undefined, isCertain: boolean) => void,
  ): void {
    const { message } = request;
    const { memory, now } = this.#options;
    const view = this.#options.view();
    const keyDigest = this.#digestOf(message);
    const proposed = { instance: rejectionName(message, rejection), keyDigest };
    // The first holder gets every entry. Only soon after a ring change may another one know more.
    const first = (view.peers ?? view.ring).successors(keyDigest, 1);
    const holders = isGossipSpreading(view, now()) ? holdersOf(keyDigest, view, now()) : first;
    const others = [...holders].filter((peer) => peer !== view.self);
    let isCertain = false;
    const settle = this.#searcher.hold(request, transaction, (found) => {
      const known = this.recall(transaction) ?? (isRejectionEntry(found) ? undefined : found);
      if (known === undefined && isCertain) memory.set(transaction, proposed, now());
      decided(known, isCertain);
    });
    if (settle === undefined) return;
    this.#queryHolders({ transaction, proposed }, first[0], new Set(others), (found, slow) => {
      isCertain = slow.length === 0;
      settle(found);
    });
  }

  /**
   * Agrees on a rejection whose cause other peers may not see. They would admit a copy without a query, so all get the entry.
   * @param decided receives false if another copy of the INVITE may be open at an instance
   */
  rejectAllCopies(
    request: SipRequest,
    rejection: Rejection,
    decided: (isRejected: boolean) => void,
  ): void {
    const { message, sender } = request;
    const { pools } = this.#options.view();
    const isIncoming =
      mayHaveCopies(request) && sender === undefined && message.toTag === undefined;
    if (!isIncoming) return decided(true);
    const transaction = transactionOf(request, pools !== undefined);
    const entry = {
      instance: rejectionName(message, rejection),
      keyDigest: this.#digestOf(message),
    };
    this.proposeRejection(request, transaction, rejection, (known) => {
      if (known === undefined) this.correct(transaction, entry);
      decided(known === undefined || this.#lacksInvite(known.instance, message));
    });
  }

  /** An entry may be that of an earlier fork. Only a keeper of the instance's calls knows the branches that are open there. */
  #lacksInvite(instance: string, invite: SipMessage): boolean {
    const { tracked, names } = this.#options;
    const open = tracked.instancesWithInvite(callOf(invite), inviteOf(invite));
    return open.length === 0 && tracked.keepersOf(instance).includes(names.self);
  }

  /**
   * Records which instance received a request, and sends the entry to the peers responsible for storing it, unless it
   * was already known. A request that was routed by its stamp needs no entry.
   */
  remember(request: SipRequest, route: SipRoute, instance: string): void {
    const { message } = request;
    const target = this.#options.view().instances.get(instance);
    if (target?.isServer === true && message.method === 'INVITE') {
      this.#searcher.serverHasCall(message.callId, instance);
    }
    const transaction = transactionAt(instance, request, route);
    if (transaction === '') return;
    const { located, known } = route;
    const { memory, now, names, ports } = this.#options;
    const view = this.#options.view();
    const assignment = { instance, keyDigest: own(located.keyDigest) };
    memory.set(transaction, assignment, now());
    if (known?.instance === instance || !this.#needsEntry(request, view)) return;
    const digest = this.#digestOf(request.message);
    // Another peer may still reach the instance that this peer could not, or may consider the skipped instance
    // available.
    const isMoved = located.instance !== instance || located.disputedUntilMs === Infinity;
    const isShared = isPredictable(route, instance, view, now());
    // The peer that receives the relayed request stores the entry from its envelope and needs no separate message. This
    // does not apply to an instance with several worker processes, because any one of them may receive the request.
    const learnsFromRequest = (holder: string): boolean =>
      holder === instance && instance !== view.instance && target?.workers === undefined;
    const entry = { kind: 'directory-entry', transaction, assignment } as const;
    for (const holder of entryHolders(digest, view, now(), isMoved)) {
      if (holder === names.self || learnsFromRequest(holder)) continue;
      ports.notify(holder, entry, isShared);
    }
  }

  /** Without a choice of instances, other peers need only the entry of an INVITE, so that they do not reject a copy. */
  #needsEntry(request: SipRequest, view: ClusterView): boolean {
    return !isOnlyChoice(view) || (!isAlone(view) && mayHaveCopies(request));
  }

  /**
   * Keeps the entry of a ringing INVITE alive for its CANCEL. Each provisional response above 100 restarts Timer C (RFC
   * 3261 section 16.7), and reading an entry refreshes it.
   */
  refreshRinging(response: SipMessage): void {
    const { status, cseqMethod } = response;
    if (status <= 100 || status >= 200 || cseqMethod !== 'INVITE') return;
    if (this.recall(assignmentKey(response)) !== undefined) return;
    // An INVITE that an application proxied is stored under the application's branch, which is in the second Via.
    const [, below] = response.headers('via');
    if (below === undefined) return;
    this.recall(assignmentKey(response, viaParameter(below, 'branch')));
  }

  /**
   * Queries the peers that may hold an entry of the transaction. At most `transactionLimits.asksMax` requests wait at a
   * time, and further ones are routed without a query.
   *
   * @param decided Called exactly once, and synchronously if no query is sent. It receives the existing entry, or
   *   undefined if there is none and the proposal, if any, applies.
   */
  query(
    request: SipRequest,
    lookup: TransactionLookup,
    decided: (known: Assignment | undefined, isAsked: boolean) => void,
  ): void {
    const { message, arrival } = request;
    const { transaction, proposed } = lookup;
    const digest = this.#digestOf(message);
    const { memory, now } = this.#options;
    const view = this.#options.view();
    const [first] = (view.peers ?? view.ring).successors(digest, 1);
    // If this peer is the first of those that store the transaction's entry, it stores the proposed assignment now, so
    // that concurrent queries from other peers find it.
    if (proposed !== undefined && first === view.self) memory.set(transaction, proposed, now());
    const isQueried = (peer: string): boolean => lookup.holders !== 'first' || peer === first;
    const holders = new Set([...holdersOf(digest, view, now())].filter(isQueried));
    // A call can ring for an hour, long after its directory entries have expired. The peer of the ringing instance
    // still has an entry, so all peers are queried for a request that cannot start a transaction.
    const others =
      proposed === undefined && followsAnother(message)
        ? peersOf(view).filter((peer) => peer !== view.self && !holders.has(peer))
        : [];
    if (holders.size + others.length === 0) return decided(undefined, true);
    const settle = this.#searcher.hold(request, transaction, (found, isAsked) => {
      if (!isRejectionEntry(found)) return decided(found, isAsked);
      memory.set(transaction, found, now());
      decided(undefined, isAsked);
    });
    if (settle === undefined) return;
    this.#queryHolders(lookup, first, holders, (found, slow) => {
      if (found !== undefined) return settle(found);
      this.#searcher.search(
        others,
        { kind: 'find-transaction', transaction },
        (known, slowOthers = []) => {
          this.#searcher.unanswered.record(
            transaction,
            known === undefined ? [...slow, ...slowOthers] : [],
          );
          if (known !== undefined || message.method !== 'CANCEL') settle(known);
          else this.#searcher.findInvite(request, digest, settle);
        },
        arrival.address,
      );
    });
  }

  /**
   * Queries the peers that store a transaction's entry (its holders). Only the first holder gets the proposed
   * assignment, and returns it to any later query. An entry at another holder, for example from before a ring change,
   * takes precedence and is sent to the first holder as a correction.
   */
  #queryHolders(
    { transaction, proposed }: TransactionLookup,
    first: string | undefined,
    holders: ReadonlySet<string>,
    decided: (known: Assignment | undefined, unanswered: readonly string[]) => void,
  ): void {
    const { ports } = this.#options;
    const isProposed = proposed !== undefined && first !== undefined && holders.has(first);
    const others = [...holders].filter((peer) => !isProposed || peer !== first);
    let open = Number(isProposed) + Number(others.length > 0);
    if (open === 0) return decided(undefined, []);
    const unanswered: string[] = [];
    const answered = (known: Assignment | undefined, slow: readonly string[] = []): void => {
      unanswered.push(...slow);
      open--;
      if (known !== undefined || open === 0) decided(known, unanswered);
    };
    if (isProposed) {
      ports.query([first], { kind: 'find-transaction', transaction, proposed }, (known, slow) =>
        answered(isSame(known, proposed) ? undefined : known, slow),
      );
    }
    if (others.length === 0) return;
    ports.query(others, { kind: 'find-transaction', transaction }, (known, slow) => {
      if (isProposed && known !== undefined) {
        ports.notify(first, { kind: 'directory-entry', transaction, assignment: known });
      }
      answered(known, slow);
    });
  }

  /** Stores the entry that the envelope of a relayed request carries. */
  learn({ transaction, instance, keyDigest }: Envelope): void {
    if (transaction !== '') this.store(transaction, { instance, keyDigest });
  }

  /** Stores an entry from another peer. A malformed entry is counted and ignored, and the result is then false. */
  store(transaction: string, assignment: Assignment): boolean {
    const { memory, now, counters } = this.#options;
    const isValid = isWellFormed(transaction, assignment);
    if (!isValid) counters.count('sip_directory', 'malformed');
    // A CANCEL must still find the copy that was delivered.
    else if (!isRejectionEntry(assignment) || this.recall(transaction) === undefined)
      memory.set(transaction, assignment, now());
    return isValid;
  }

  /** Replaces an entry at all peers. */
  correct(transaction: string, assignment: Assignment): void {
    const { view, ports } = this.#options;
    if (!this.store(transaction, assignment)) return;
    for (const peer of peersOf(view())) {
      if (peer !== view().self)
        ports.notify(peer, { kind: 'directory-entry', transaction, assignment });
    }
  }

  /** Records that a call has left the instance that its routing key selects. @param call its `callName` */
  callMoved(call: string, assignment: Assignment, from: string | undefined): void {
    const moved = (this.#movedCalls ??= new BoundedCache(forwardingLimits.callsRemembered));
    const origin = moved.peek(call)?.origin ?? (from === assignment.instance ? undefined : from);
    moved.set(call, { ...assignment, origin });
  }

  /** Returns where a moved call was challenged, if a request answers that challenge (RFC 3261 section 22.2). */
  challengerOf(request: SipMessage): MovedCall | undefined {
    if (this.#movedCalls === undefined || !hasCredentials(request)) return undefined;
    return this.#movedCalls.get(callName(request.callId));
  }

  /**
   * Records at all peers where a request other than INVITE was challenged after a failover. The entry is for the next
   * CSeq number only, because a phone keeps the Call-ID of its REGISTER for as long as it runs.
   */
  spareChallenged(challenge: SipMessage, assignment: Assignment): void {
    this.correct(challengeKey(challenge), assignment);
  }

  /** Returns the instance from {@link spareChallenged}, if a request answers its challenge. */
  challengingSpareOf(request: SipMessage): Assignment | undefined {
    return hasCredentials(request) ? this.recall(challengeKey(request)) : undefined;
  }

  /**
   * Answers another peer's query for a transaction. If there is no entry, the assignment that the peer proposed is
   * stored and returned.
   */
  answer(transaction: string, proposed: Assignment | undefined): Assignment | undefined {
    const { memory, now, counters } = this.#options;
    if (!isWellFormed(transaction, proposed)) {
      counters.count('sip_directory', 'malformed');
      return undefined;
    }
    const known = memory.get(transaction, now());
    if (known === undefined && proposed !== undefined) memory.set(transaction, proposed, now());
    return known ?? proposed;
  }

  /** Returns the digest whose first ring successors store the directory entry of a transaction. */
  #digestOf(message: SipMessage): KeyDigest {
    const { config, keys } = this.#options;
    return keys().fallbackDigest(fallbackKey(message, config.sip.fallbackKey));
  }
}

/** Returns whether every peer would choose this instance even without a directory entry. */
function isPredictable(
  { located }: SipRoute,
  instance: string,
  { convergingUntilMs, hasMixedRules }: ClusterView,
  nowMs: number,
): boolean {
  if (located.instance !== instance || isFreeChoice(located.reason)) return false;
  return hasMixedRules !== true && Math.max(convergingUntilMs, located.disputedUntilMs) <= nowMs;
}

function isSame(a: Assignment | undefined, b: Assignment): boolean {
  return a?.instance === b.instance && a.keyDigest === b.keyDigest;
}

/** Returns whether only one instance is in service, so that no peer could choose another one. */
function isOnlyChoice({ ring, instances }: ClusterView): boolean {
  if (ring.members.length > 1) return false;
  let serving = 0;
  for (const { status } of instances.values()) if (status !== 'disabled') serving++;
  return serving < 2;
}

function isWellFormed(transaction: string, assignment: Assignment | undefined): boolean {
  if (!transactionPattern.test(transaction)) return false;
  if (assignment === undefined) return true;
  return instancePattern.test(assignment.instance) && isKeyDigest(assignment.keyDigest);
}
