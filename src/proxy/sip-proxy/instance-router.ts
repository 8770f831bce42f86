import { BoundedCache } from '../../base/bounded-cache.ts';
import { AdmissionQueue } from '../overload/admission-queue.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import type { Rejection, SipMessage } from '../../protocol/sip/index.ts';
import { Decider } from './decide.ts';
import { deliver, waitForInstance } from './deliver.ts';
import type { Searcher } from './directory/search.ts';
import { isRepeatable, spareFor } from './failover/stakes.ts';
import { HeldRequests } from './held-requests.ts';
import { pipelineLimits, retryLimits } from './limits.ts';
import { cancelAccepted, terminated } from './own-response.ts';
import { RecentRequests, type RecentRequest } from './recent-requests.ts';
import { asReceived, type SipRequest, type SipRoute } from './request.ts';
import type { SipResponse, Verdict } from './stage.ts';
import { overtaken } from './transactions/index.ts';
import {
  leavesSilentInstance,
  rejectersOf,
  resendsToLeftHome,
  trackAvoidance,
  trackDelivery,
  trackSpillOver,
} from './failover/to-instance.ts';
import type { InstanceTools } from './failover/instance-destination.ts';
import type { Waiting } from './waiting.ts';

/** The parts of a peer that {@link InstanceRouter} needs. */
export interface RouterTools extends InstanceTools {
  readonly waiting: Waiting;
  readonly searcher: Searcher;
  /** Ends a request and its transaction at this peer. */
  readonly reject: (request: SipRequest, verdict: Verdict) => void;
  /** Passes on a response that {@link InstanceRouter.delays} has taken. */
  readonly resumeResponse: (response: SipResponse) => void;
}

/**
 * The last stage of a request that stays in the cluster:
 *
 * 1. decide.ts selects an instance, querying other peers where they might disagree.
 * 2. deliver.ts rewrites the request and sends it to the instance, or to the instance's peer.
 * 3. directory/ remembers the choice, so that retransmissions, CANCEL and ACK follow it through any peer.
 * 4. transactions/ keeps soft state if the request may have to fail over or to be retransmitted.
 */
export class InstanceRouter {
  readonly #tools: RouterTools;
  readonly #decider: Decider;
  readonly #held: HeldRequests;
  readonly #queue: AdmissionQueue;
  readonly #recent = new RecentRequests();
  /** The responses that an embedded module has sent during the delivery of an INVITE; undefined at other times. */
  #earlyResponses: SipResponse[] | undefined;

