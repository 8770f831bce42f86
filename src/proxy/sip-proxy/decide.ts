import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { pipelineLimits } from './limits.ts';
import {
  assignmentKey,
  hasCredentials,
  type Assignment,
  type Rejection,
} from '../../protocol/sip/index.ts';
import {
  acceptsNewSessions,
  isAlone,
  mayServe,
  type ClusterView,
} from '../../cluster/view/index.ts';
import { addressedInstance, namedCall } from './addressed.ts';
import { answerOptions } from './local-response.ts';
import { callName, inviteOf } from '../../cluster/calls/call-names.ts';
import { ownerOf } from '../../cluster/affinity/key-overrides.ts';
import { followsAnother } from './classify.ts';
import { transactionOf, waitForInstance } from './deliver.ts';
import type { Directory, Holders } from './directory/directory.ts';
import { dialsEmergency } from './emergency-call.ts';
import type { KeyMoves } from './failover/key-moves.ts';
import { silenceFor, soleDigest, spareFor, withoutKey } from './failover/stakes.ts';
import { isFreeChoice } from '../../cluster/routing/envelope.ts';
import type { PendingKey } from '../../cluster/routing/routing-key.ts';
import { consistentHash, selectInstances } from '../../cluster/routing/selection.ts';
import { locatedBy, locateNew, locateStamped, type Located } from '../../cluster/routing/locate.ts';
import { isGossipSpreading } from './directory/entry-holders.ts';
import { mayHaveCopies } from './directory/rejections.ts';
import type { AdmissionQueue } from '../overload/admission-queue.ts';
import { windowFull } from '../overload/sip-windows.ts';
import type { PipelineOptions } from './ports.ts';
import type { LookupResults, SipRequest, SipRoute } from './request.ts';
import { peerWait, type Searcher } from './directory/search.ts';
import { handled, type Verdict } from './stage.ts';
import { tagOfDigest } from '../../protocol/ring/index.ts';
import { digestAt } from '../../cluster/routing/instance-pool.ts';
import type { Stamp } from '../../cluster/routing/stamp.ts';
import { mayFollowCall, poolRejection } from './request-pool.ts';
import type { Waiting, WaitKind, WaitQueue } from './waiting.ts';
import { Locator } from './locator.ts';
import { rejectMovedSubscription } from './moved-subscriptions.ts';

/*
 * Decides which instance gets a SIP request. The first of these steps that applies wins:
 *
 * 1. A valid stamp names a living instance.
 * 2. The request is an OPTIONS ping for the cluster itself, to which the peer responds.
 * 3. The Route or Request-URI names an instance's SIP server.
 * 4. The transaction is known from an earlier retransmission or from its INVITE.
 * 5. The stamped instance is gone, so its failover target takes over.
 * 6. An instance has the call that the request belongs to or refers to.
 * 7. The routing key or `sip.algorithm` selects an instance, and the overload windows admit the request.
 *
 * No step leaves the request's pool; see `request-pool.ts`.
 *
 * All requests of a transaction must reach the same instance, whichever peer receives them. Where another peer could
 * have chosen differently, the request waits while other peers are queried, and the decision is then made again with their
 * result. If no peer knows better, the local choice stands. If the query times out, a new request goes ahead, and a
 * request of an existing transaction or call waits.
 */

/** The next step for a request: deliver it, end it at this peer, or nothing, because it waits and will be routed again. */
export type SipDecision = SipRoute | Verdict | typeof handled;

/** The parts of a peer that {@link Decider} needs. */
export interface DeciderTools {
  readonly waiting: Waiting;
  readonly directory: Directory;
  readonly searcher: Searcher;
  readonly queue: AdmissionQueue;
  readonly keyMoves: KeyMoves;
  /** Returns the verdict for a request that waits for its instance. */
  readonly wait: (request: SipRequest, located: Located) => Verdict;
  /** Routes a request again after it has waited. */
  readonly route: (request: SipRequest) => void;
}

/** The requests of a transaction keep their order while one of them waits for an ENUM lookup. */
const enumWait: WaitKind = {
  dropReason: 'waiting-for-enum',
  messagesMax: pipelineLimits.pendingRequestsMax,
};

