import type { BoundedCache } from '../../../base/bounded-cache.ts';
import type { FailoverPolicy } from '../../../base/failover-policy.ts';
import { healthLimits } from '../../../cluster/availability/limits.ts';
import { callName } from '../../../cluster/calls/call-names.ts';
import { acceptsNewSessions } from '../../../cluster/view/index.ts';
import { consistentHash, selectInstances } from '../../../cluster/routing/selection.ts';
import {
  attemptParameter,
  hasCredentials,
  isChallenge,
  type Assignment,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { deliverTo } from '../deliver.ts';
import type { Directory } from '../directory/directory.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, SipRoute } from '../request.ts';
import {
  isReliableTo,
  type Destination,
  type FailoverCause,
  type Transactions,
} from '../transactions/index.ts';
import { KeyBond } from './key-bond.ts';
import type { KeyMoves } from './key-moves.ts';
import { watchLink } from './link-watch.ts';
import { RetryBudget } from './retry-budget.ts';
import { withoutKey } from './stakes.ts';
import { tagOfDigest } from '../../../protocol/ring/index.ts';
import { candidateLimits } from '../../../cluster/routing/limits.ts';

/** The parts of a peer that a failover between instances needs. */
export interface InstanceTools {
  readonly options: PipelineOptions;
  readonly transactions: Transactions;
  readonly directory: Directory;
  readonly keyMoves: KeyMoves;
  readonly retryBudgets: BoundedCache<RetryBudget>;
}

const none: readonly never[] = [];
/** A server refuses a caller or callee that has registered elsewhere with these statuses, so a call then returns to its silent server. */
const refusals: readonly number[] = [403, 404, 480, 603, 604];

/**
 * Each pool has its own budget, so that the congested carrier of one tenant does not stop the retries of another. By
 * default, only the calls with a routing key have one.
 */
export function budgetOf(
  { located }: SipRoute,
  hadKey: boolean,
  tools: InstanceTools,
): RetryBudget | undefined {
  if (!(tools.options.config.sip.failover.budget ?? hadKey)) return undefined;
  return budgetNamed(tagOfDigest(located.keyDigest), tools);
}

/** Each method other than INVITE has a further budget, because servers that reject every PUBLISH may still accept a REGISTER. */
function methodBudgetOf(
  { located }: SipRoute,
  method: string,
  tools: InstanceTools,
): RetryBudget | undefined {
  if (tools.options.config.sip.failover.budget === false) return undefined;
  return budgetNamed(`${tagOfDigest(located.keyDigest)} ${method}`, tools);
}

function budgetNamed(name: string, { retryBudgets }: InstanceTools): RetryBudget | undefined {
  if (retryBudgets.get(name) === undefined) retryBudgets.set(name, new RetryBudget());
  return retryBudgets.peek(name);
}

export function isSipServer(instance: string, { view }: PipelineOptions): boolean {
  return (view().instances.get(instance)?.applications.length ?? 0) > 0;
}

export interface InstanceAttempt {
  readonly instance: string;
  readonly isReliable: boolean;
  readonly isServer: boolean;
  /** Whether the request is an INVITE. Any other one fails over only after a rejection. */
  readonly isInvite: boolean;
  readonly failover: FailoverPolicy;
  /** Whether the call fails over only if nothing else uses its routing key. */
  readonly hasKey: boolean;
  /** Whether that applied to this or an earlier attempt. An emergency call leaves its routing key behind. */
  readonly hadKey: boolean;
  /** The silent instance to which the call goes if another one refuses it, and at which it then stays. */
  readonly leftHome: string | undefined;
  /** The instances that have rejected or ignored the call in earlier attempts. */
  readonly rejectedBy: readonly string[];
  /** Whether the attempt follows a rejection, so that its result counts for the retry budget. */
  readonly isRetry: boolean;
  readonly needsResend: Destination['needsResend'];
}

/** The way in which a call goes to a further instance. */
interface Move {
  /** The new route of a retransmission, which may lead to another pool. */
  readonly routed?: SipRoute;
  readonly isRetry: boolean;
  readonly takesDetour: boolean;
  readonly leftHome?: string | undefined;
}

/**
 * An instance as the destination of a request. All attempts have the same branch, so that a peer without the state can
 * still cancel the call at whichever instance the directory names. A Via parameter tells their responses apart.
 */
export class InstanceDestination implements Destination {
  readonly id: string;
  readonly isReliable: boolean;
  readonly isPinned = false;
  readonly silenceMs: number;
  readonly progressMs: number;
  readonly rejectedBy: readonly string[];
  readonly isRetry: boolean;
  readonly hadKey: boolean;
  readonly leftHome: string | undefined;
  readonly needsResend: Destination['needsResend'];
  readonly #instance: string;
  readonly #failover: FailoverPolicy;
  readonly #route: SipRoute;
  readonly #tools: InstanceTools;
  readonly #isServer: boolean;
  readonly #isInvite: boolean;
  readonly #bond: KeyBond | undefined;
  /** Whether a rejected call has moved its routing key or taken a detour for this attempt. */
  readonly #isExtraChance: boolean;
  #isSettled = false;
  #hasSoughtDetour = false;
  #hasRung = false;
  #tryingAtMs: number | undefined;
  /** Whether the instance has probably passed its rejection on from a callee. It is undefined until a rejection arrives. */
  #isPassedOn: boolean | undefined;

  constructor(attempt: InstanceAttempt, route: SipRoute, tools: InstanceTools) {
    const { instance, isReliable, failover, rejectedBy } = attempt;
    this.id = rejectedBy.length === 0 ? '' : `;${attemptParameter}=${rejectedBy.length}`;
    this.isReliable = isReliable;
    this.silenceMs = failover.responseMs || Infinity;
    this.progressMs = failover.progressMs || Infinity;
    this.#bond = attempt.hasKey ? new KeyBond(route.located.keyDigest, instance, tools) : undefined;
    this.#isServer = attempt.isServer;
    this.#isInvite = attempt.isInvite;
    this.#isExtraChance =
      attempt.isRetry && (attempt.hadKey || tools.options.presence.ofLink(instance) === 'down');
    this.#failover = failover;
    this.rejectedBy = rejectedBy;
    this.isRetry = attempt.isRetry;
    this.hadKey = attempt.hadKey;
    this.leftHome = attempt.leftHome;
    this.needsResend = attempt.needsResend;
    this.#instance = instance;
    this.#route = route;
    this.#tools = tools;
  }

  get isBound(): boolean {
    return this.isAtLeftHome || (this.#bond !== undefined && this.#bond.release === undefined);
  }

  get isAtLeftHome(): boolean {
    return this.#instance === this.leftHome;
  }

  /** Whether a refusal may send the call back to a silent instance. */
  get #mayReturn(): boolean {
    return this.hadKey && !this.#hasRung;
  }

  /** The first entry of `rejectedBy` is the instance of the first attempt. */
  get isReturn(): boolean {
    return this.rejectedBy[0] === this.#instance;
  }

  /** The instances that must not get a retransmission of this attempt. */
  get otherRejecters(): readonly string[] {
    return this.rejectedBy.filter((name) => name !== this.#instance);
  }

  get name(): string {
    return this.#instance;
  }

  get failoverStatuses(): readonly number[] {
    if (this.isBound) return none;
    return this.#mayReturn ? [...this.#failover.statuses, ...refusals] : this.#failover.statuses;
  }

  send(request: SipRequest): void {
    // Without a transaction name the instance's peer stores no directory entry, which could undo a failover.
    this.#deliver(request, { ...this.#route, transaction: '' });
  }

  responded(response: SipMessage): void {
    if (!this.#isInvite) return this.#settleNonInvite(response);
    const { status } = response;
    if (status === 100) return void (this.#tryingAtMs ??= this.#tools.options.now());
    this.#hasRung ||= status < 200;
    const { keyMoves, transactions } = this.#tools;
    if (status < 300 && this.#bond !== undefined)
      keyMoves.rang(
        this.#route.located.keyDigest,
        this.#instance,
        transactions.watchRinging(response),
      );
    if (status >= 300 && !isChallenge(status) && this.#bond !== undefined)
      keyMoves.failed(this.#route.located.keyDigest, callName(response.callId), this.#instance);
    if (!this.#isSettled && this.#failover.statuses.length > 0) this.#settle(response);
  }

  /** A challenge costs no token, because a burst of them would use up the budget before the first credentials arrive. */
  #settleNonInvite(response: SipMessage): void {
    const { status, cseqMethod } = response;
    const { statuses } = this.#failover;
    if (status < 200 || this.#isSettled || statuses.length === 0) return;
    this.#isSettled = true;
    const budget = methodBudgetOf(this.#route, cseqMethod, this.#tools);
    if (!statuses.includes(status) && !isChallenge(status)) return budget?.succeeded(this.isRetry);
    if (!this.isRetry) return;
    if (!isChallenge(status)) return budget?.failed(response);
    const { keyDigest } = this.#route.located;
    this.#tools.directory.spareChallenged(response, { instance: this.#instance, keyDigest });
  }

  #settle(response: SipMessage): void {
    this.#isSettled = true;
    const budget = budgetOf(this.#route, this.hadKey, this.#tools);
    if (!this.#failover.statuses.includes(response.status) && !isChallenge(response.status))
      budget?.accepted(this.#instance, response, this.isRetry, this.#tools.options.now());
    else if (this.isRetry) budget?.failed(response);
  }

  /** Some healthy servers send no 100 Trying, so only the health check can tell that a server hangs. */
  isUnresponsive(): boolean {
    const view = this.#tools.options.view();
    const { cause, extent, health } = view.unavailable.get(this.#instance) ?? {};
    const isReported = cause === 'reported' && (extent === 'suspicion' || health === 'gone');
    // Over UDP, the next retransmission leaves an instance that is no longer in the view.
    const hasVanished = this.isReliable && this.#isServer && !view.instances.has(this.#instance);
    return (isReported || hasVanished) && this.#candidates('silence').length > 0;
  }

  isSuspect(): boolean {
    return this.#tools.options.presence.silenceOf(this.#instance) !== 'none';
  }

  /**
   * An extra chance must not delay the rejection for long, and neither must the retry of a request other than INVITE. A return
   * ends when its instance is declared down. Any other attempt waits, because a frozen host may still answer.
   */
  isHopeless(): boolean {
    const silence = this.#tools.options.presence.silenceOf(this.#instance);
    if (!this.#isInvite) return silence === 'long' || silence === 'down';
    if (this.isReturn || this.isAtLeftHome) return silence === 'down';
    if (!this.#isExtraChance || silence === 'none') return false;
    return this.#isLastAttempt || this.#candidates('silence').length === 0;
  }

  hasLostKey(): boolean {
    const home = this.#bond?.movedTo;
    return home !== undefined && !this.rejectedBy.includes(home);
  }

  prepareFailover(
    request: () => SipRequest,
    cause: number | FailoverCause,
    done: () => void,
  ): boolean {
    if (this.isAtLeftHome) return false;
    const isRejected = typeof cause === 'number';
    const mayGoOn = !isRejected || this.#failover.statuses.includes(cause);
    if (!mayGoOn && !(this.#mayReturn && refusals.includes(cause))) return false;
    const { now } = this.#tools.options;
    const candidates = (): readonly string[] => {
      if (this.#isLastAttempt || !mayGoOn) return none;
      if (!isRejected) return this.#candidates(cause);
      const isExhausted = this.#limitingBudget('INVITE')?.isExhausted(now());
      return isExhausted === true ? none : this.#candidates('status');
    };
    if (isRejected && this.#awaitsDetour(candidates(), done)) return true;
    const next = (): string | undefined =>
      candidates()[0] ?? (isRejected ? this.#silentHome(request()) : undefined);
    return this.#bond?.loosen(request, next, done) === true;
  }

  /** Has a detour confirmed for this call, which would otherwise wait at a dead host instead of getting its rejection. */
  #awaitsDetour(candidates: readonly string[], done: () => void): boolean {
    const unlinked = this.#hasSoughtDetour ? undefined : this.#onlyByDetour(candidates);
    if (unlinked === undefined) return false;
    this.#hasSoughtDetour = true;
    return this.#tools.options.presence.awaitDetour(unlinked, done);
  }

  /** Returns the first candidate that accepts new sessions, if this peer has a link to none that does. */
  #onlyByDetour(candidates: readonly string[]): string | undefined {
    const { presence, view } = this.#tools.options;
    const available = candidates.filter((name) => acceptsNewSessions(view(), name));
    return available.every((name) => presence.ofLink(name) === 'down') ? available[0] : undefined;
  }

  get #isLastAttempt(): boolean {
    // A return is no further attempt.
    const tried = new Set([...this.rejectedBy, this.#instance]);
    return tried.size >= (this.#failover.attemptsMax ?? Infinity);
  }

  hasMoved(): boolean {
    const known = this.#tools.directory.recall(this.#route.transaction);
    return known !== undefined && known.instance !== this.#instance;
  }

  failOver(request: SipRequest, cause: FailoverCause, rejection?: SipMessage): boolean {
    const { windows, counters } = this.#tools.options;
    // The 487 of a call that the peer cancels does not show that the instance accepts calls.
    if (cause === 'no-progress') this.#isSettled = true;
    if (this.#mustStay(request, cause)) return false;
    const home = rejection === undefined ? undefined : this.#silentHome(request);
    if (rejection !== undefined && !this.#failover.statuses.includes(rejection.status))
      return home !== undefined && this.#afterRefusal(home, request);
    const mayGoOn = cause === 'key-moved' || !this.#isLastAttempt;
    const candidates = (mayGoOn ? this.#candidates(cause) : none).filter(
      (name) => name !== home && windows?.hasRoom(name, request) !== false,
    );
    if (this.#moveToAny(candidates, request, rejection)) {
      counters.count('sip_failovers', cause === 'status' ? 'rejected' : 'silent');
      if (cause === 'key-moved') this.#tools.keyMoves.followed(this.#route.located.keyDigest);
      return true;
    }
    return this.#returnTo(home, request);
  }

  /**
   * Sends a refused call to its silent home, where it stays. An emergency call first tries the remaining servers, unless it
   * has credentials, because their challenges would keep it from ever getting there.
   */
  #afterRefusal(home: string, request: SipRequest): boolean {
    const mayGoOn =
      isEmergencyCall(request) && !hasCredentials(request.message) && !this.#isLastAttempt;
    const others = mayGoOn ? this.#candidates('status').filter((name) => name !== home) : none;
    const way = { isRetry: false, takesDetour: true, leftHome: home };
    return this.#moveToAny(others, request) || this.#moveTo(home, request, way);
  }

  /** Begins a further attempt if routing has chosen another instance for a retransmission. */
  leaveFor(instance: string, request: SipRequest, routed: SipRoute): boolean {
    const way = { isRetry: false, takesDetour: false, routed };
    const isNew = instance !== this.#instance && !this.rejectedBy.includes(instance);
    return isNew && this.#moveTo(instance, request, way);
  }

  prepareReturn(request: SipRequest, done: () => void): boolean {
    const home = this.#silentHome(request);
    return home !== undefined && this.#bond?.bringBack(request, home, done) === true;
  }

  goBack(request: SipRequest): boolean {
    // An emergency call that has left its routing key behind has no bond.
    const mayLeave = this.#bond === undefined || this.#bond.isBack === true;
    return mayLeave && this.#returnTo(this.#silentHome(request), request);
  }

  #returnTo(home: string | undefined, request: SipRequest): boolean {
    return (
      home !== undefined &&
      this.#moveTo(home, request, { isRetry: false, takesDetour: home === this.leftHome })
    );
  }

  #mustStay(request: SipRequest, cause: FailoverCause): boolean {
    if (cause === 'key-moved') return isEmergencyCall(request);
    if (this.isBound) return true;
    // The server of the routing key may already be calling the emergency services, and the next one may reject the call.
    const isAtHome = this.hadKey && (this.rejectedBy.length === 0 || this.isReturn);
    return cause === 'no-progress' && isAtHome && isEmergencyCall(request);
  }

  /**
   * Returns the silent instance that the call or its routing key has left, if it may still answer. A wait there is better
   * than a rejection, so `attemptsMax` and the retry budget do not apply.
   */
  #silentHome(request: SipRequest): string | undefined {
    const { options, transactions, keyMoves } = this.#tools;
    if (!this.hadKey) return undefined;
    const first = transactions.of(request)?.returnTarget;
    if (first instanceof InstanceDestination)
      return options.presence.silenceOf(first.#instance) === 'down' ? undefined : first.#instance;
    const origin = this.leftHome ?? keyMoves.silentOriginOf(this.#route.located.keyDigest);
    if (origin === undefined || options.presence.silenceOf(origin) === 'down') return undefined;
    return [...this.rejectedBy, this.#instance].some((it) => it === origin) ? undefined : origin;
  }

  #moveToAny(candidates: readonly string[], request: SipRequest, rejection?: SipMessage): boolean {
    const isRetry = rejection !== undefined;
    if (isRetry && candidates.length > 0 && !this.#mayRetry(request, rejection)) return false;
    const unlinked = isRetry ? this.#onlyByDetour(candidates) : undefined;
    const takesCall = (instance: string): boolean =>
      this.#moveTo(instance, request, { isRetry, takesDetour: instance === unlinked });
    return candidates.some(takesCall);
  }

  get #keepsKey(): boolean {
    return this.#bond !== undefined && !this.#leavesAlone;
  }

  get #leavesAlone(): boolean {
    return this.#bond?.release === 'alone';
  }

  #moveTo(
    instance: string,
    request: SipRequest,
    { isRetry, takesDetour, leftHome = this.leftHome, routed = this.#route }: Move,
  ): boolean {
    const { options, transactions, directory } = this.#tools;
    const first = transactions.of(request)?.returnTarget;
    // A call that has left alone gets its routing key back when it returns.
    const isReturn = first instanceof InstanceDestination && first.#instance === instance;
    const moved = { ...(isReturn ? first.#route : routed).located, instance };
    const isAlone = this.#leavesAlone && !isReturn;
    const located = isAlone
      ? withoutKey(request.message, moved, this.#tools.options.view())
      : moved;
    // Only a request that is bound to its instance takes a detour.
    const reason = takesDetour ? 'memory' : located.reason;
    const route = { ...routed, located: { ...located, reason } };
    const { keyDigest } = located;
    const rejectedBy = [...this.rejectedBy, this.#instance];
    const attempt = {
      instance,
      isReliable: isReliableTo(instance, request, options),
      isServer: isSipServer(instance, options),
      isInvite: this.#isInvite,
      failover: this.#failover,
      hasKey: this.#keepsKey || isReturn,
      hadKey: this.hadKey,
      leftHome,
      rejectedBy,
      isRetry,
      needsResend: watchLink(request, instance, options, true),
    };
    const next = new InstanceDestination(attempt, route, this.#tools);
    // An embedded module may respond during the delivery, so the attempt must be known before.
    transactions.track(request, next);
    transactions.diverted.moved(request, instance);
    directory.remember(request, route, instance);
    if (!next.#deliver(request, route) && !next.#mayWaitUndelivered(isReturn)) return false;
    this.#announce(request, route.transaction, { instance, keyDigest });
    return true;
  }

  /** Counts and announces a call that has moved. Any other request has no CANCEL that would have to follow it. */
  #announce({ message }: SipRequest, transaction: string, assignment: Assignment): void {
    if (!this.#isInvite) return;
    this.#tools.options.callCounts.assigned(assignment.instance);
    this.#tools.transactions.moved(message, transaction, assignment, this.#instance);
  }

  /** The peer of a silent home may have no link now, and gets a retransmission when it resumes. */
  #mayWaitUndelivered(isReturn: boolean): boolean {
    return isReturn || this.isAtLeftHome;
  }

  /**
   * Returns the budget that limits a retry after this attempt's rejection. By default, none applies if the server has rejected
   * the call at once, because that server is full, and a retry dials no carrier again. Any other request needs the budget
   * only for its first retry, because two of three servers may be starting.
   */
  #limitingBudget(method: string): RetryBudget | undefined {
    if (!this.#isInvite)
      return this.isRetry ? undefined : methodBudgetOf(this.#route, method, this.#tools);
    const { now, config } = this.#tools.options;
    this.#isPassedOn ??= now() - (this.#tryingAtMs ?? Infinity) > healthLimits.ownRejectionMsMax;
    const applies = config.sip.failover.budget ?? this.#isPassedOn;
    return applies ? budgetOf(this.#route, this.hadKey, this.#tools) : undefined;
  }

  #mayRetry(request: SipRequest, rejection: SipMessage): boolean {
    const budget = this.#limitingBudget(request.message.method);
    if (budget === undefined || isEmergencyCall(request)) return true;
    const nowMs = this.#tools.options.now();
    const isCallee =
      this.#isInvite && budget.blamesCallee(rejection, [...this.rejectedBy, this.#instance], nowMs);
    if (!isCallee && !budget.isExhausted(nowMs)) return true;
    this.#tools.options.counters.count('sip_retries_withheld', isCallee ? 'callee' : 'budget');
    return false;
  }

  /** Another peer with a copy of the INVITE may have moved the call already, so the directory's instance comes first. */
  #candidates(cause: FailoverCause): readonly string[] {
    const { options, directory } = this.#tools;
    const { located, transaction } = this.#route;
    const rejectedBy = [...this.rejectedBy, this.#instance];
    const count = rejectedBy.length + candidateLimits.candidatesMax;
    const ranked = selectInstances(consistentHash, options.view(), located.keyDigest, count);
    const known = directory.recall(transaction)?.instance ?? this.#instance;
    const homes = this.#keepsKey ? this.#bond!.otherHomes() : none;
    const untried = [...new Set([known, ...homes, ...ranked])]
      .filter((name) => !rejectedBy.includes(name))
      .slice(0, this.#keepsKey ? 1 : undefined);
    // A rejection lets the caller try another site at once, which is better than a wait at a silent server.
    // However, a call must follow the routing key that it has already moved.
    const isSilent = (name: string): boolean =>
      !acceptsNewSessions(options.view(), name) && options.presence.silenceOf(name) !== 'none';
    const avoidsSilent = !this.#isInvite || (this.hadKey && this.#bond?.release !== 'with-key');
    if (cause === 'status' && avoidsSilent) return untried.filter((name) => !isSilent(name));
    if (cause !== 'silence') return untried;
    // A server with a long queue seems to hang too, so a second copy of the call goes only to one that responds in time.
    const isTimely = (name: string): boolean =>
      (options.windows?.sizeOf(name) ?? Infinity) === Infinity;
    return untried.filter((name) => acceptsNewSessions(options.view(), name) && isTimely(name));
  }

  #deliver(request: SipRequest, route: SipRoute): boolean {
    return deliverTo(this.#instance, { ...request, attempt: this.id }, route, this.#tools.options);
  }
}