  constructor(tools: Omit<RouterTools, 'retryBudgets'>) {
    const { options, waiting, directory, searcher, keyMoves, transactions } = tools;
    this.#tools = { ...tools, retryBudgets: new BoundedCache(retryLimits.remembered) };
    const route = (request: SipRequest): void => this.route(request);
    const reject = (request: SipRequest, answer: Rejection): void =>
      tools.reject(request, { kind: 'answer', answer });
    this.#held = new HeldRequests(options, { waiting, route, reject });
    const queue = (this.#queue = new AdmissionQueue(options, { waiting, route, reject }));
    const wait = ({ message }: SipRequest, located: Located): Verdict => {
      transactions.routed(message, located, true);
      return waitForInstance;
    };
    this.#decider = new Decider(options, {
      waiting,
      directory,
      searcher,
      queue,
      keyMoves,
      wait,
      route,
    });
  }

  stop(): void {
    this.#queue.stop();
  }

  /** Delivers a request to an instance. A request that has to wait for a lookup starts here again afterwards. */
  route(request: SipRequest): void {
    if (this.#isLeftBehind(request))
      return this.#tools.options.counters.count('sip_drops', 'stale');
    if (this.#isCancelledEarly(request))
      return this.#reject(request, { kind: 'answer', answer: terminated });
    if (this.#queue.absorbs(request)) return;
    if (this.#held.isBehind(request)) return this.#held.hold(request);
    if (this.#tools.options.peer.isRelinking()) return this.#reject(request, waitForInstance);
    if (resendsToLeftHome(request, this.#tools.transactions)) return;
    const decision = this.#decider.decide(request);
    if (decision.kind === 'handled') return;
    if (request.leaveIfUnknown !== undefined && !hasKnownInvite(decision))
      return request.leaveIfUnknown();
    this.#carryOut(
      request,
      decision.kind === 'route' ? this.#withoutWait(request, decision) : decision,
    );
  }

  /** Moves a request that another instance can serve away from a silent instance, even if an earlier copy has gone there. */
  #withoutWait({ message, cannotWait }: SipRequest, route: SipRoute): SipRoute {
    const { options } = this.#tools;
    const { located } = route;
    const isOverdue =
      isRepeatable(message, located, options) &&
      options.presence.silenceOf(located.instance ?? '') === 'long';
    const mayLeave =
      (isOverdue || (cannotWait === true && !located.isNew)) && located.reason !== 'addressed';
    const spare = mayLeave ? spareFor(located, options) : undefined;
    if (spare === undefined) return route;
    options.counters.count('sip_failovers', 'silent');
    return { ...route, located: spare };
  }

  /** Whether a CANCEL has overtaken its INVITE between a stage's decision and the first delivery. */
  #isCancelledEarly(request: SipRequest): boolean {
    const isCancelled = request.decided?.isCancelled?.() === true;
    return (
      isCancelled && request.message.method === 'INVITE' && !this.#tools.transactions.of(request)
    );
  }

  /** Whether an INVITE has been moved or answered while this copy was waiting. The copy would begin another call. */
  #isLeftBehind(request: SipRequest): boolean {
    const { message, heldSinceMs, queuedSinceMs, lookedUp } = request;
    if (message.method !== 'INVITE' || (heldSinceMs ?? queuedSinceMs ?? lookedUp) === undefined)
      return false;
    return this.#tools.transactions.of(request)?.hasOvertaken(request) === true;
  }

  #carryOut(request: SipRequest, decision: SipRoute | Verdict): void {
    if (decision.kind !== 'route') {
      const isPostponed = this.#tools.transactions.strayCancels.postpones(request, decision);
      return this.#reject(request, isPostponed ? waitForInstance : decision);
    }
    const answer = rejectionOf(request, decision);
    if (answer !== undefined) return this.#carryOut(request, { kind: 'answer', answer });

    if (isOvertaken(request, decision)) return this.#reject(request, overtaken);
    if (request.message.method === 'CANCEL') return this.#cancel(request, decision);
    if (request.message.method !== 'INVITE') return this.#deliver(request, decision);

    const outer = this.#earlyResponses;
    const early: SipResponse[] = (this.#earlyResponses = []);
    try {
      this.#deliver(request, decision);
    } finally {
      this.#earlyResponses = outer;
    }
    for (const response of early) this.#tools.resumeResponse(response);
  }

  /**
   * Delays a response that an embedded module sends during a delivery, until the INVITE's transaction is recorded. Also
   * delays a response until it is known whether its call may fail over or return.
   */
  delays(response: SipResponse): boolean {
    this.#earlyResponses?.push(response);
    if (this.#earlyResponses !== undefined) return true;
    const { transactions, resumeResponse } = this.#tools;
    return transactions.delays(response.message, () => resumeResponse(response));
  }

  /**
   * Returns the original of a request that an instance has returned undelivered, so that it can be routed again. The
   * result is undefined if the request is too old, or has been returned too often.
   */
  originalOf(returned: SipMessage): RecentRequest | undefined {
    const original = this.#recent.take(returned);
    const returnCount = (original?.arrival.returnCount ?? 0) + 1;
    if (original === undefined || returnCount > pipelineLimits.returnsMax) return undefined;
    return { bytes: original.bytes, arrival: { ...original.arrival, returnCount } };
  }

  #cancel(request: SipRequest, decision: SipRoute): void {
    const { options, transactions } = this.#tools;
    transactions.cancelRouted(request, decision, (isCancelled) => {
      if (!isCancelled) return this.#deliver(request, decision);
      // The other peer may die before its own CANCEL has arrived.
      deliver({ ...request, isOwn: true }, decision, options, []);
      this.#reject(request, { kind: 'answer', answer: cancelAccepted });
    });
  }

  #deliver(request: SipRequest, decision: SipRoute): void {
    const { options, directory, transactions } = this.#tools;
    const { message, arrival } = request;
    if (leavesSilentInstance(request, decision, transactions)) return;
    const marked = transactions.pausedDialogs.delivering(request);
    const acceptedBy = deliver(marked, decision, options, rejectersOf(request, transactions));
    this.#reportMissedBye(request, acceptedBy);
    transactions.routed(message, decision.located, acceptedBy === waitForInstance);
    // Only the instance of its INVITE can serve a CANCEL, so it waits for that instance, and does not move the INVITE.
    const isBound = message.method === 'CANCEL' && decision.known !== undefined;
    if (typeof acceptedBy !== 'string')
      return this.#reject(request, isBound ? waitForInstance : acceptedBy);

    const isInvite = message.method === 'INVITE';
    if (isInvite) transactions.diverted.delivered(request, decision, acceptedBy);
    if (!isBound) directory.remember(request, decision, acceptedBy);
    if (isInvite) transactions.diverted.reportConflicts(decision.transaction);
    this.#track(request, decision, acceptedBy);
    if (message.method !== 'ACK')
      this.#recent.keep(request.decided?.received ?? asReceived(request).bytes, arrival);
  }

  /** Records a delivered request for failover and for the counts of calls. */
  #track(request: SipRequest, decision: SipRoute, acceptedBy: string): void {
    const tools = this.#tools;
    const isInvite = request.message.method === 'INVITE';
    trackDelivery(request, decision, acceptedBy, tools);
    if (decision.located.spilledFrom !== undefined) {
      trackSpillOver(request, decision, acceptedBy, tools);
    } else if (isInvite) trackAvoidance(request, decision, acceptedBy, tools);
    if (isInvite && decision.located.isNew) tools.options.callCounts.assigned(acceptedBy);
  }

  /** Reports a BYE that failed over or found no instance, because the stamped instance would keep counting its call. */
  #reportMissedBye(request: SipRequest, acceptedBy: string | Verdict): void {
    const { message, recognised, isStandIn = false } = request;
    if (message.method !== 'BYE' || acceptedBy === waitForInstance) return;
    const stamped = recognised.stamp?.beroute;
    if (stamped !== undefined && stamped !== acceptedBy)
      this.#tools.options.events.missedBye(stamped, message, isStandIn);
  }

  #reject(request: SipRequest, verdict: Verdict): void {
    const mustHold = verdict === waitForInstance && request.arrival.transport !== 'UDP';
    if (mustHold) this.#held.hold(request);
    else this.#tools.reject(request, verdict);
  }
}

function hasKnownInvite(decision: SipRoute | Verdict): boolean {
  return decision.kind === 'route' && decision.known !== undefined;
}

/** The ACK of a 2xx is a transaction of its own, so only its call can be known. */
function rejectionOf(request: SipRequest, { known, located }: SipRoute): Rejection | undefined {
  if (request.message.method === 'ACK' && located.reason === 'memory') return undefined;
  return known === undefined ? request.rejectionIfUnknown : undefined;
}

/**
 * Whether another peer has delivered a retransmission while a request was in the admission queue. The server may have
 * forgotten that transaction by now (RFC 3261 timer I), and would take the old copy for a new call.
 */
function isOvertaken({ queuedSinceMs, arrival }: SipRequest, { known }: SipRoute): boolean {
  return queuedSinceMs !== undefined && known !== undefined && arrival.transport === 'UDP';
}
