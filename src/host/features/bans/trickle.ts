import { BoundedCache } from '../../../base/bounded-cache.ts';
import { hash64, HeaderId } from '../../../protocol/sip/index.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import type { Identity } from './identity.ts';
import { banLimits } from './limits.ts';

/** A request that wants to try its password in spite of a default ban. */
export interface Applicant {
  readonly request: SipRequest;
  readonly identity: Identity;
  /** Emergency calls have their own turns, so that a phone's REGISTERs cannot use them up. */
  readonly isEmergency: boolean;
  /** Set by `explain`, which must not use up a turn. */
  readonly isDryRun?: true;
}

interface BanState {
  readonly key: string;
  readonly ageMs: number;
  /** The phones that have logged in. */
  readonly spared: readonly string[];
}

interface Turn {
  readonly nextAtMs: number;
  /** The phone that has taken the turn, and the number of its traits that no attempt before it had. */
  readonly holder?: string;
  readonly novelty: number;
  /** The traits of the latest attempts. */
  readonly recent: readonly (readonly string[])[];
  /** The request that may follow the last attempt at once, because that attempt may have had an outdated nonce. */
  readonly retry?: string | undefined;
}

/**
 * Lets a few attempts pass a default ban. A peer cannot tell a guesser from a new phone whose right password is rejected
 * during an outage, so that phone must be able to log in soon after the repair. Each process keeps its own turns.
 *
 * A client that keeps failing would take every turn. Another client therefore need not wait if it differs more from the
 * latest attempts than the holder of the turn did. A guesser that keeps changing a trait only raises that bar for itself.
 */
export class Trickle {
  readonly #now: () => number;
  readonly #turns = new BoundedCache<Turn>(banLimits.automaticMax);

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Returns 0 if a request takes a turn, or else the time until the next one. The pauses grow with the age of the ban.
   */
  take(ban: BanState, applicant: Applicant): number {
    const name = `${Number(applicant.isEmergency)} ${ban.key}`;
    const [waitMs, turn] = this.#decide(this.#turns.get(name), ban, applicant);
    if (applicant.isDryRun !== true) this.#turns.set(name, turn);
    return waitMs;
  }

  #decide(
    known: Turn | undefined,
    ban: BanState,
    applicant: Applicant,
  ): [waitMs: number, turn: Turn] {
    const { request, identity, isEmergency } = applicant;
    const { callIdHash, cseqNumber } = request.message;
    const { firstPauseMs, pauseGrowth, pauseMsMax, recentAttemptsMax } = banLimits;
    const [nowMs, traits] = [this.#now(), traitsOf(request)];
    const first = { nextAtMs: nowMs, novelty: 0, recent: [traits] };
    if (!isEmergency && ban.ageMs < firstPauseMs) return [firstPauseMs - ban.ageMs, first];
    const turn: Turn = known ?? first;
    if (turn.retry === `${callIdHash} ${cseqNumber}`) return [0, { ...turn, retry: undefined }];
    const novelty = traits.filter((it, at) => turn.recent.every((old) => old[at] !== it)).length;
    // Only a registration shows a right password, because servers accept some other requests from anybody.
    const hasLoggedIn = turn.holder !== undefined && ban.spared.includes(turn.holder);
    if (nowMs < turn.nextAtMs && novelty <= (hasLoggedIn ? 0 : turn.novelty))
      return [turn.nextAtMs - nowMs, turn];
    const pauseMs = Math.min(Math.max(ban.ageMs, firstPauseMs) * pauseGrowth, pauseMsMax);
    // A client that has logged in is no sample of the failing ones.
    const recent = [traits, ...turn.recent.slice(Number(hasLoggedIn))].slice(0, recentAttemptsMax);
    const retry = `${callIdHash} ${cseqNumber + 1}`;
    return [0, { nextAtMs: nowMs + pauseMs, holder: identity.phone, novelty, recent, retry }];
  }
}

/** Returns hashes of the values in which the clients behind one address differ. */
function traitsOf({ message, arrival }: SipRequest): string[] {
  const texts = [message.topVia?.host, message.first(HeaderId.userAgent), arrival.port];
  return texts.map((text) => hash64(String(text)));
}
