import { ownerOf } from '../../affinity/key-overrides.ts';
import type { BoundedCache } from '../../base/bounded-cache.ts';
import type { FailoverPolicy } from '../../base/failover-policy.ts';
import { featureLevels } from '../../cluster/features.ts';
import { acceptsNewSessions, peersOf } from '../../cluster/view/index.ts';
import { isFreeChoice } from '../../routing/envelope.ts';
import { fallbackKey } from '../../routing/routing-key.ts';
import { consistentHash, selectInstances } from '../../routing/selection.ts';
import { attemptParameter, isChallenge, type SipMessage } from '../../sip/index.ts';
import { transactionLimits } from '../../sip/limits.ts';
import { deliverTo } from '../deliver.ts';
import type { Directory } from '../directory/directory.ts';
import { isEmergencyCall } from '../emergency-call.ts';
import { pipelineLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, SipRoute } from '../request.ts';
import {
  isReliableTo,
  type Destination,
  type FailoverCause,
  type Transactions,
} from '../transactions/index.ts';
import { poolFailover } from './pool-failover.ts';
import { RetryBudget } from './retry-budget.ts';
import { digestWithTag, tagOfDigest } from '../../ring/index.ts';

/** The parts of a peer that a failover between instances needs. */
export interface InstanceTools {
  readonly options: PipelineOptions;
  readonly transactions: Transactions;
  readonly directory: Directory;
  readonly retryBudgets: BoundedCache<RetryBudget>;
}

const none: readonly never[] = [];
const noFailover: FailoverPolicy = { statuses: none, responseMs: 0, progressMs: 0, attemptsMax: 1 };

/** Returns the instances that have rejected or ignored an INVITE in its earlier attempts. */
export function rejectersOf(request: SipRequest, transactions: Transactions): readonly string[] {
  return laterAttemptOf(request, transactions)?.rejectedBy ?? none;
}

function laterAttemptOf(
  request: SipRequest,
  transactions: Transactions,
): InstanceDestination | undefined {
  const isLater = request.attempt !== '' && request.message.method === 'INVITE';
  const running = isLater ? transactions.destinationOf(request) : undefined;
  return running instanceof InstanceDestination ? running : undefined;
}

/** Each pool has its own budget, so that the congested carrier of one tenant does not stop the retries of another. */
function budgetOf({ located }: SipRoute, tools: InstanceTools): RetryBudget | undefined {
  if (!tools.options.config.sip.failover.budget) return undefined;
  const tag = tagOfDigest(located.keyDigest);
  if (tools.retryBudgets.get(tag) === undefined) tools.retryBudgets.set(tag, new RetryBudget());
  return tools.retryBudgets.peek(tag);
}

/** Records that a request has been delivered to an instance, if it may need retransmission or failover. */
export function trackDelivery(
  request: SipRequest,
  route: SipRoute,
  instance: string,
  tools: InstanceTools,
): void {
  const { transactions, options } = tools;
  const failover = policyOf(request, route, options);
  const isReliable = isReliableTo(instance, request, options);
  const isSameKind = isReliable === (request.arrival.transport !== 'UDP');
  if (isSameKind && request.message.method !== 'INVITE') return;
  const running = laterAttemptOf(request, transactions);
  const rejectedBy = running?.rejectedBy ?? none;
  const isRetry = running?.isRetry ?? budgetOf(route, tools)?.continuesRetry(request.message);
  const attempt = { instance, isReliable, failover, rejectedBy, isRetry: isRetry === true };
  transactions.track(request, new InstanceDestination(attempt, route, tools));
}

/**
 * Records a call that has spilled over from an overloaded instance. Its directory entry reaches all peers of a small
 * cluster anyway. The move is announced in a large cluster, and when the answer to a challenge will have to follow it.
 */
export function trackSpillOver(
  request: SipRequest,
  { located, transaction }: SipRoute,
  instance: string,
  { options, transactions }: InstanceTools,
): void {
  const { windows, counters, view } = options;
  counters.count('sip_failovers', 'window-full');
  if (request.queuedSinceMs === undefined) windows?.turnedAway(located);
  const announce = (): void =>
    transactions.moved(request.message, transaction, { instance, keyDigest: located.keyDigest });
  if (peersOf(view()).length > transactionLimits.broadcastPeersMax) announce();
  else windows?.onChallenge(request.message, announce);
}

