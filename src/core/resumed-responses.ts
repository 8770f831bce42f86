import { healthLimits } from '../availability/limits.ts';
import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import { messageOf } from '../sip/index.ts';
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

  /**
   * Keeps a response even if a link has accepted it, because the other peer may have closed that link.
   * @returns false if the response is to go to the caller directly
   */
  afterOwnPause(peer: string, message: Buffer, isSent: boolean): boolean {
    const { status, cseqMethod, secondVia } = messageOf(message);
    // A late final response could make the ingress peer end or retry a call, so it must take only one of the two ways.
    const isDecisive = cseqMethod === 'INVITE' && status >= 200;
    if (isDecisive && !isSent && secondVia?.transport === 'UDP') return false;
    return (this.#keep(peer, message, detourLimits.resumedResponsesMs) && isDecisive) || isSent;
  }

  /** Keeps a final response that has reached neither its ingress peer nor the caller, unless its sender repeats it. */
  dropped(peer: string, message: Buffer): void {
    const { status, cseqMethod, topVia } = messageOf(message);
    if (topVia?.transport !== 'UDP' && status >= (cseqMethod === 'INVITE' ? 300 : 200))
      this.#keep(peer, message, healthLimits.pauseMsMax);
  }

  /** Returns the responses to send again, because the link to a peer has come up. */
  of(peer: string): Buffer[] {
    return [...this.#kept].filter((it) => it.peer === peer).map(({ message }) => message);
  }

  #keep(peer: string, message: Buffer, forMs: number): boolean {
    if (this.#kept.size >= detourLimits.resumedResponsesMax) {
      this.#counters.count('sip_slow_links', 'responses-full');
      return false;
    }
    const entry = { peer, message: Buffer.from(message) };
    this.#kept.add(entry);
    this.#clock.schedule(this.#clock.now() + forMs, () => this.#kept.delete(entry));
    return true;
  }
}
