import type { RE2JS } from 're2js';

/** An instruction of a compiled expression. RE2JS exposes its programs without types. */
interface Instruction {
  readonly op: number;
  readonly out: number;
  readonly arg: number;
  readonly runes: Int32Array;
  matchRune(codePoint: number): boolean;
}

const operations = {
  alt: 1,
  altMatch: 2,
  capture: 3,
  assert: 4,
  fail: 5,
  match: 6,
  firstRune: 8,
  literal: 9,
};
const assertionMasks = { start: 0b0101, end: 0b1010, word: 0b11_0000 };

/** Stands for all characters outside printable ASCII. */
export const otherCharacter = 'é';

/** The code points outside ASCII, without the controls and line ends that `.` leaves out. */
const otherRanges = [
  [0xa0, 0x2027],
  [0x202a, 0x10_ffff],
] as const;

/** The characters of which examples are made, with the plainest first. */
export const alphabet: readonly string[] = [
  ...new Set(['a', '1', ...Array.from({ length: 95 }, (_, at) => String.fromCodePoint(126 - at))]),
  otherCharacter,
];

/** A compiled regular expression as a graph. Its nodes are instructions, which are identified by their index. */
export class Program {
  readonly start: number;
  readonly #instructions: readonly Instruction[];
  /** The repetitions of a character class share its ranges. */
  readonly #characters = new Map<Int32Array, readonly string[]>();

  constructor(expression: RE2JS) {
    const { inst, start } = expression.re2().prog as { inst: Instruction[]; start: number };
    this.#instructions = inst;
    this.start = start;
  }

  get size(): number {
    return this.#instructions.length;
  }

  get hasWordBoundary(): boolean {
    return this.#instructions.some((_, at) => this.asserts(at, 'word'));
  }

  /** Whether an instruction consumes `otherCharacter`. */
  get takesOthers(): boolean {
    return this.#instructions.some((_, at) => this.#takesOther(at));
  }

  /** Whether an instruction consumes only some of the characters for which `otherCharacter` stands, as `\p{L}` does. */
  get tellsOthersApart(): boolean {
    return this.#instructions.some(
      ({ runes }, at) =>
        this.#takesOther(at) && !otherRanges.every((range) => covers(runes, range)),
    );
  }

  #takesOther(at: number): boolean {
    return this.charactersOf(at)?.includes(otherCharacter) === true;
  }

  successorsOf(at: number): readonly number[] {
    const { op, out, arg } = this.#instructions[at]!;
    if (op === operations.fail || op === operations.match) return [];
    return op === operations.alt || op === operations.altMatch ? [out, arg] : [out];
  }

  /** Returns the characters of which an instruction consumes one, or undefined if it consumes none. */
  charactersOf(at: number): readonly string[] | undefined {
    const instruction = this.#instructions[at]!;
    if (instruction.op < operations.firstRune) return undefined;
    return this.#characters.getOrInsertComputed(instruction.runes, () => charactersOf(instruction));
  }

  /** Whether an instruction consumes one of several characters that differ in more than their case. */
  isClass(at: number): boolean {
    return this.#instructions[at]!.runes.length > 1;
  }

  asserts(at: number, position: keyof typeof assertionMasks): boolean {
    const { op, arg } = this.#instructions[at]!;
    return op === operations.assert && (arg & assertionMasks[position]) !== 0;
  }

  /** Returns the instructions at which a capturing group begins. Group 0 is the whole expression. */
  startsOf(group: number): readonly number[] {
    if (group === 0) return [this.start];
    return this.#instructions.flatMap(({ op, arg }, at) =>
      op === operations.capture && arg === 2 * group ? at : [],
    );
  }

  ends(at: number, group: number): boolean {
    const { op, arg } = this.#instructions[at]!;
    return op === operations.match || (op === operations.capture && arg === 2 * group + 1);
  }

  /** Returns the instructions of a capturing group. */
  bodyOf(group: number): readonly number[] {
    return this.reachableFrom(this.startsOf(group), (at) => this.ends(at, group));
  }

  /** Returns the instructions on all paths from the given ones, up to and including those that `isLast` selects. */
  reachableFrom(starts: readonly number[], isLast?: (at: number) => boolean): readonly number[] {
    const reached = new Set(starts);
    for (const at of reached) {
      if (isLast?.(at) !== true) for (const next of this.successorsOf(at)) reached.add(next);
    }
    return [...reached];
  }
}

/** @param runes the first and last code point of each range of a class */
function covers(runes: Int32Array, [first, last]: readonly [number, number]): boolean {
  return runes.some((rune, at) => at % 2 === 0 && rune <= first && (runes[at + 1] ?? 0) >= last);
}

function charactersOf(instruction: Instruction): readonly string[] {
  const { op, runes } = instruction;
  const hasOther = runes[0]! < 32 || runes.at(-1)! > 126;
  if (op === operations.literal)
    return [hasOther ? otherCharacter : String.fromCodePoint(runes[0]!)];
  return alphabet.filter((it) =>
    it === otherCharacter ? hasOther : instruction.matchRune(it.codePointAt(0)!),
  );
}
