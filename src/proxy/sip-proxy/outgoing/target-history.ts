import { BoundedCache } from '../../../base/bounded-cache.ts';
import { hasCredentials, isChallenge, type SipMessage } from '../../../protocol/sip/index.ts';
import { forwardingLimits } from '../limits.ts';
import type { SipTarget } from '../sip-target.ts';

/** Reorders the targets of a name by what this peer has recently learned about them. */
export class TargetHistory {
  /** The time until which each silent or unreachable target is tried last. */
  readonly #avoidedUntilMs = new BoundedCache<number>(forwardingLimits.targetsRemembered);
  /** The target that accepted or challenged each recent call, by Call-ID. */
  readonly #ofCalls = new BoundedCache<string>(forwardingLimits.callsRemembered);

  /**
   * A nonce is valid only at the machine that issued it, and a dialog exists only at the machine that accepted it, so
   * that machine comes first. For a new request, the targets that have just failed come last, so that not every call
   * has to wait for them.
   */
  order(targets: readonly SipTarget[], request: SipMessage, nowMs: number): readonly SipTarget[] {
    if (targets.length < 2) return targets;
    const isInDialog = request.toTag !== undefined;
    const known = isInDialog || hasCredentials(request) ? this.#ofCalls.get(request.callId) : '';
    const rankOf = (target: SipTarget): number => {
      const key = keyOf(target);
      const isMovable = !isInDialog && target.isRegistrar !== true;
      if (isMovable && (this.#avoidedUntilMs.peek(key) ?? 0) > nowMs) return 2;
      return key === known ? 0 : 1;
    };
    return targets.toSorted((one, other) => rankOf(one) - rankOf(other));
  }

  failed(target: SipTarget, nowMs: number): void {
    this.#avoidedUntilMs.set(keyOf(target), nowMs + forwardingLimits.avoidedMs);
  }

  responded(target: SipTarget, { status, callId }: SipMessage): void {
    const key = keyOf(target);
    if (this.#avoidedUntilMs.peek(key) !== undefined) this.#avoidedUntilMs.set(key, 0);
    if (isChallenge(status) || (status > 100 && status < 300)) this.#ofCalls.set(callId, key);
  }
}

export function keyOf({ transport, address, port }: SipTarget): string {
  return `${transport} ${address} ${port}`;
}
