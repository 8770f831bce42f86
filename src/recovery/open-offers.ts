import { hash64, type SipMessage, type Via } from '../sip/index.ts';
import { transactionLimits } from '../sip/limits.ts';
import { recoveryLimits } from './limits.ts';
import type { RecoveryParts } from './parts.ts';
import type { SavedCall } from './saved-calls.ts';

interface Offer {
  readonly instance: string;
  readonly key: string;
  readonly facts: SavedCall;
  readonly atMs: number;
}

/**
 * Keeps the SDP and the Contact of a party's request at its ingress peer until the server accepts it. A rejected request
 * changes neither the session nor the target (RFC 3261 section 14.1), and any client can send one.
 */
export class OpenOffers {
  readonly #offers = new Map<string, Offer>();
  readonly #parts: RecoveryParts;

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
  }

  add(request: SipMessage, instance: string, key: string, facts: SavedCall): void {
    const { clock, counters } = this.#parts;
    this.#offers.set(nameOf(request, request.topVia), { instance, key, facts, atMs: clock.now() });
    if (this.#offers.size <= recoveryLimits.openOffersMax) return;
    const [name, { atMs }] = this.#offers.entries().next().value!;
    this.#offers.delete(name);
    // A request that has timed out leaves its entry behind.
    if (clock.now() - atMs < transactionLimits.timeoutMs)
      counters.count('recovery_limits', 'offers');
  }

  /** Takes a verified response that still has our Via. */
  responded(response: SipMessage): void {
    if (response.status < 200 || this.#offers.size === 0) return;
    const name = nameOf(response, response.secondVia);
    const offer = this.#offers.get(name);
    this.#offers.delete(name);
    if (offer !== undefined && response.status < 300)
      this.#parts.calls.merge(offer.instance, offer.key, offer.facts);
  }
}

/** The CSeq number is left out, because a trunk or a repair may translate it. */
function nameOf({ callId, cseqMethod }: SipMessage, via: Via | undefined): string {
  return hash64(callId, ` ${via?.branch} ${cseqMethod}`);
}
