import { gossipLimits } from '../limits.ts';

/** A Lamport clock: a member's new message has a later time than every message that the member has seen. */
export class LamportClock {
  #time = 1;

  /** The Lamport time for this member's next message. */
  get time(): number {
    return this.#time;
  }

  tick(): void {
    this.witness(this.#time);
  }

  /** Advances the clock past a time that was received from another member. */
  witness(time: number): void {
    if (time >= this.#time) this.#time = Math.min(time + 1, gossipLimits.lamportTimeMax);
  }
}