const enumOverflow: Verdict = { kind: 'drop', reason: enumWait.dropReason };
const peerOverflow: Verdict = { kind: 'drop', reason: 'too-many-asks' };

/** Makes the routing decisions of one peer. */
export class Decider {
  readonly #options: PipelineOptions;
  readonly #directory: Directory;
  readonly #searcher: Searcher;
  readonly #queue: AdmissionQueue;
  readonly #route: DeciderTools['route'];
  readonly #wait: DeciderTools['wait'];
  readonly #keyMoves: KeyMoves;
  readonly #locator: Locator;
  readonly #awaitingNumbers: WaitQueue;
  readonly #awaitingPeers: WaitQueue;

  constructor(
    options: PipelineOptions,
    { waiting, directory, searcher, queue, keyMoves, wait, route }: DeciderTools,
  ) {
    this.#options = options;
    this.#queue = queue;
    this.#awaitingPeers = waiting.queueOf(peerWait);
    this.#route = route;
    this.#wait = wait;
    this.#awaitingNumbers = waiting.queueOf(enumWait);
    this.#directory = directory;
    this.#searcher = searcher;
    this.#keyMoves = keyMoves;
    this.#locator = new Locator(options, directory, keyMoves);
  }

  decide(received: SipRequest): SipDecision {
    const request = this.#locator.withOwnKey(received);
    const { lookedUp, recognised } = request;
    const queried = lookedUp && this.#routeByQuery(request, lookedUp);
    if (queried !== undefined) return queried;

    // A stamp is checked first, because routing by it needs neither the rules nor the table of known transactions.
    const { stamp } = recognised;
    const stamped = stamp && stampedInstance(request, stamp, this.#options.view());
    if (stamp !== undefined && stamped !== undefined) {
      const rejection = rejectMovedSubscription(request, stamp, this.#locator, this.#options);
      return rejection ?? { kind: 'route', located: stamped, transaction: '', known: undefined };
    }
    const answer = answerOptions(request, this.#options);
    if (answer !== undefined) return { kind: 'answer', answer };

    const transaction = lookedUp?.transaction ?? this.#transactionOf(request);
    return (
      this.#follow(this.#awaitingPeers, transaction, request, peerOverflow) ??
      this.#follow(this.#awaitingNumbers, transaction, request, enumOverflow) ??
      this.#assign(request, transaction)
    );
  }

  /** Queues a request behind an earlier one of its transaction. Returns undefined if none is waiting. */
  #follow(
    queue: WaitQueue,
    transaction: string,
    request: SipRequest,
    overflow: Verdict,
  ): SipDecision | undefined {
    if (!queue.has(transaction)) return undefined;
    return queue.follow(transaction, request, () => this.#route(request)) ? handled : overflow;
  }

  /**
   * Routes a request that names its instance or belongs to a known transaction. Under overload, it rejects a new
   * request.
   */
  #assign(request: SipRequest, transaction: string): SipDecision {
    const known = this.#directory.recall(transaction);
    if (known === undefined && request.rejectionWithoutDialog !== undefined)
      return this.#findDialog(request, transaction, request.rejectionWithoutDialog);
    const shed = known === undefined ? this.#shed(request, transaction) : undefined;
    if (shed !== undefined) return shed;
    const located =
      this.#addressed(request, known) ?? (known && this.#locator.locateKnown(known, request));
    if (located !== undefined) return routeTo(located, request, transaction, known);
    return this.#begin(request, transaction);
  }

  /** Rejects a new request if another copy of it has been rejected, or if this peer is overloaded. */
  #shed(request: SipRequest, transaction: string): SipDecision | undefined {
    const { message, arrival } = request;
    const { shedding } = this.#options;
    const answer = this.#directory.rejectionOf(message, transaction);
    if (answer !== undefined) return { kind: 'answer', answer };
    const rejection = isNew(request) ? shedding?.rejectionOf(message, arrival) : undefined;
    if (rejection === undefined) return undefined;
    const dueMs = shedding?.confirmationDueMs();
    if (dueMs === undefined) return { kind: 'answer', answer: rejection };
    return this.#reject(request, transaction, rejection, dueMs);
  }

  /** Routes a request whose transaction this peer does not know, after querying other peers if they might know it. */
  #begin(request: SipRequest, transaction: string): SipDecision {
    const follows = followsAnother(request.message);
    const { queried, isCallUnknown = false } = request.lookedUp ?? {};
    if (follows && queried === undefined && !isCallUnknown) {
      return this.#ask(request, transaction, undefined);
    }
    const about = callOf(request);
    const located = this.#locator.initial(request, follows, about);
    if (located.kind === 'pending') return this.#awaitNumber(located, request, transaction);
    const callId = about ?? challengedCall(request, located);
    if (callId !== undefined && !isCallUnknown) {
      return this.#find(request, transaction, callId, located);
    }
    if (this.#mayBeElsewhere(request, transaction, located.instance)) return waitForInstance;
    return this.#beginAt(located, request, transaction);
  }

  /**
   * Routes a request to the chosen instance, unless other peers must first be queried for its routing key or
   * transaction.
   */
  #beginAt(chosen: Located, request: SipRequest, transaction: string): SipDecision {
    const { keys, view } = this.#options;
    const rejection = poolRejection(request, chosen, keys(), view());
    if (rejection !== undefined) return { kind: 'answer', answer: rejection };
    // The routing key may have come into use elsewhere while this peer was paused.
    if (beginsWithKey(chosen) && this.#options.peer.isCatchingUp()) return waitForInstance;
    if (this.#mayBeInUse(request, chosen)) return this.#findKey(request, transaction, chosen);
    const doubted = this.#doubtedHome(request, chosen);
    if (doubted === undefined) return this.#admit(chosen, request, transaction);
    const isOffered = this.#locator.offeredAt(request, chosen.keyDigest) !== undefined;
    const isInUse = isOffered || request.lookedUp?.isInUse;
    if (isInUse === undefined)
      return this.#findUse(request, transaction, {
        instance: doubted,
        keyDigest: chosen.keyDigest,
      });
    if (!isInUse) return this.#admit(chosen, request, transaction);
    return this.#join(joining(chosen, doubted, view()), request, transaction);
  }

