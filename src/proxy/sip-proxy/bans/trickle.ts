import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { banLimits } from './limits.ts';

interface Turn {
  readonly nextAtMs: number;
  /** The request that may follow the last attempt at once, because that attempt may have had an outdated nonce. */
  retry: string | undefined;
}

/**
 * Lets a few attempts pass a default ban. A peer cannot tell a guesser from a new phone whose right password is rejected
 * during an outage, so that phone must be able to log in soon after the repair. Each process keeps its own turns.
 */
export class Trickle {
  readonly #now: () => number;
  readonly #turns = new BoundedCache<Turn>(banLimits.automaticMax);

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Returns whether a request takes the next turn. The pauses grow with the age of the ban.
   * @param name names the requests that share their turns
   */
  admits(name: string, banAgeMs: number, { callIdHash, cseqNumber }: SipMessage): boolean {
    const turn = this.#turns.get(name);
    if (turn?.retry === `${callIdHash} ${cseqNumber}`) {
      turn.retry = undefined;
      return true;
    }
    const nowMs = this.#now();
    if (nowMs < (turn?.nextAtMs ?? nowMs)) return false;
    const { firstPauseMs, pauseGrowth, pauseMsMax } = banLimits;
    const pauseMs = Math.min(Math.max(banAgeMs, firstPauseMs) * pauseGrowth, pauseMsMax);
    this.#turns.set(name, { nextAtMs: nowMs + pauseMs, retry: `${callIdHash} ${cseqNumber + 1}` });
    return true;
  }
}
