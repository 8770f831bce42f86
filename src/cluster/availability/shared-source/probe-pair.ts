import { isChallenge } from '../../../protocol/sip/index.ts';
import { SipProbe, type SipProbeOptions } from '../sip-probe.ts';
import { sharedSourceLimits } from './limits.ts';

/**
 * The result of a test. `silent` means that only the probe from the peer's own address got a response, and `unanswered`
 * that this one got none.
 */
export type ProbeVerdict = 'accepted' | 'silent' | 'unanswered' | 'different' | 'challenged';

export interface ProbePairOptions extends SipProbeOptions {
  /** The name of this peer. */
  readonly peer: string;
  readonly send: (probe: Buffer, isShared: boolean) => void;
  readonly judged: (verdict: ProbeVerdict) => void;
}

interface Side {
  readonly probe: SipProbe;
  status: number | undefined;
}

/** Sends a server one OPTIONS from the peer's own address and one from the shared address, and compares the responses. */
export class ProbePair {
  readonly #options: ProbePairOptions;
  readonly #own: Side;
  readonly #shared: Side;
  /** The number of ticks until the test ends without a response; 0 if no test is running. */
  #ticksLeft = 0;

  constructor(options: ProbePairOptions) {
    const { token, peer } = options;
    this.#options = options;
    this.#own = { probe: new SipProbe({ ...options, token: `${token}o` }), status: undefined };
    // A sprayer may give the response to another peer, which relays it to the peer that the Via names.
    const probe = new SipProbe({ ...options, token: `${token}s`, viaParameters: `;sr=${peer}` });
    this.#shared = { probe, status: undefined };
  }

  /** Begins a test, whose probes leave at the next tick. */
  begin(): void {
    this.#own.status = this.#shared.status = undefined;
    this.#ticksLeft = sharedSourceLimits.probesMax + 1;
  }

  tick(): void {
    if (this.#ticksLeft === 0) return;
    if (--this.#ticksLeft === 0)
      return this.#options.judged(this.#own.status === undefined ? 'unanswered' : 'silent');
    for (const side of [this.#own, this.#shared])
      if (side.status === undefined) this.#options.send(side.probe.next(), side === this.#shared);
  }

  /** Returns whether a response belongs to a probe. A late one still counts, because the server may have paused. */
  takes(response: Buffer, status: number): boolean {
    if (!response.includes(this.#options.token, 0, 'latin1')) return false;
    const side = [this.#own, this.#shared].find(({ probe }) => probe.isAnswer(response));
    if (side === undefined || status < 200) return side !== undefined;
    side.status = status;
    if (this.#own.status === undefined || this.#shared.status === undefined) return true;
    this.#ticksLeft = 0;
    // Asterisk challenges an unknown address just as it does a known one with a password, but then accepts no password.
    const alike = isChallenge(status) ? 'challenged' : 'accepted';
    this.#options.judged(this.#own.status === this.#shared.status ? alike : 'different');
    return true;
  }
}
