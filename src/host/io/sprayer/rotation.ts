/** A target that the round robin can select. */
export interface Candidate {
  readonly isAlive: boolean;
  /** Whether it has only just returned, and may still reject requests. */
  readonly mayBeJoining?: boolean;
}

/**
 * Round-robin selection that skips dead candidates. If all candidates appear dead, the rotation continues over all of
 * them, because one may have restarted since it was last checked.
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

  /** Advances the rotation and returns every candidate once: the live ones first, and among them those that have joined. */
  order(): [T, ...T[]] {
    const count = this.#all.length;
    const turn = this.#all.map((_, at) => this.#all[(this.#next + at) % count]!);
    const living = turn.filter((candidate) => candidate.isAlive);
    const [first = turn[0]!, ...others] = [
      ...living.filter((candidate) => candidate.mayBeJoining !== true),
      ...living.filter((candidate) => candidate.mayBeJoining === true),
      ...turn.filter((candidate) => !candidate.isAlive),
    ];
    this.#next = (this.#all.indexOf(first) + 1) % count;
    return [first, ...others];
  }
}