  /** Routes a new session whose routing key is in use at a doubted instance; see `failover/stakes.ts`. */
  #join(home: Located, request: SipRequest, transaction: string): SipDecision {
    const { presence, view } = this.#options;
    const { instance = '' } = home;
    const escape = home.isNew ? undefined : escapeOf(request, home, view());
    if (escape !== undefined) return this.#admit(escape, request, transaction);
    const silence = silenceFor(request, home, this.#options);
    const spare = silence === 'long' ? spareFor(home, this.#options) : undefined;
    if (spare !== undefined)
      return this.#admit(
        { ...withoutKey(request.message, spare, view()), isNew: true },
        request,
        transaction,
      );
    // A directory entry would bind a request that cannot be delivered to the long wait.
    if (silence === 'short' && presence.waitsForSip(instance, 'session'))
      return this.#wait(request, home);
    // A call can take a moved routing key further only once it has a transaction.
    const hasMoved = this.#keyMoves.homeOf(home.keyDigest) === instance;
    if (wouldBeStranded(request, instance, view()) && !hasMoved) return this.#wait(request, home);
    return this.#admit(home, request, transaction);
  }

  /** Routes a request to an instance whose overload window has room for it. */
  #admit(wanted: Located, request: SipRequest, transaction: string): SipDecision {
    const { windows } = this.#options;
    if (this.#queue.hasExpired(request)) return this.#turnAway(wanted, request, transaction);
    const located = windows === undefined ? wanted : windows.place(request, wanted);
    if (located === undefined) return this.#turnAway(wanted, request, transaction);
    const { instance } = located;
    if (instance === undefined) return routeTo(located, request, transaction, undefined);
    if (request.isStandIn && beginsWithKey(located))
      this.#locator.offered.add(request.message, located.keyDigest, instance, this.#options.now());
    if (!this.#isCertain(request, located)) return this.#ask(request, transaction, located);
    // The request may be a retransmission that has crossed another peer's 503.
    return mayHaveCopies(request) && windows?.mayHaveRejected(instance) === true
      ? this.#ask(request, transaction, located, 'first')
      : routeTo(located, request, transaction, undefined);
  }

  /**
   * Queues or rejects a request for which no instance has room. An INVITE over UDP may be the retransmission of one
   * that another peer has admitted, so the directory is queried first.
   */
  #turnAway(located: Located, request: SipRequest, transaction: string): SipDecision {
    const { message, lookedUp, queuedSinceMs } = request;
    const mayWait = this.#queue.accepts(request, located);
    const hasQueried = lookedUp?.queried !== undefined || lookedUp?.isCallUnknown === true;
    if (mayWait && !hasQueried && mayHaveCopies(request) && !isAlone(this.#options.view())) {
      return this.#ask(request, transaction, undefined);
    }
    if (queuedSinceMs === undefined) this.#options.windows?.turnedAway(located);
    if (mayWait && this.#queue.add(request, located)) return handled;
    return this.#reject(request, transaction, windowFull(message));
  }

  /**
   * Rejects a request for overload. An INVITE is dropped instead if another peer may have delivered a copy of it.
   * @param untilMs the time from which the caller may have sent a further copy, which the directory does not know yet
   */
  #reject(
    request: SipRequest,
    transaction: string,
    answer: Rejection,
    untilMs = Infinity,
  ): SipDecision {
    if (!mayHaveCopies(request) || isAlone(this.#options.view())) return { kind: 'answer', answer };
    this.#directory.proposeRejection(request, transaction, answer, (known, isCertain) => {
      const queried = { known, proposal: undefined };
      if (known !== undefined) return this.#resume(request, { transaction, queried });
      const rejection = isCertain && this.#options.now() < untilMs ? answer : 'stale';
      this.#resume(request, { transaction, queried, rejection });
    });
    return handled;
  }

  /**
   * Whether a request's unknown transaction or call may be at a stalled peer, or at one that did not respond to the
   * lookup in time. Any other instance would reject the request, so it waits.
   *
   * @param instance the instance that would get the request
   */
  #mayBeElsewhere({ message, lookedUp }: SipRequest, transaction: string, instance = ''): boolean {
    const isCallLost = lookedUp?.isCallUnknown === true && message.toTag !== undefined;
    if (!followsAnother(message) && !isCallLost) return false;
    if (this.#searcher.unanswered.peersOf(transaction).some((peer) => peer !== instance))
      return true;
    const { view, presence } = this.#options;
    return [...view().instances.keys()].some((name) => presence.ofInstance(name) === 'silent');
  }

  /**
   * Searches the cluster for a call.
   * @param otherwise the destination if no instance has the call
   */
  #find(request: SipRequest, transaction: string, callId: string, otherwise: Located): SipDecision {
    const { keyDigest, instance, reason } = otherwise;
    // Undo the round-robin step. If no instance has the call, this request is routed again and gets the same
    // round-robin position. Otherwise the next request gets that position.
    if (reason === 'round-robin') this.#locator.roundRobinOf(keyDigest).turn--;
    const search = { transaction, callId, likely: isFreeChoice(reason) ? undefined : instance };
    this.#searcher.findCall(request, search, (found) =>
      this.#resumeAt(request, transaction, this.#atCall(request, keyDigest, found)),
    );
    return handled;
  }

  /** Routes a BYE that only its dialog admits. The directory comes first, because an earlier copy may have ended that dialog. */
  #findDialog(request: SipRequest, transaction: string, answer: Rejection): SipDecision {
    const { queried, isCallUnknown = false } = request.lookedUp ?? {};
    if (isCallUnknown)
      return this.#mayBeElsewhere(request, transaction)
        ? waitForInstance
        : { kind: 'answer', answer };
    if (queried === undefined) return this.#ask(request, transaction, undefined);
    this.#searcher.findDialog(request, transaction, (found) => {
      const located = this.#atCall(request, this.#locator.digestOf(request), found);
      if (located) this.#options.media?.request({ ...request, rejectionWithoutDialog: undefined });
      this.#resumeAt(request, transaction, located);
    });
    return handled;
  }

  /** @param proposal the place of the request's call, or undefined if a search has not found it */
  #resumeAt(request: SipRequest, transaction: string, proposal: Located | undefined): void {
    const queried = proposal && { known: undefined, proposal };
    this.#resume(request, { transaction, queried, isCallUnknown: proposal === undefined });
  }

  /** Routes a request to the instance at which a search has found its call, unless the request's pool forbids that. */
  #atCall(
    request: SipRequest,
    keyDigest: KeyDigest,
    instance: string | undefined,
  ): Located | undefined {
    if (instance === undefined) return undefined;
    const view = this.#options.view();
    const refersToCall = callOf(request) !== undefined;
    if (!mayFollowCall(request, { instance, keyDigest, refersToCall }, view)) return undefined;
    return locatedBy('memory', digestAt(view, instance, keyDigest), instance);
  }

  /** Whether the routing key may be in use at another instance whose affinity lease has not reached this peer yet. */
  #mayBeInUse({ lookedUp }: SipRequest, chosen: Located): boolean {
    const { reason, isNew: begins, keyDigest } = chosen;
    const isFromRule = reason === 'rule' || reason === 'plugin';
    if (!isFromRule || !begins || lookedUp?.isKeyQueried === true) return false;
    const { view, now, keyOverrides } = this.#options;
    if (!isGossipSpreading(view(), now())) return false;
    // A query would only find the registration that this request is free to leave.
    return keyOverrides.registrations.reportOf(keyDigest) === undefined;
  }

  #findKey(request: SipRequest, transaction: string, { keyDigest }: Located): SipDecision {
    this.#searcher.findKey(request, transaction, keyDigest, (holder) =>
      this.#resume(request, { transaction, isKeyQueried: true, holder }),
    );
    return handled;
  }

  /**
   * Returns the instance to which a new session's routing key belongs, if the session would go elsewhere although that
   * instance may still accept it: it is silent or suspect, its link is down, or only its HTTP server fails.
   */
  #doubtedHome(request: SipRequest, chosen: Located): string | undefined {
    const { keyDigest, instance = '', disputedUntilMs } = chosen;
    const view = this.#options.view();
    if (!beginsWithKey(chosen)) return undefined;
    if (disputedUntilMs < Infinity)
      return this.#options.presence.ofLink(instance) === 'up' ? undefined : instance;
    const home = this.#locator.homeFor(request, keyDigest) ?? ownerOf(keyDigest, view);
    return view.unavailable.get(home ?? '')?.extent === undefined ? undefined : home;
  }

  #findUse(request: SipRequest, transaction: string, home: Assignment): SipDecision {
    this.#searcher.findUse(request, transaction, home, (isInUse) =>
      this.#resume(request, { transaction, isInUse }),
    );
    return handled;
  }

  /**
   * Whether the chosen instance can be used without querying the transaction directory. That is the case if every peer
   * would choose this instance, or if the directory has already been queried.
   */
  #isCertain(request: SipRequest, located: Located): boolean {
    const { message, lookedUp } = request;
    const { reason, disputedUntilMs, instance = '' } = located;
    if (followsAnother(message)) return true;
    if (hasWaited(request) && !isAlone(this.#options.view())) return false;
    // Even if no instance has the call, the call may have just ended. The transaction directory then still knows where
    // its last requests went.
    if (isFreeChoice(reason) || lookedUp?.isCallUnknown === true) return false;
    const { view, now, presence } = this.#options;
    // The request would fail over to a successor, and another peer may already have sent a retransmission of it
    // elsewhere.
    if (presence.ofInstance(instance) !== 'up') return false;
    if (isAlone(view())) return true;
    const { convergingUntilMs, hasMixedRules } = view();
    return hasMixedRules !== true && Math.max(convergingUntilMs, disputedUntilMs) <= now();
  }

  /**
   * Queries the directory for a transaction.
   * @param proposal the proposed assignment, which applies if none exists
   */
  #ask(
    request: SipRequest,
    transaction: string,
    proposal: Located | undefined,
    holders: Holders = 'all',
  ): SipDecision {
    const { instance, keyDigest = noDigest } = proposal ?? {};
    const proposed = instance === undefined ? undefined : { instance, keyDigest };
    const isLinked = (): boolean => this.#options.presence.ofLink(instance ?? '') === 'up';
    const wasLinked = proposal !== undefined && beginsWithKey(proposal) && isLinked();
    this.#directory.query(request, { transaction, proposed, holders }, (known) => {
      // If the link has failed meanwhile, the request must not fail over before its routing key has been looked up.
      const isOutdated = known === undefined && wasLinked && !isLinked();
      const queried = isOutdated ? undefined : { known, proposal };
      this.#resume(request, { transaction, queried, isInUse: undefined });
    });
    return handled;
  }

  /** Routes a request by the result of querying other peers. Returns undefined if that result names no destination. */
  #routeByQuery(
    request: SipRequest,
    { transaction, queried, rejection }: LookupResults,
  ): SipDecision | undefined {
    if (rejection === 'stale') return { kind: 'drop', reason: 'stale' };
    if (rejection !== undefined) return { kind: 'answer', answer: rejection };
    if (queried === undefined) return undefined;
    const { known = this.#recoverEntry(request, transaction), proposal } = queried;
    const answer = this.#directory.rejectionOf(request.message, transaction);
    if (known === undefined && answer !== undefined) return { kind: 'answer', answer };
    const located = known === undefined ? proposal : this.#locator.locateKnown(known, request);
    return located && routeTo(located, request, transaction, known);
  }

  /** Restores the directory entry of a CANCEL's INVITE from the call table, which outlives restarts of the peers. */
  #recoverEntry(request: SipRequest, transaction: string): Assignment | undefined {
    const { message } = request;
    if (message.method !== 'CANCEL') return undefined;
    const { tracked, view } = this.#options;
    const [instance] = tracked.instancesWithInvite(callName(message.callId), inviteOf(message));
    if (instance === undefined) return undefined;
    const entry = {
      instance,
      keyDigest: digestAt(view(), instance, this.#locator.digestOf(request)),
    };
    this.#directory.store(transaction, entry);
    return entry;
  }

  /**
   * Holds a request until its ENUM lookup ends. The number of waiting requests and of lookups per request is bounded.
   */
  #awaitNumber({ number }: PendingKey, request: SipRequest, transaction: string): SipDecision {
    const numbersAwaited = (request.lookedUp?.numbersAwaited ?? 0) + 1;
    if (numbersAwaited > pipelineLimits.numbersPerRequestMax) return enumOverflow;
    const resume = (): void => this.#resume(request, { transaction, numbersAwaited });
    const leave = this.#awaitingNumbers.hold(transaction, request, resume);
    if (leave === undefined) return enumOverflow;
    void this.#options.ports.numberKnown(number).finally(() => leave(resume));
    return handled;
  }

  /** Routes a request again, with the result of its latest lookup added to those of the earlier ones. */
  #resume(request: SipRequest, result: LookupResults): void {
    this.#route({ ...request, lookedUp: { ...request.lookedUp, ...result } });
  }

  /**
   * Returns a request's transaction. The ACK for a failure has a To tag but its INVITE's branch (RFC 3261 section
   * 17.1.1.3).
   */
  #transactionOf(request: SipRequest): string {
    const { message, sender } = request;
    if (message.method === 'ACK' && sender !== undefined) {
      const ofInvite = assignmentKey(message, message.topVia?.branch);
      if (this.#directory.recall(ofInvite) !== undefined) return ofInvite;
    }
    const hasPools = this.#options.view().pools !== undefined;
    if (hasPools && sender === undefined && followsAnother(message)) {
      // The name has no branch if the INVITE is older than the first pool, or if it is a re-INVITE.
      const ofInvite = assignmentKey(message);
      if (this.#directory.recall(ofInvite) !== undefined) return ofInvite;
    }
    return transactionOf(request, hasPools);
  }

  #addressed(request: SipRequest, known: Assignment | undefined): Located | undefined {
    const { message, recognised } = request;
    const view = this.#options.view();
    const instance = addressedInstance(message, recognised, view);
    if (instance === undefined) return undefined;
    const { stamp } = recognised;
    const keyDigest = known?.keyDigest ?? stamp?.bekey ?? this.#locator.digestOf(request);
    const located = locatedBy('addressed', keyDigest, instance);
    if (known === undefined && this.#needsTransaction(request, located)) return undefined;
    return mayServe(view, instance, keyDigest) ? located : undefined;
  }

  /**
   * Whether other peers must be queried for the transaction of a CANCEL or ACK that addresses an instance. It may come
   * from a former trunk, or its INVITE may have had a header that led it to another pool.
   */
  #needsTransaction(request: SipRequest, located: Located): boolean {
    const { keys, view } = this.#options;
    if (request.sender !== undefined || !followsAnother(request.message)) return false;
    if (request.rejectionIfUnknown !== undefined) return true;
    return poolRejection(request, located, keys(), view()) !== undefined;
  }
}

