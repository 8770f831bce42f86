/** The mask that matches every first letter. */
export const anyInitial = -1;

/** Returns a bit for the first character of a header name. A letter has the same bit in both cases. */
export function initialBit(code: number): number {
  return 1 << (code & 0x1f);
}

/**
 * A prefilter for a set of header names. Each first letter has a bit mask of name lengths, modulo 32, so most other
 * names are ruled out without a string comparison.
 */
export class NameFilter {
  readonly #lengthsByInitial = new Int32Array(32);

  /** @param prefixes the beginnings of names that can have any length */
  constructor(names: readonly string[], prefixes: readonly string[]) {
    for (const name of names)
      this.#lengthsByInitial[name.charCodeAt(0) & 0x1f]! |= 1 << name.length;
    for (const prefix of prefixes) this.#lengthsByInitial[prefix.charCodeAt(0) & 0x1f] = -1;
  }

  /** Returns false if the name between two offsets is certainly not in the set. */
  mayMatch(text: string, start: number, end: number): boolean {
    return (this.#lengthsByInitial[text.charCodeAt(start) & 0x1f]! & (1 << (end - start))) !== 0;
  }

  /** Returns the mask of the name lengths that occur with any {@link initialBit} of `initials`. */
  lengthsWith(initials: number): number {
    if (initials === anyInitial) return -1;
    let lengths = 0;
    for (let left = initials; left !== 0;) {
      const initial = 31 - Math.clz32(left);
      lengths |= this.#lengthsByInitial[initial]!;
      left ^= 1 << initial;
    }
    return lengths;
  }
}