/**
 * Announces the instance of a call that has avoided a suspect owner, once that instance challenges it. The answer to
 * the challenge may enter at a peer that does not share the suspicion, or arrive when the suspicion has ended.
 */
export function trackAvoidance(
  { message }: SipRequest,
  { located, transaction }: SipRoute,
  instance: string,
  { options, transactions }: InstanceTools,
): void {
  const { reason, keyDigest, disputedUntilMs } = located;
  if (reason !== 'fallback' || disputedUntilMs < Infinity) return;
  const view = options.view();
  if (view.unavailable.get(ownerOf(keyDigest, view) ?? '')?.extent !== 'suspicion') return;
  options.windows?.onChallenge(message, () =>
    transactions.moved(message, transaction, { instance, keyDigest }),
  );
}

/** Returns the failover policy of a request. Only `progressMs` applies to a new call that cannot change its instance. */
function policyOf(request: SipRequest, route: SipRoute, options: PipelineOptions): FailoverPolicy {
  const { method, toTag } = request.message;
  if (method !== 'INVITE' || toTag !== undefined) return noFailover;
  const policy = poolFailover(route.located.keyDigest, options);
  const { statuses, responseMs, progressMs } = policy;
  if (statuses.length + responseMs + progressMs === 0) return noFailover;
  if (mayFailOver(request, route, options)) return policy;
  return progressMs === 0 ? noFailover : { ...noFailover, progressMs };
}

/** Whether any instance can serve a new call. */
function mayFailOver(
  { message }: SipRequest,
  { located }: SipRoute,
  { view, keys, config }: PipelineOptions,
): boolean {
  const { level, ring } = view();
  if (level < featureLevels.transactionState || ring.members.length < 2) return false;
  const { reason, keyDigest } = located;
  if (reason !== 'memory') return located.isNew && (reason === 'fallback' || isFreeChoice(reason));
  // The directory does not say why the instance was chosen, but the digest shows that no rule gave the routing key.
  const fallback = keys().fallbackDigest(fallbackKey(message, config.sip.fallbackKey, level));
  return keyDigest === digestWithTag(fallback, tagOfDigest(keyDigest));
}

interface InstanceAttempt {
  readonly instance: string;
  readonly isReliable: boolean;
  readonly failover: FailoverPolicy;
  /** The instances that have rejected or ignored the call in earlier attempts. */
  readonly rejectedBy: readonly string[];
  /** Whether the attempt follows a rejection, so that its result counts for the retry budget. */
  readonly isRetry: boolean;
}

/**
 * An instance as the destination of a request. All attempts have the same branch, so that a peer without the state can
 * still cancel the call at whichever instance the directory names. A Via parameter tells their responses apart.
 */
class InstanceDestination implements Destination {
  readonly id: string;
  readonly isReliable: boolean;
  readonly isPinned = false;
  readonly silenceMs: number;
  readonly progressMs: number;
  readonly failoverStatuses: readonly number[];
  readonly rejectedBy: readonly string[];
  readonly isRetry: boolean;
  readonly #instance: string;
  readonly #failover: FailoverPolicy;
  readonly #route: SipRoute;
  readonly #tools: InstanceTools;
  #isSettled = false;

  constructor(attempt: InstanceAttempt, route: SipRoute, tools: InstanceTools) {
    const { instance, isReliable, failover, rejectedBy } = attempt;
    this.id = rejectedBy.length === 0 ? '' : `;${attemptParameter}=${rejectedBy.length}`;
    this.isReliable = isReliable;
    this.silenceMs = failover.responseMs || Infinity;
    this.progressMs = failover.progressMs || Infinity;
    this.failoverStatuses = failover.statuses;
    this.#failover = failover;
    this.rejectedBy = rejectedBy;
    this.isRetry = attempt.isRetry;
    this.#instance = instance;
    this.#route = route;
    this.#tools = tools;
  }

