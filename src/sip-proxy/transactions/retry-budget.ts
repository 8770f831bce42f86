import { BoundedCache } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { tagOfDigest } from '../../ring/index.ts';
import { calleeIn, hasCredentials, type SipMessage } from '../../sip/index.ts';
import { retryLimits } from '../limits.ts';

const { spareTokens, tokensMax, tokensPerCall, tokensPerSuccess, calleeMs } = retryLimits;

/** The reason for which a rejected call is not offered to another instance. */
export type WithheldRetry = 'callee' | 'budget';

/** A rejection of a new call with a status in `sip.failover.statuses`. */
export interface RejectedCall {
  readonly callee: string;
  /** The instances that have rejected the call, in that order. */
  readonly rejectedBy: readonly string[];
  /** Whether the last rejection has a Retry-After, with which a server speaks of itself (RFC 3261 section 21.5.4). */
  readonly isServerBusy: boolean;
}

/**
 * Decides whether a rejected call is worth another attempt. A 503 may mean that this server is full, or that a carrier
 * behind all servers is. One response does not show which, so the budget follows the results: a retry that fails
 * costs a token, and one that succeeds earns several. Retries that help are therefore unlimited, and futile ones soon stop.
 */
export class RetryBudget {
  #tokens: number = spareTokens;
  #refilledAtMs = -Infinity;
  /** The last call that each instance has accepted. Its To header is parsed only after a rejection. */
  readonly #accepted = new BoundedCache<{ atMs: number; text: string }>(retryLimits.remembered);
  /** The time at which a call to each callee was last accepted. It is recorded only while calls are being rejected. */
  readonly #reachedAtMs = new BoundedCache<number>(retryLimits.remembered);
  /** The callees that two working servers have rejected, and the time until which that counts. */
  readonly #calleesUntilMs = new BoundedCache<number>(retryLimits.remembered);
  #rejectedAtMs = -Infinity;

  /** Records that an instance has accepted a call, which includes any final response of the callee. */
  accepted(instance: string, response: SipMessage, isRetry: boolean, nowMs: number): void {
    if (isRetry) this.#earn(tokensPerSuccess, tokensMax);
    else this.#earn(tokensPerCall, spareTokens);
    this.#accepted.set(instance, { atMs: nowMs, text: response.text });
    if (nowMs - this.#rejectedAtMs < calleeMs)
      this.#reachedAtMs.set(calleeIn(response.text), nowMs);
  }

  /** Records that a retry was rejected too. Retries that ran at the same time can leave a small debt. */
  failed(): void {
    this.#tokens = Math.max(-spareTokens, this.#tokens - 1);
  }

  /** Returns why the caller gets a rejection, or undefined if the call may be retried. */
  check(call: RejectedCall, nowMs: number): WithheldRetry | undefined {
    this.#rejectedAtMs = nowMs;
    if (!call.isServerBusy && this.#blamesCallee(call, nowMs)) return 'callee';
    this.#earn((nowMs - this.#refilledAtMs) / retryLimits.tokenMs, spareTokens);
    this.#refilledAtMs = nowMs;
    return this.#tokens < 1 ? 'budget' : undefined;
  }

  #blamesCallee({ callee, rejectedBy }: RejectedCall, nowMs: number): boolean {
    const isRecent = (atMs = -Infinity): boolean => nowMs - atMs < retryLimits.workingMs;
    const working = rejectedBy.filter((instance) => isRecent(this.#accepted.peek(instance)?.atMs));
    const hasReached = (instance: string): boolean =>
      calleeIn(this.#accepted.peek(instance)!.text) === callee;
    if (isRecent(this.#reachedAtMs.peek(callee)) || working.some(hasReached)) return false;
    if (working.length > 1) this.#calleesUntilMs.set(callee, nowMs + calleeMs);
    return (
      working.includes(rejectedBy.at(-1)!) &&
      nowMs < (this.#calleesUntilMs.peek(callee) ?? -Infinity)
    );
  }

  #earn(tokens: number, upTo: number): void {
    this.#tokens = Math.max(this.#tokens, Math.min(upTo, this.#tokens + tokens));
  }
}

/** Keeps a budget for each pool, so that the congested carrier of one tenant does not stop the retries of another. */
export class RetryBudgets {
  readonly #byPool = new BoundedCache<RetryBudget>(retryLimits.remembered);
  readonly #challengedCalls = new BoundedCache<true>(retryLimits.remembered);

  /** Records the 401 or 407 response to a retry. */
  challenged({ callId }: SipMessage): void {
    this.#challengedCalls.set(callId, true);
  }

  /** Whether a request answers the challenge of a retry, so that its result counts as that of the retry. */
  continuesRetry(request: SipMessage): boolean {
    return hasCredentials(request) && this.#challengedCalls.peek(request.callId) === true;
  }

  of(keyDigest: KeyDigest): RetryBudget {
    const tag = tagOfDigest(keyDigest);
    const known = this.#byPool.get(tag);
    if (known !== undefined) return known;
    const budget = new RetryBudget();
    this.#byPool.set(tag, budget);
    return budget;
  }
}