/**
 * Routes a request by its stamp. A Path or a registered Contact outlives calls, so the stamp of an initial request may
 * name an instance that has since moved on to another tenant's pool. Such a request fails over within the stamp's pool.
 */
function stampedInstance(
  { message }: SipRequest,
  stamp: Stamp,
  view: ClusterView,
): Located | undefined {
  const isBound = message.toTag !== undefined || tagOfDigest(stamp.bekey) === '';
  return isBound || mayServe(view, stamp.beroute, stamp.bekey)
    ? locateStamped(stamp, view)
    : undefined;
}

function beginsWithKey({ reason, isNew: begins }: Located): boolean {
  return begins && (reason === 'rule' || reason === 'plugin' || reason === 'claim');
}

/**
 * Routes a new session to the instance at which its routing key is in use. It waits for a silent instance like a request
 * of an existing call, because any other instance would start a second conference.
 */
function joining(chosen: Located, instance: string, view: ClusterView): Located {
  const isNew = view.unavailable.get(instance)?.extent === 'http';
  return { ...chosen, instance, reason: 'claim', isNew, disputedUntilMs: Infinity };
}

/** An emergency call needs any server now. Returns undefined for another request, or if no other server is available. */
function escapeOf(request: SipRequest, home: Located, view: ClusterView): Located | undefined {
  if (!dialsEmergency(request)) return undefined;
  const digest = soleDigest(request.message, home.keyDigest, view);
  const isSpare = (it: string): boolean => it !== home.instance && acceptsNewSessions(view, it);
  if (!selectInstances(consistentHash, view, digest, 2).some(isSpare)) return undefined;
  return {
    ...locateNew({ kind: 'key', digest, reason: 'fallback' }, view),
    disputedUntilMs: Infinity,
    leftHome: home.instance,
  };
}

