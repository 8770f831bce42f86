import { isServing } from '../../../cluster/affinity/holds.ts';
import { leaseLimits } from '../../../cluster/affinity/limits.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import { hash64, type SipMessage } from '../../../protocol/sip/index.ts';

interface Offers {
  readonly instance: string;
  /** The CSeq number of each call's offer. */
  readonly sequences: Map<string, number>;
  readonly untilMs: number;
}

/**
 * The instances to which this peer has just offered lost calls, by their routing key. Their former server may return
 * before the new one has published the first calls, and must not get the remaining calls.
 */
export class OfferedKeys {
  /** The pace of the repairs bounds the number of recent offers. */
  readonly #offers = new BoundedCache<Offers>(
    (leaseLimits.offersPerSecond * leaseLimits.offeredMs) / 1_000,
  );

  add(invite: SipMessage, digest: KeyDigest, instance: string, nowMs: number): void {
    const sequences = this.#find(invite, digest, nowMs)?.sequences ?? new Map<string, number>();
    sequences.set(legOf(invite), invite.cseqNumber);
    this.#offers.set(digest, { instance, sequences, untilMs: nowMs + leaseLimits.offeredMs });
  }

  instanceOf(
    invite: SipMessage,
    digest: KeyDigest,
    view: ClusterView,
    nowMs: number,
  ): string | undefined {
    const instance = this.#find(invite, digest, nowMs)?.instance;
    return instance !== undefined && isServing(instance, view) ? instance : undefined;
  }

  /** A second offer of one call shows that the first has failed, so its instance no longer counts. */
  #find(invite: SipMessage, digest: KeyDigest, nowMs: number): Offers | undefined {
    const offers = this.#offers.get(digest);
    if (offers === undefined || nowMs >= offers.untilMs) return undefined;
    const first = offers.sequences.get(legOf(invite)) ?? invite.cseqNumber;
    return first === invite.cseqNumber ? offers : undefined;
  }
}

function legOf({ callId, fromTag = '' }: SipMessage): string {
  return hash64(callId, fromTag);
}
