import { BoundedCache } from '../../../base/bounded-cache.ts';
import {
  calleeIn,
  hasCredentials,
  isChallenge,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { retryLimits } from '../limits.ts';

const { spareTokens, calleeMs, remembered } = retryLimits;

/**
 * Decides whether a rejected request is worth another attempt. A 503 may mean that one server is full, or that a carrier
 * behind all servers is, so the budget follows the results: a failed retry costs a token, and a successful one earns several.
 */
export class RetryBudget {
  #tokens: number = spareTokens;
  #refilledAtMs = -Infinity;
  #rejectedAtMs = -Infinity;
  /** The last call that each instance has accepted. Its To header is parsed only after a rejection. */
  readonly #accepted = new BoundedCache<{ atMs: number; to: string | undefined }>(remembered);
  readonly #calleeReachedAtMs = new BoundedCache<number>(remembered);
  readonly #calleeBlamedAtMs = new BoundedCache<number>(remembered);
  readonly #challengedRetries = new BoundedCache<true>(remembered);

  /** Records that an instance has accepted a call, which includes any final response of the callee. */
  accepted(instance: string, response: SipMessage, isRetry: boolean, nowMs: number): void {
    const to = response.header('to');
    this.succeeded(isRetry);
    this.#accepted.set(instance, { atMs: nowMs, to });
    if (nowMs - this.#rejectedAtMs < calleeMs) this.#calleeReachedAtMs.set(calleeIn(to), nowMs);
  }

  /** Records that a request of any method was not rejected. */
  succeeded(isRetry: boolean): void {
    if (isRetry) this.#earn(retryLimits.tokensPerSuccess, retryLimits.tokensMax);
    else this.#earn(retryLimits.tokensPerCall, spareTokens);
  }

  /** Records that a retry was rejected or challenged. Concurrent retries can leave a small debt. */
  failed({ status, callId }: SipMessage): void {
    if (isChallenge(status)) this.#challengedRetries.set(callId, true);
    this.#tokens = Math.max(-spareTokens, this.#tokens - 1);
  }

  /** Whether a request answers the challenge of a retry, so that its result counts as that of the retry. */
  continuesRetry(request: SipMessage): boolean {
    return hasCredentials(request) && this.#challengedRetries.peek(request.callId) === true;
  }

  isExhausted(nowMs: number): boolean {
    this.#earn((nowMs - this.#refilledAtMs) / retryLimits.tokenMs, spareTokens);
    this.#refilledAtMs = nowMs;
    return this.#tokens < 1;
  }

  /** Records a rejection, and returns whether two instances that accept other calls have lately rejected its callee. */
  blamesCallee(rejection: SipMessage, rejectedBy: readonly string[], nowMs: number): boolean {
    this.#rejectedAtMs = nowMs;
    // A Retry-After refers to the server itself (RFC 3261 section 21.5.4).
    if (rejection.header('retry-after') !== undefined) return false;
    const callee = calleeIn(rejection.header('to'));
    const isRecent = (atMs = -Infinity): boolean => nowMs - atMs < retryLimits.workingMs;
    if (isRecent(this.#calleeReachedAtMs.peek(callee))) return false;
    const working = rejectedBy.filter((name) => isRecent(this.#accepted.peek(name)?.atMs));
    if (working.some((name) => calleeIn(this.#accepted.peek(name)!.to) === callee)) return false;
    if (working.length > 1) this.#calleeBlamedAtMs.set(callee, nowMs);
    const blamedAtMs = this.#calleeBlamedAtMs.peek(callee) ?? -Infinity;
    return working.includes(rejectedBy.at(-1)!) && nowMs - blamedAtMs < calleeMs;
  }

  #earn(tokens: number, upTo: number): void {
    this.#tokens = Math.max(this.#tokens, Math.min(upTo, this.#tokens + tokens));
  }
}
