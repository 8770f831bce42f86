import { dialogLimits } from '../../cluster/calls/limits.ts';
import { hash64, readRouteUri, type SipMessage, type Via } from '../../protocol/sip/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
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
 * Keeps the facts of a party's request at its ingress peer until the server accepts it. A rejected request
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
    const added = nameOf(request, request.topVia);
    this.#offers.delete(added);
    this.#offers.set(added, { instance, key, facts, atMs: clock.now() });
    if (this.#offers.size <= recoveryLimits.openOffersMax) return;
    const [name, { atMs }] = this.#offers.entries().next().value!;
    this.#offers.delete(name);
    // A request that has timed out leaves its entry behind for a while.
    if (clock.now() - atMs < transactionLimits.timeoutMs)
      counters.count('recovery_limits', 'offers');
  }

  /** Removes the requests to which no response can come any more. */
  expire(): void {
    for (const [name, { atMs }] of this.#offers) {
      if (this.#parts.clock.now() - atMs < dialogLimits.earlyMs) return;
      this.#offers.delete(name);
    }
  }

  /** Takes a verified response that still has our Via. */
  responded(response: SipMessage): void {
    const { calls, view, opaqueNames } = this.#parts;
    const name = nameOf(response, response.secondVia);
    const offer = this.#offers.get(name);
    // A call is shared as soon as it rings, so that it outlives this peer.
    const isInitial = offer?.facts.invite !== undefined;
    if (offer === undefined || response.status < (isInitial ? 101 : 200)) return;
    this.#offers.delete(name);
    if (response.status >= 300) return;
    // After a failover, the response may still come from the first instance.
    const { beroute = '' } = readRouteUri(response.header('record-route') ?? '') ?? {};
    const stamped = opaqueNames.reveal(beroute);
    const instance = isInitial && view().instances.has(stamped) ? stamped : offer.instance;
    calls.merge(instance, offer.key, offer.facts, response.status >= 200);
  }
}

/** The CSeq number is left out, because a trunk or a repair may translate it. */
function nameOf({ callId, cseqMethod }: SipMessage, via: Via | undefined): string {
  return hash64(callId, ` ${via?.branch} ${cseqMethod}`);
}
