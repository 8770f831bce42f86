import { healthLimits } from '../availability/limits.ts';
import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import { messageOf } from '../sip-proxy/transactions/transaction.ts';
import { detourLimits } from './limits.ts';

/**
 * Keeps relayed responses until a link is back, which the pause of one of its two peers has closed. A sender on a
 * connection does not repeat its response (RFC 3261 section 17.2).
 */
export class ResumedResponses {
  readonly #clock: Clock;
  readonly #counters: Counters;
  readonly #kept = new Set<{ readonly peer: string; readonly message: Buffer }>();

  constructor(clock: Clock, counters: Counters) {
    this.#clock = clock;
    this.#counters = counters;
  }

  /** Returns true if the response must wait for the link, instead of going to the caller directly. */
  keep(peer: string, message: Buffer, forMs: number = detourLimits.resumedResponsesMs): boolean {
    const { status, cseqMethod, secondVia } = messageOf(message);
    // A late 2xx or 5xx could make the ingress peer end or retry a call, so it must take only one of the two ways.
    const isDecisive = cseqMethod === 'INVITE' && [2, 5].includes(Math.floor(status / 100));
    if (isDecisive && secondVia?.transport === 'UDP') return false;
    if (this.#kept.size >= detourLimits.resumedResponsesMax) {
      this.#counters.count('sip_slow_links', 'responses-full');
      return false;
    }
    const entry = { peer, message: Buffer.from(message) };
    this.#kept.add(entry);
    this.#clock.schedule(this.#clock.now() + forMs, () => this.#kept.delete(entry));
    return isDecisive;
  }

  /** Like {@link keep}, for an ingress peer that is still paused. Only a final response that nobody repeats needs the room. */
  keepForPaused(peer: string, message: Buffer): boolean {
    const { status, cseqMethod, topVia } = messageOf(message);
    if (topVia?.transport === 'UDP' || status < (cseqMethod === 'INVITE' ? 300 : 200)) return false;
    return this.keep(peer, message, healthLimits.pauseMsMax);
  }

  /** Returns the responses to send again, because the link to a peer has come up. */
  of(peer: string): Buffer[] {
    return [...this.#kept].filter((it) => it.peer === peer).map(({ message }) => message);
  }
}