  send(request: SipRequest): void {
    // Without a transaction name the instance's peer stores no directory entry, which could undo a failover.
    this.#deliver(request, { ...this.#route, transaction: '' });
  }

  responded(response: SipMessage): void {
    if (this.#isSettled || response.status === 100 || this.failoverStatuses.length === 0) return;
    this.#isSettled = true;
    const budget = budgetOf(this.#route, this.#tools);
    if (!this.failoverStatuses.includes(response.status) && !isChallenge(response.status))
      budget?.accepted(this.#instance, response, this.isRetry, this.#tools.options.now());
    else if (this.isRetry) budget?.failed(response);
  }

  /** Some healthy servers send no 100 Trying, so only the health check can tell that a server hangs. */
  isUnresponsive(): boolean {
    const view = this.#tools.options.view();
    const { cause, extent, health } = view.unavailable.get(this.#instance) ?? {};
    if (cause !== 'reported' || (extent !== 'suspicion' && health !== 'gone')) return false;
    return this.#candidates([...this.rejectedBy, this.#instance], 'silence').length > 0;
  }

  hasMoved(): boolean {
    const known = this.#tools.directory.recall(this.#route.transaction);
    return known !== undefined && known.instance !== this.#instance;
  }

  failOver(request: SipRequest, cause: FailoverCause, rejection?: SipMessage): boolean {
    const { options, transactions, directory } = this.#tools;
    const rejectedBy = [...this.rejectedBy, this.#instance];
    // The 487 of a call that the peer cancels does not show that the instance accepts calls.
    if (cause === 'no-progress') this.#isSettled = true;
    if (rejectedBy.length >= (this.#failover.attemptsMax ?? Infinity)) return false;
    const candidates = this.#candidates(rejectedBy, cause).filter(
      (name) => options.windows?.hasRoom(name, request) !== false,
    );
    const isRetry = rejection !== undefined;
    if (isRetry && candidates.length > 0 && !this.#mayRetry(request, rejection)) return false;
    for (const instance of candidates) {
      const route = { ...this.#route, located: { ...this.#route.located, instance } };
      const isReliable = isReliableTo(instance, request, options);
      const attempt = { instance, isReliable, failover: this.#failover, rejectedBy, isRetry };
      const next = new InstanceDestination(attempt, route, this.#tools);
      // An embedded module may respond during the delivery, so the attempt must be known before.
      transactions.track(request, next);
      transactions.diverted.moved(request, instance);
      directory.remember(request, route, instance);
      const assignment = { instance, keyDigest: route.located.keyDigest };
      if (!next.#deliver(request, route)) continue;
      options.counters.count('sip_failovers', cause === 'status' ? 'rejected' : 'silent');
      options.callCounts.assigned(instance);
      transactions.moved(request.message, route.transaction, assignment);
      return true;
    }
    return false;
  }

  #mayRetry(request: SipRequest, rejection: SipMessage): boolean {
    const budget = budgetOf(this.#route, this.#tools);
    if (budget === undefined || isEmergencyCall(request)) return true;
    const nowMs = this.#tools.options.now();
    const isCallee = budget.blamesCallee(rejection, [...this.rejectedBy, this.#instance], nowMs);
    if (!isCallee && !budget.isExhausted(nowMs)) return true;
    this.#tools.options.counters.count('sip_retries_withheld', isCallee ? 'callee' : 'budget');
    return false;
  }

  /** Another peer with a copy of the INVITE may have moved the call already, so the directory's instance comes first. */
  #candidates(rejectedBy: readonly string[], cause: FailoverCause): readonly string[] {
    const { options, directory } = this.#tools;
    const { located, transaction } = this.#route;
    const count = rejectedBy.length + pipelineLimits.candidatesMax;
    const ranked = selectInstances(consistentHash, options.view(), located.keyDigest, count);
    const known = directory.recall(transaction)?.instance ?? this.#instance;
    const untried = [...new Set([known, ...ranked])].filter((name) => !rejectedBy.includes(name));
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
