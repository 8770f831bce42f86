import type { MemberRecord } from './member.ts';

/** A randomised round robin over members: each member is returned once per round, and every round has a new order. */
export class Rotation {
  readonly #random: () => number;
  readonly #order: MemberRecord[] = [];
  #next = 0;

  constructor(random: () => number) {
    this.#random = random;
  }

  /** Inserts a member at a random position, so that the other members do not all contact it at the same time. */
  add(record: MemberRecord): void {
    const at = Math.floor(this.#random() * (this.#order.length + 1));
    this.#order.splice(at, 0, record);
    if (at < this.#next) this.#next++;
  }

  remove(record: MemberRecord): void {
    const at = this.#order.indexOf(record);
    if (at === -1) return;
    this.#order.splice(at, 1);
    if (at < this.#next) this.#next--;
  }

  /** Returns the next member that satisfies `fits`, or undefined if none does. */
  next(fits: (record: MemberRecord) => boolean): MemberRecord | undefined {
    // Scan two rounds, because a member that was already passed in this round may be anywhere in the next one.
    for (let left = 2 * this.#order.length; left > 0; left--) {
      if (this.#next >= this.#order.length) {
        shuffle(this.#order, this.#random);
        this.#next = 0;
      }
      const record = this.#order[this.#next++]!;
      if (fits(record)) return record;
    }
    return undefined;
  }
}

/** Shuffles an array in place (Fisher-Yates). */
export function shuffle(items: unknown[], random: () => number): void {
  for (let i = items.length - 1; i > 0; i--) {
    const other = Math.floor(random() * (i + 1));
    [items[i], items[other]] = [items[other]!, items[i]!];
  }
}
