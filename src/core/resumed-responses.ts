import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import { messageOf } from '../sip-proxy/transactions/transaction.ts';
import { detourLimits } from './limits.ts';

/**
 * Keeps the responses that a peer relays just after a pause. The other peers may have closed their links meanwhile, and
 * a sender on a connection does not repeat its response (RFC 3261 section 17.2).
 */
export class ResumedResponses {
  readonly #clock: Clock;
  readonly #counters: Counters;
  #kept: { readonly peer: string; readonly message: Buffer }[] = [];

  constructor(clock: Clock, counters: Counters) {
    this.#clock = clock;
    this.#counters = counters;
  }

  keep(peer: string, message: Buffer): void {
    const { status, cseqMethod } = messageOf(message);
    // The caller may get the first copy directly. A late 2xx or 5xx could then make the ingress peer end or retry its call.
    if (cseqMethod === 'INVITE' && [2, 5].includes(Math.floor(status / 100))) return;
    const { resumedResponsesMax, resumedResponsesMs } = detourLimits;
    if (this.#kept.length >= resumedResponsesMax)
      return this.#counters.count('sip_slow_links', 'responses-full');
    if (this.#kept.length === 0)
      this.#clock.schedule(this.#clock.now() + resumedResponsesMs, () => (this.#kept = []));
    this.#kept.push({ peer, message: Buffer.from(message) });
  }

  /** Returns the responses to send again, because the link to a peer has come up. */
  of(peer: string): Buffer[] {
    return this.#kept.filter((it) => it.peer === peer).map(({ message }) => message);
  }
}
