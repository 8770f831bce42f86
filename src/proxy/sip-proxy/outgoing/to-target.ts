import { targetFailover, type FailoverPolicy } from '../../../base/failover-policy.ts';
import {
  hash64,
  isChallenge,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { SipNames } from '../arrival.ts';
import { followsAnother } from '../classify.ts';
import { dialsEmergency } from '../emergency-call.ts';
import type { PhoneFlows } from '../flows/phone-flows.ts';
import { forwardingLimits, pipelineLimits, waitLimits } from '../limits.ts';
import { cancelAccepted, terminated } from '../own-response.ts';
import type { PipelineOptions } from '../ports.ts';
import { detached, type SipRequest } from '../request.ts';
import type { SipTarget } from '../sip-target.ts';
import {
  soleDestination,
  type Destination,
  type FailoverCause,
  type Transactions,
} from '../transactions/index.ts';
import {
  answersChallenges,
  attemptId,
  challengeStatuses,
  nextChallenges,
} from '../trunks/account/challenged-requests.ts';
import { accountLimits } from '../trunks/account/limits.ts';
import { onRegisteredPath, registerAccepted } from '../trunks/account/registered-path.ts';
import { SendingPeer } from '../trunks/account/sending-peer.ts';
import { advertising } from '../trunks/advertised-names.ts';
import { dialledTrunk, trunkRejection } from '../trunks/dialled-trunk.ts';
import { alternativesTo, onNextTrunk } from '../trunks/outbound-routes.ts';
import { trunkDialogRejection, trunkOfTarget } from '../trunks/trunk-dialogs.ts';
import type { Trunk } from '../trunks/trunks.ts';
import { writeFor, type Hop } from './leg.ts';
import { namedListener } from './named-listener.ts';
import { findTargets, hostPortOf, listenerFor } from './next-hop.ts';
import type { ReturnableRequests } from './returnable-requests.ts';
import { keyOf, type TargetHistory } from './target-history.ts';

/** Answers a request with the peer's own response, possibly later, after DNS lookups and connections have failed. */
export type Reject = (request: SipRequest, rejection: Rejection) => void;

/** The state and callback that outgoing requests need in addition to the pipeline's options. */
export interface Outgoing {
  readonly reject: Reject;
  /** Applies the limits of the trunk that a request has reached in its route, and of the further ones if it exceeds them. */
  readonly admit: (request: SipRequest, done: (result: SipRequest | Rejection) => void) => void;
  readonly transactions: Transactions;
  readonly history: TargetHistory;
  readonly phoneFlows: PhoneFlows;
  readonly returnable: ReturnableRequests;
}

const notRoutable: Rejection = {
  status: 416,
  reason: 'Unsupported URI Scheme',
  cause: 'outgoing-scheme',
};
// RFC 3261 section 16.9 and 16.7: a transport error counts as 503, which a proxy passes on as 500.
const unreachable: Rejection = {
  status: 500,
  reason: 'Unreachable',
  cause: 'outgoing-unreachable',
};

/**
 * Sends a server's request to its Route or Request-URI. The targets are tried in order, and the next one gets the
 * request after a transport error, or as the failover policy says (RFC 3263 section 4.3). After the last one, the next
 * trunk of its route gets it.
 */
export function sendOut(request: SipRequest, options: PipelineOptions, outgoing: Outgoing): void {
  const progress = { options, outgoing, trunkAt: 0 };
  // An earlier copy of the request may have waited for the same DNS lookup.
  const isDue = (): boolean => outgoing.transactions.request(request) !== undefined;
  if (request.message.method !== 'CANCEL') return resolveAndSend(request, progress, isDue);
  // The table would have handled the CANCEL if this peer had forwarded its INVITE.
  outgoing.transactions.cancelAtOtherPeer(request.message, (isCancelled) => {
    if (isCancelled) return outgoing.reject(request, cancelAccepted);
    options.counters.count('sip_outgoing', 'cancel-unmatched');
    outgoing.transactions.cancelledWithoutState(request.message);
    resolveAndSend(request, progress, isDue);
  });
}

/** The state that the attempts of one request share on all its trunks. */
interface RouteProgress {
  readonly options: PipelineOptions;
  readonly outgoing: Outgoing;
  /** The furthest position in its route that the request has reached. The running attempt may be at an earlier trunk. */
  trunkAt: number;
  /** The latest target that was left for its silence, unless it fails its probes too. */
  silent?: Destination | undefined;
}

/** Ends a request that no further trunk accepts. A silent target may only be slow, so the request keeps waiting for it. */
function giveUp(request: SipRequest, rejection: Rejection, progress: RouteProgress): void {
  if (!resumeSilent(request, progress)) progress.outgoing.reject(request, rejection);
}

function resumeSilent(request: SipRequest, progress: RouteProgress): boolean {
  const { outgoing, silent } = progress;
  progress.silent = undefined;
  return request.route !== undefined && outgoing.transactions.of(request)?.resume(silent) === true;
}

/** @param isDue whether the request is still to be sent when its targets are known */
function resolveAndSend(request: SipRequest, progress: RouteProgress, isDue: () => boolean): void {
  const { options, outgoing } = progress;
  const { message } = request;
  const fail = (rejection: Rejection): void => {
    if (!tryNextTrunk(request, progress)) giveUp(request, rejection, progress);
  };
  progress.trunkAt = request.route?.at ?? 0;
  const unusable = trunkRejection(request, options.trunks);
  if (unusable !== undefined) return fail(unusable);
  let isResolved = false;
  const isRoutable = findTargets(request, options, (found) => {
    isResolved = true;
    if (!isDue()) return;
    const rejection = trunkDialogRejection(request, found, options);
    if (rejection !== undefined) return outgoing.reject(request, rejection);
    const targets = outgoing.history
      .order(onRegisteredPath(request, found, options), message, options.now())
      .toSorted((one, other) => Number(other.isRedirected ?? 0) - Number(one.isRedirected ?? 0));
    const hops = targets.flatMap((target) => hopTo(request, target, targets.length, options) ?? []);
    if (hops.length === 0) return fail(unreachable);
    if (!outgoing.transactions.isForLostInvite(message))
      return void beginNext(request, planOf(request, hops, progress));
    sendEverywhere(request, hops, options);
    tryNextTrunk(request, progress);
  });
  if (!isRoutable) outgoing.reject(request, notRoutable);
  else renewUntil(() => isResolved, request, options);
}

/** Sends a request to the next trunk of its route, once that trunk's limits allow it. Returns false if none is left. */
function tryNextTrunk(request: SipRequest, progress: RouteProgress): boolean {
  const { options, outgoing } = progress;
  const { transactions } = outgoing;
  const next = onNextTrunk(request, progress.trunkAt);
  if (next === undefined) return false;
  if (followsAnother(request.message)) {
    resolveAndSend(next, progress, () => true);
    return true;
  }
  // While the request waits for the trunk's limits, a placeholder attempt lets the table handle a CANCEL and late responses.
  const wait = {
    ...soleDestination(true, () => undefined),
    id: `.w${progress.trunkAt}`,
    isPinned: true,
  };
  transactions.track(request, wait);
  const isTracked = transactions.destinationOf(request) === wait;
  const isDue = (): boolean => {
    if (isTracked && !transactions.isWaitingFor(request, wait)) return false;
    const isCancelled = transactions.of(request)?.isCancelled === true;
    if (isCancelled) outgoing.reject(request, terminated);
    return !isCancelled;
  };
  outgoing.admit(next, (admitted) => {
    if (!isDue()) return;
    if ('status' in admitted) return giveUp(request, admitted, progress);
    options.counters.count('sip_outgoing', 'next-trunk');
    options.events.trunkUsed(dialledTrunk(admitted) ?? '', 'requestsOut');
    resolveAndSend(admitted, progress, isDue);
  });
  return true;
}

/** Keeps a call's place on its trunk during a DNS lookup. The resolver bounds and orders such requests itself. */
function renewUntil(isOver: () => boolean, request: SipRequest, options: PipelineOptions): void {
  if (request.renewReservation === undefined || isOver()) return;
  options.schedule(options.now() + waitLimits.renewalMs, () => {
    if (!isOver()) request.renewReservation?.();
    renewUntil(isOver, request, options);
  });
}

/**
 * Each target gets its own branch (RFC 3263 section 4.3). The branch depends on the target and not on the order of the
 * attempts, so every peer computes the same one.
 */
function hopTo(
  request: SipRequest,
  target: SipTarget,
  targetCount: number,
  options: PipelineOptions,
): Hop | undefined {
  const listener = listenerFor(target, options.names);
  // Two trunks of a route may have the same gateway.
  const ofTrunk = (request.route?.trunks.length ?? 1) > 1 ? (target.trunk ?? '') : '';
  const id =
    targetCount === 1 && ofTrunk === '' ? '' : `.${hash64(keyOf(target) + ofTrunk).slice(-6)}`;
  const trunk = trunkOfTarget(request, target, options);
  return listener && { target, listener: advertising(listener, trunk), id, trunk };
}

/**
 * Sends a CANCEL whose INVITE was forwarded by a peer that has died. Nobody knows the target, the transport and the CSeq of the
 * running attempt, so each candidate gets the CANCEL. Those that do not have the INVITE respond 481. The ACK of the 487
 * takes the same ways, and those candidates ignore it.
 */
function sendEverywhere(request: SipRequest, hops: readonly Hop[], options: PipelineOptions): void {
  const { self } = options.names;
  const byTcp = hops.flatMap((hop) => overTcp(hop, options.names) ?? []);
  // The peer with the registration may be the dead one, and another trunk's 481 stops the server's retransmissions.
  const direct = hops
    .filter(({ target }) => (target.sendingPeer ?? self) !== self)
    .map((hop) => ({ ...hop, target: { ...hop.target, sendingPeer: self } }));
  for (const hop of [...hops, ...byTcp, ...direct].flatMap((it) => withAnyAnswer(request, it))) {
    reportSent(request, hop, options);
    options.ports.send(hop.target, writeFor(hop, request, options), () => undefined);
  }
}

/** Lists a hop with each number of challenges that it may have answered. A CANCEL depends only on that number. */
function withAnyAnswer(request: SipRequest, hop: Hop): Hop[] {
  const rounds = hop.trunk?.credentials === undefined ? 0 : accountLimits.challengesMax;
  const answered = Array.from({ length: rounds }, (_, at) => {
    const challenges = Array.from({ length: at + 1 }, () => request.message);
    return { ...hop, challenges, id: attemptId(hop.id, challenges) };
  });
  return [hop, ...answered];
}

function reportSent(request: SipRequest, { target }: Hop, { events }: PipelineOptions): void {
  events.sent(request, hostPortOf(target), target.trunk);
}

/** Returns the TCP variant of a UDP hop, for a request that risks fragmentation (RFC 3261 section 18.1.1). */
function overTcp(hop: Hop, { listeners, self }: SipNames): Hop | undefined {
  const { trunk, challenges } = hop;
  // A nonce may be bound to the transport, and another peer could not fall back to UDP.
  if (challenges !== undefined || (hop.target.sendingPeer ?? self) !== self) return undefined;
  if (hop.target.transport !== 'UDP' || trunk?.largeRequestsOverTcp === false) return undefined;
  const target = { ...hop.target, transport: 'TCP', isOptional: true } as const;
  // A carrier admits only the address of its trunk's listener.
  const hasListener =
    trunk?.listener === undefined
      ? listeners.some(({ transport }) => transport === 'TCP')
      : namedListener(target, listeners) !== undefined;
  return hasListener ? { ...hop, target } : undefined;
}

/**
 * Whether a request does no harm if two targets get it. A silent target may only be slow, and only an INVITE can be
 * cancelled (RFC 3261 section 9.1), so a MESSAGE would be delivered twice. A dialog rejects a repeated CSeq.
 */
function isRepeatable({ method, toTag }: SipMessage): boolean {
  return (
    toTag !== undefined || method === 'INVITE' || method === 'REGISTER' || method === 'OPTIONS'
  );
}

/** The state that the attempts of one request share on one trunk. */
interface Plan {
  /** The hops in the order in which they are tried. */
  readonly hops: readonly Hop[];
  readonly policy: FailoverPolicy;
  readonly progress: RouteProgress;
  readonly beganAtMs: number;
  readonly isSpare: boolean;
  /** The number of hops that have got the request. A slow hop can become the running one again, after later ones. */
  triedCount: number;
}

const failureStatuses = Array.from({ length: 400 }, (_, at) => 300 + at);
/** A server repeats its call after a redirection, a challenge or a 422 (RFC 4028 section 7.3), but cannot do so for a spare trunk. */
const emergencyStatuses = failureStatuses.filter(
  (it) => it >= 380 && !isChallenge(it) && it !== 422,
);

function isRoutedEmergency(request: SipRequest): boolean {
  return request.route !== undefined && dialsEmergency(request);
}

function planOf(request: SipRequest, hops: readonly Hop[], progress: RouteProgress): Plan {
  const usual = policyOf(request.message, hops[0]?.trunk);
  const isSpare = progress.trunkAt >= (request.route?.sparesAt ?? Infinity);
  const further = isSpare ? failureStatuses : emergencyStatuses;
  const policy = isRoutedEmergency(request)
    ? { ...usual, statuses: [...usual.statuses, ...further] }
    : usual;
  const beganAtMs = progress.options.now();
  return {
    hops: hops.slice(0, policy.attemptsMax),
    policy,
    progress,
    beganAtMs,
    isSpare,
    triedCount: 0,
  };
}

/** A trunk's policy applies to initial requests, because only the machine that has a dialog can serve its requests. */
function policyOf({ method, toTag }: SipMessage, trunk: Trunk | undefined): FailoverPolicy {
  const policy = toTag === undefined && trunk !== undefined ? trunk.failover : targetFailover;
  if (method === 'INVITE' && toTag === undefined) return policy;
  const responseMs = Math.max(policy.responseMs, forwardingLimits.longSilenceMs);
  return { ...policy, responseMs, progressMs: 0 };
}

/** Sends a request to the next hop of its plan, or else to the next trunk. Returns false if no hop is left. */
function beginNext(request: SipRequest, plan: Plan): boolean {
  const hop = plan.hops[plan.triedCount];
  if (hop === undefined) return tryNextTrunk(request, plan.progress);
  plan.progress.options.counters.count(
    'sip_outgoing',
    plan.triedCount++ === 0 ? 'resolved' : 'next-target',
  );
  new TargetDestination(hop, plan, request).begin(request);
  return true;
}

function hasNextHop(request: SipRequest, { hops, triedCount, progress }: Plan): boolean {
  return triedCount < hops.length || onNextTrunk(request, progress.trunkAt) !== undefined;
}

/** Whether a further hop of a plan, or a further trunk of its route, does not fail its probes. */
function hasWorkingHop({ route }: SipRequest, { hops, triedCount, progress }: Plan): boolean {
  const { trunks } = progress.options;
  const isUp = ({ target }: Hop): boolean =>
    !trunks?.isDown(target.trunk ?? '', hostPortOf(target));
  const further = alternativesTo(progress.trunkAt, route);
  return hops.slice(triedCount).some(isUp) || further.some((name) => !trunks?.failsProbes(name));
}

/** One of the resolved targets of a request. */
class TargetDestination implements Destination {
  readonly id: string;
  readonly isReliable: boolean;
  readonly isPinned = true;
  readonly isSpare: boolean;
  readonly failoverStatuses: readonly number[];
  readonly silenceMs: number;
  readonly progressMs: number;
  readonly needsResend: Destination['needsResend'];
  /** The hop that is used, which differs from the resolved one if the request goes over TCP because of its size. */
  readonly #hop: Hop;
  readonly #plan: Plan;
  readonly #sendingPeer: SendingPeer | undefined;
  readonly #isLoggingIn: boolean;
  /** The request, if it is a server's REGISTER at a trunk. The table must keep its transaction, so that its result is seen. */
  readonly #register: SipRequest | undefined;
  readonly #options: PipelineOptions;
  readonly #outgoing: Outgoing;

  constructor(hop: Hop, plan: Plan, request: SipRequest) {
    const { hops, policy, progress } = plan;
    this.id = hop.id;
    this.isSpare = plan.isSpare;
    this.isReliable = hop.target.transport !== 'UDP';
    // The last target keeps the statuses too, because the table then tracks the responses of all attempts alike.
    const isRegister = request.message.method === 'REGISTER' && hop.trunk !== undefined;
    const statuses =
      hops.length > 1 || request.route !== undefined || isRegister ? policy.statuses : [];
    this.#isLoggingIn = answersChallenges(request, hop.trunk);
    this.failoverStatuses = this.#isLoggingIn ? [...challengeStatuses, ...statuses] : statuses;
    this.#register = isRegister ? detached(request) : undefined;
    this.silenceMs = (hasNextHop(request, plan) && policy.responseMs) || Infinity;
    this.progressMs = policy.progressMs || Infinity;
    if (hop.target.sendingPeer !== undefined)
      this.#sendingPeer = new SendingPeer(request, hop.target, plan.beganAtMs, progress.options);
    this.needsResend = this.#sendingPeer?.hasNewPath;
    this.#hop = hop;
    this.#plan = plan;
    this.#options = progress.options;
    this.#outgoing = progress.outgoing;
  }

  get name(): string {
    return hostPortOf(this.#hop.target);
  }

  /** Begins the attempt, over TCP if the request is too large for a datagram. */
  begin(request: SipRequest): void {
    const options = this.#options;
    reportSent(request, this.#hop, options);
    const final = writeFor(this.#hop, request, options);
    const isTooLarge = final.length > pipelineLimits.datagramBytesMax;
    const hop = isTooLarge ? overTcp(this.#hop, options.names) : undefined;
    const sendAsResolved = (): void =>
      this.#start(request, final, () => this.#unreachable(request));
    if (hop === undefined) return sendAsResolved();
    const byTcp = new TargetDestination(hop, this.#plan, request);
    byTcp.#start(request, writeFor(hop, request, options), sendAsResolved);
  }

  send(request: SipRequest): void {
    const options = this.#options;
    options.counters.count('sip_outgoing', 'resolved');
    // Any other request has been reported when its attempt began.
    if (request.message.method === 'CANCEL') reportSent(request, this.#hop, options);
    this.#transmit(writeFor(this.#hop, request, options), () => this.#sendFailed(request));
  }

  #transmit(message: Buffer, failed: () => void): void {
    if (this.#sendingPeer === undefined)
      this.#options.ports.send(this.#hop.target, message, failed);
    else this.#sendingPeer.send(message, failed);
  }

  answering(request: SipRequest, challenge: SipMessage): Destination | undefined {
    const challenges = nextChallenges(undefined, challenge, this.#hop.trunk, this.#options);
    return challenges && new TargetDestination({ ...this.#hop, challenges }, this.#plan, request);
  }

  isHeld(): boolean {
    return this.#sendingPeer?.isHeld === true;
  }

  isUnresponsive(silentPeers: readonly string[] = []): boolean {
    return this.#sendingPeer?.hasTriedFor(this.silenceMs, silentPeers) ?? true;
  }

  #sendFailed(request: SipRequest): void {
    const { transactions } = this.#outgoing;
    if (request.message.method === 'CANCEL') {
      // The INVITE may have waited for the same failed connection, and been sent to the same target over UDP since.
      const running = transactions.destinationOf(request);
      if (running?.id === this.id && running.isReliable !== this.isReliable) running.send(request);
    } else if (request.message.method !== 'ACK' && transactions.isWaitingFor(request, this)) {
      this.#unreachable(request);
    }
  }

  failOver(request: SipRequest, cause: FailoverCause, rejection?: SipMessage): boolean {
    if (cause === 'silence') this.#rememberSilence();
    if (this.#isLoggingIn && rejection !== undefined && isChallenge(rejection.status))
      return this.#answer(request, rejection) || this.#returnsToSilent(request, rejection);
    this.#recordFailure(cause, rejection);
    if (cause === 'silence' && !isRepeatable(request.message)) return false;
    if (cause === 'no-progress' && this.#isBestChance(request)) return false;
    return beginNext(request, this.#plan) || this.#returnsToSilent(request, rejection);
  }

  /** A slow carrier is a better chance for an emergency call than one that is down. */
  #isBestChance(request: SipRequest): boolean {
    return isRoutedEmergency(request) && !hasWorkingHop(request, this.#plan);
  }

  /** The rejection of the last spare trunk must not end a call that the named trunk may still answer. */
  #returnsToSilent(request: SipRequest, rejection: SipMessage | undefined): boolean {
    const { progress } = this.#plan;
    if (rejection === undefined || !this.isSpare) return false;
    return progress.silent !== this && resumeSilent(request, progress);
  }

  #rememberSilence(): void {
    const { progress } = this.#plan;
    if (!this.#failsProbes() && !(this.isSpare && progress.silent)) progress.silent = this;
  }

  #failsProbes(): boolean {
    const { trunk, target } = this.#hop;
    const health = (trunk && this.#options.trunks?.healthOf(trunk)) ?? [];
    return health.some(({ gateway, state }) => gateway === target.gateway && state === 'down');
  }

  #recordFailure(cause: FailoverCause, rejection: SipMessage | undefined): void {
    const { target, trunk } = this.#hop;
    // A rejection or a call without progress may be due to the callee, so the target keeps its place for other calls.
    const isTargetDown = rejection === undefined && cause !== 'no-progress';
    if (isTargetDown) this.#outgoing.history.failed(target, this.#options.now());
    if (rejection !== undefined && trunk !== undefined && target.gateway !== undefined)
      this.#options.trunks?.pauses?.rejected(trunk.name, hostPortOf(target), rejection);
  }

  #answer(request: SipRequest, challenge: SipMessage): boolean {
    const challenges = nextChallenges(
      this.#hop.challenges,
      challenge,
      this.#hop.trunk,
      this.#options,
    );
    // The other gateways of the trunk would reject the credentials too.
    if (challenges === undefined) return tryNextTrunk(request, this.#plan.progress);
    const hop = { ...this.#hop, challenges, id: attemptId(this.id, challenges) };
    new TargetDestination(hop, this.#plan, request).begin(request);
    return true;
  }

  responded(response: SipMessage): void {
    this.#sendingPeer?.responded();
    if (this.#register !== undefined && response.status >= 200 && response.status < 300)
      registerAccepted(this.#register, response, this.#hop.target, this.#options);
    // Only a request with several targets has attempt IDs.
    if (this.id !== '') this.#outgoing.history.responded(this.#hop.target, response);
  }

  revived(request: SipRequest): void {
    if (request.route !== undefined) reportSent(request, this.#hop, this.#options);
  }

  /** @param failed called on a transport error, unless the transaction has moved on by then */
  #start(request: SipRequest, final: Buffer, failed: () => void): void {
    const { transactions } = this.#outgoing;
    transactions.track(request, this);
    const isTracked = transactions.destinationOf(request) === this;
    this.#transmit(final, () => {
      if (!isTracked || transactions.isWaitingFor(request, this)) failed();
    });
  }

  #unreachable(request: SipRequest): void {
    const isCancelled = this.#outgoing.transactions.of(request)?.isCancelled === true;
    if (isCancelled) this.#outgoing.reject(request, unreachable);
    else if (!this.failOver(request, 'transport'))
      giveUp(request, unreachable, this.#plan.progress);
  }
}
