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

  /** Returns true if the response must wait for the link, instead of going to the caller directly. */
  keep(peer: string, message: Buffer): boolean {
    const { status, cseqMethod, secondVia } = messageOf(message);
    // A late 2xx or 5xx could make the ingress peer end or retry a call, so it must take only one of the two ways.
    const isDecisive = cseqMethod === 'INVITE' && [2, 5].includes(Math.floor(status / 100));
    if (isDecisive && secondVia?.transport === 'UDP') return false;
    const { resumedResponsesMax, resumedResponsesMs } = detourLimits;
    if (this.#kept.length >= resumedResponsesMax) {
      this.#counters.count('sip_slow_links', 'responses-full');
      return false;
    }
    if (this.#kept.length === 0)
      this.#clock.schedule(this.#clock.now() + resumedResponsesMs, () => (this.#kept = []));
    this.#kept.push({ peer, message: Buffer.from(message) });
    return isDecisive;
  }

  /** Returns the responses to send again, because the link to a peer has come up. */
  of(peer: string): Buffer[] {
    return this.#kept.filter((it) => it.peer === peer).map(({ message }) => message);
  }
}
