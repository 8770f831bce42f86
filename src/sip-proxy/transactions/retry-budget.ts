import { BoundedCache } from '../../base/bounded-cache.ts';
import { calleeIn, type SipMessage } from '../../sip/index.ts';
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
  /** The time at which each instance last accepted a call. */
  readonly #acceptedAtMs = new BoundedCache<number>(retryLimits.remembered);
  /** The callees that two working servers have rejected, and the time until which that counts. */
  readonly #calleesUntilMs = new BoundedCache<number>(retryLimits.remembered);
  #lastCalleeUntilMs = -Infinity;

  /** Records that an instance has accepted a call, which includes any final response of the callee. */
  accepted(instance: string, response: SipMessage, isRetry: boolean, nowMs: number): void {
    if (isRetry) this.#earn(tokensPerSuccess, tokensMax);
    else this.#earn(tokensPerCall, spareTokens);
    this.#acceptedAtMs.set(instance, nowMs);
    if (nowMs >= this.#lastCalleeUntilMs) return;
    const callee = calleeIn(response.text);
    if (this.#calleesUntilMs.peek(callee) !== undefined)
      this.#calleesUntilMs.set(callee, -Infinity);
  }

  /** Records that a retry was rejected too. Retries that ran at the same time can leave a small debt. */
  failed(): void {
    this.#tokens = Math.max(-spareTokens, this.#tokens - 1);
  }

  /** Returns why the caller gets a rejection, or undefined if the call may be retried. */
  check(
    { callee, rejectedBy, isServerBusy }: RejectedCall,
    nowMs: number,
  ): WithheldRetry | undefined {
    const isWorking = (instance: string): boolean =>
      nowMs - (this.#acceptedAtMs.peek(instance) ?? -Infinity) < retryLimits.workingMs;
    if (!isServerBusy && isWorking(rejectedBy.at(-1)!)) {
      if (nowMs < (this.#calleesUntilMs.peek(callee) ?? -Infinity)) return 'callee';
      if (rejectedBy.filter(isWorking).length > 1) {
        this.#calleesUntilMs.set(callee, (this.#lastCalleeUntilMs = nowMs + calleeMs));
        return 'callee';
      }
    }
    this.#earn((nowMs - this.#refilledAtMs) / retryLimits.tokenMs, spareTokens);
    this.#refilledAtMs = nowMs;
    return this.#tokens < 1 ? 'budget' : undefined;
  }

  #earn(tokens: number, upTo: number): void {
    this.#tokens = Math.max(this.#tokens, Math.min(upTo, this.#tokens + tokens));
  }
}
