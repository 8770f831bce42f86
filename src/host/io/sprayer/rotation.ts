/** A target that the round robin can select. */
export interface Candidate {
  readonly isAlive: boolean;
  /** Whether it has only just returned, and may still reject requests. */
  readonly mayBeJoining?: boolean;
  /** Whether its host refuses connections. A stopping peer does that, and still serves its calls and web sessions. */
  readonly isRefusing?: boolean;
}

/** Returns a lower number for a candidate that is more likely to serve a request. */
function rankOf({ isAlive, mayBeJoining, isRefusing }: Candidate): number {
  if (isAlive) return mayBeJoining === true ? 1 : 0;
  return isRefusing === true ? 2 : 3;
}

/**
 * Round-robin selection that skips dead candidates. If all candidates appear dead, the rotation continues over those
 * whose host responds, or else over all, because one may have restarted since it was last checked.
 */
export class Rotation<T extends Candidate> {
  readonly #all: readonly [T, ...T[]];
  #next = 0;

  constructor(all: readonly T[]) {
    const [first, ...others] = all;
    if (first === undefined) throw new Error('a rotation needs at least one candidate');
    this.#all = [first, ...others];
  }

  /** Returns the next live target in round-robin order, or the next dead one if all are dead. */
  next(): T {
    return this.order()[0];
  }

  /** Advances the rotation and returns every candidate once, the most promising ones first. */
  order(): [T, ...T[]] {
    const count = this.#all.length;
    const turn = this.#all.map((_, at) => this.#all[(this.#next + at) % count]!);
    const [first = turn[0]!, ...others] = turn.toSorted((a, b) => rankOf(a) - rankOf(b));
    this.#next = (this.#all.indexOf(first) + 1) % count;
    return [first, ...others];
  }
}
