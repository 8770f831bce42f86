import { BoundedCache } from '../../../base/bounded-cache.ts';
import { forwardingLimits } from '../limits.ts';

/** What a peer can have learnt about an INVITE. Facts are only added, so their order does not matter. */
export const facts = {
  /** Some peer may have sent its own 100 Trying. */
  trying: 1,
  /** The caller has had another response, or its CANCEL has been forwarded. */
  responded: 2,
  /** This peer has ended its transaction for a UDP caller after a response of the destination. */
  settled: 4,
  /** A response has reached the caller without passing the ingress peer. */
  bypassed: 8,
  /** This peer has sent the CANCEL to all targets, because no live peer had the transaction. */
  cancelledWithoutState: 16,
  /** The sender's CANCEL has entered at another peer. */
  cancelledElsewhere: 32,
} as const;

type Fact = (typeof facts)[keyof typeof facts];

/**
 * Remembers the facts about recent INVITEs by the branch of our Via, also after their transactions have ended. Facts are
 * grouped by their rate, so that neither rejected requests nor ordinary calls evict the rare ones of a fault.
 */
export class InviteHistory {
  readonly #ordinary = new BoundedCache<number>(forwardingLimits.callsRemembered);
  readonly #settled = new BoundedCache<number>(forwardingLimits.callsRemembered);
  readonly #rare = new BoundedCache<number>(forwardingLimits.callsRemembered);

  /** @param isComputed whether this peer has computed the branch, which then needs no copy */
  add(branch: string, fact: Fact, isComputed = false): void {
    const cache = this.#cacheOf(fact);
    const known = (cache.peek(branch) ?? 0) | fact;
    if (isComputed) cache.setComputed(branch, known);
    else cache.set(branch, known);
  }

  has(branch: string, fact: Fact): boolean {
    return ((this.#cacheOf(fact).peek(branch) ?? 0) & fact) !== 0;
  }

  hasOnlyTrying(branch: string): boolean {
    return this.has(branch, facts.trying) && !this.has(branch, facts.responded);
  }

  /** Whether a peer must neither send 100 Trying nor end the call. This depends on what the caller has received. */
  barsOwnResponse(branch: string): boolean {
    return this.has(branch, facts.responded) || this.#rare.peek(branch) !== undefined;
  }

  /** Whether another peer must not fail its copy over. A transaction that still exists decides that itself. */
  barsFailover(branch: string): boolean {
    return this.has(branch, facts.settled) || this.#rare.peek(branch) !== undefined;
  }

  #cacheOf(fact: Fact): BoundedCache<number> {
    if (fact === facts.settled) return this.#settled;
    const isRare = fact === facts.bypassed || fact === facts.cancelledWithoutState;
    return isRare ? this.#rare : this.#ordinary;
  }
}