/**
 * Whether a request must wait at this peer for a silent server. With a connection on both sides nobody retransmits it
 * (RFC 3261 section 17.1), so it would not fail over once the server is declared down.
 */
function wouldBeStranded({ arrival }: SipRequest, instance: string, view: ClusterView): boolean {
  const { cause, extent } = view.unavailable.get(instance) ?? {};
  const isSilent = cause === 'reported' && extent === 'suspicion';
  return (
    isSilent && ![arrival.transport, view.instances.get(instance)?.sipTransport].includes('UDP')
  );
}

function routeTo(
  located: Located,
  { message }: SipRequest,
  transaction: string,
  known: Assignment | undefined,
): SipRoute {
  const isStray = known === undefined && followsAnother(message);
  return { kind: 'route', located, transaction: isStray ? '' : transaction, known };
}

/**
 * Returns the Call-ID to search the cluster for, if a request belongs to or refers to a call. The request's routing key
 * may not lead to that call: the rules may have read a header that only the INVITE had, and the ring or the rules may
 * have changed. No search is needed for a stamped request, or for a CANCEL, which follows its transaction.
 */
function callOf({ message, recognised }: SipRequest): string | undefined {
  if (recognised.stamp !== undefined || message.method === 'CANCEL') return undefined;
  return message.toTag === undefined ? namedCall(message) : message.callId;
}

/**
 * Returns the Call-ID of a request that carries credentials and would otherwise be routed by round robin or least
 * calls. Such a request must reach the instance that sent the authentication challenge. Hashing the Call-ID ensures
 * that, because the Call-ID stays the same (RFC 3261 section 8.1.3.5).
 */
function challengedCall({ message }: SipRequest, { reason }: Located): string | undefined {
  return isFreeChoice(reason) && hasCredentials(message) ? message.callId : undefined;
}

/**
 * Whether a request is an initial request that still needs the overload check. A request that has waited for a lookup
 * has already passed that check.
 */
function isNew({ message, recognised, lookedUp }: SipRequest): boolean {
  const goesOn = message.toTag !== undefined || recognised.stamp !== undefined;
  return lookedUp === undefined && !goesOn && !followsAnother(message);
}

/** While a request was waiting, another peer may have rejected or delivered a retransmission of it. */
function hasWaited({ queuedSinceMs, decided }: SipRequest): boolean {
  return queuedSinceMs !== undefined || decided?.mayHaveRival === true;
}
