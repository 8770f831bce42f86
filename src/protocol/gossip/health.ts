/**
 * The local health score of Lifeguard (an extension of SWIM), where 0 is healthy. A missed ack may be caused by this
 * peer's own overload or network, so this peer multiplies its probe timeouts by the score plus one.
 */
export class Health {
  readonly #max: number;
  #score = 0;

  /** @param max the highest score; 0 disables the mechanism */
  constructor(max: number) {
    this.#max = max;
  }

  get score(): number {
    return this.#score;
  }

  /** Raises the score on evidence of a local problem. Negative points lower it. */
  add(points: number): void {
    this.#score = Math.min(this.#max, Math.max(0, this.#score + points));
  }

  /** Scales a timeout by the current score. */
  scale(ms: number): number {
    return ms * (this.#score + 1);
  }
}
