import { fnv1aText } from '../../../base/fnv1a.ts';

/** A living peer or worker process. */
export interface Candidate {
  readonly name: string;
  /** Distinguishes one run of a peer from the next. */
  readonly epoch: number;
}

/**
 * Selects the peer that writes the records of a call, by rendezvous hashing. The ring of instances is no use for this,
 * because it omits peers that are draining or have no application, and includes those that have the log turned off.
 * All peers rank the candidates of a call alike, so a report that is passed on never travels in a circle.
 */
export class Recorders {
  #living: readonly Candidate[] = [];
  /** The runs of peers that have declined reports, because they have the log turned off or are stopping. */
  readonly #declined = new Map<string, number>();
  /** The peers that could not be reached, and the time until which they are left out. */
  readonly #unreachable = new Map<string, number>();
  #eligible: readonly (readonly [name: string, hash: number])[] = [];

  /** Returns the recorder of a call, or undefined if there is no candidate. */
  of(call: string): string | undefined {
    const seed = fnv1aText(call);
    let best: string | undefined;
    let bestScore = -1;
    for (const [name, hash] of this.#eligible) {
      const score = mixed(seed ^ hash);
      if (score <= bestScore) continue;
      best = name;
      bestScore = score;
    }
    return best;
  }

  setLiving(living: readonly Candidate[]): void {
    this.#living = living;
    for (const name of this.#declined.keys())
      if (!living.some((peer) => peer.name === name)) this.#declined.delete(name);
  }

  declined(name: string): void {
    const peer = this.#living.find((each) => each.name === name);
    if (peer !== undefined) this.#declined.set(name, peer.epoch);
  }

  leaveOut(name: string, untilMs: number): void {
    this.#unreachable.set(name, untilMs);
  }

  /** Applies the changes since the last call, and returns whether the set of recorders has changed. */
  update(nowMs: number): boolean {
    for (const [name, untilMs] of this.#unreachable)
      if (untilMs <= nowMs) this.#unreachable.delete(name);
    const names = this.#living
      .filter(
        ({ name, epoch }) => this.#declined.get(name) !== epoch && !this.#unreachable.has(name),
      )
      .map(({ name }) => name)
      .sort();
    const before = this.#eligible;
    if (names.length === before.length && before.every(([name], at) => name === names[at]))
      return false;
    this.#eligible = names.map((name) => [name, mixed(fnv1aText(name))]);
    return true;
  }
}

/** Spreads every input bit over the whole result, as the finalizer of MurmurHash3 does. */
function mixed(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
