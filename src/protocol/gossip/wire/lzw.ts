import type { Decoded, WireError } from '../message.ts';

const literalBits = 8;
const clearCode = 256;
const endCode = 257;
const widthMax = 12;
const noCode = 0xffff;

/**
 * Decompresses LZW in the format of Go's compress/lzw: least significant bit first, with 8-bit literals. Decoding stops
 * with an error as soon as the output would exceed `bytesMax`.
 */
export function expandLzw(packed: Uint8Array, bytesMax: number): Decoded<Uint8Array> {
  const expansion = new Expansion(packed, bytesMax);
  for (;;) {
    const step = expansion.step();
    if (step === 'end') return { ok: true, value: expansion.text() };
    if (step !== 'again') return { ok: false, errorCode: step };
  }
}

class Expansion {
  readonly #packed: Uint8Array;
  readonly #bytesMax: number;
  /** The dictionary: each code above the literals stands for a prefix code followed by one suffix byte. */
  readonly #prefix = new Uint16Array(1 << widthMax);
  readonly #suffix = new Uint8Array(1 << widthMax);
  readonly #length = new Uint16Array(1 << widthMax);
  #output: Uint8Array;
  #written = 0;
  #at = 0;
  #bits = 0;
  #bitCount = 0;
  #width = literalBits + 1;
  /** The dictionary code that the next decoding step defines. */
  #high = endCode;
  /** The previous code. It is `noCode` after a clear code and while the dictionary is full. */
  #last = noCode;

  constructor(packed: Uint8Array, bytesMax: number) {
    this.#packed = packed;
    this.#bytesMax = bytesMax;
    this.#output = new Uint8Array(Math.min(bytesMax, 4 * packed.length));
  }

  text(): Uint8Array {
    return this.#output.subarray(0, this.#written);
  }

  /** Reads and expands one code. */
  step(): 'again' | 'end' | WireError {
    const code = this.#read();
    if (code === undefined) return 'truncated';
    if (code === endCode) return 'end';
    if (code === clearCode) {
      this.#width = literalBits + 1;
      this.#high = endCode;
      this.#last = noCode;
      return 'again';
    }
    if (code > this.#high) return 'malformed';
    // A code that is not defined yet stands for the previous string followed by that string's first byte.
    const isNew = code === this.#high && this.#last !== noCode;
    const known = isNew ? this.#last : code;
    const length = this.#lengthOf(known) + (isNew ? 1 : 0);
    if (this.#written + length > this.#bytesMax) return 'too-large';
    this.#makeRoom(length);
    const first = this.#write(known);
    if (isNew) this.#output[this.#written++] = first;
    this.#define(code, first);
    return 'again';
  }

  #read(): number | undefined {
    while (this.#bitCount < this.#width) {
      const byte = this.#packed[this.#at++];
      if (byte === undefined) return undefined;
      this.#bits |= byte << this.#bitCount;
      this.#bitCount += 8;
    }
    const code = this.#bits & ((1 << this.#width) - 1);
    this.#bits >>>= this.#width;
    this.#bitCount -= this.#width;
    return code;
  }

  #lengthOf(code: number): number {
    return code < clearCode ? 1 : this.#length[code]!;
  }

  #makeRoom(count: number): void {
    const needed = this.#written + count;
    if (needed <= this.#output.length) return;
    const size = Math.min(this.#bytesMax, Math.max(needed, 2 * this.#output.length));
    const output = new Uint8Array(size);
    output.set(this.text());
    this.#output = output;
  }

  /** Writes the string for a code, from its last byte backwards, and returns its first byte. */
  #write(code: number): number {
    const end = this.#written + this.#lengthOf(code);
    let at = end;
    let rest = code;
    while (rest >= clearCode) {
      this.#output[--at] = this.#suffix[rest]!;
      rest = this.#prefix[rest]!;
    }
    this.#output[--at] = rest;
    this.#written = end;
    return rest;
  }

  #define(code: number, first: number): void {
    if (this.#last !== noCode) {
      this.#suffix[this.#high] = first;
      this.#prefix[this.#high] = this.#last;
      this.#length[this.#high] = this.#lengthOf(this.#last) + 1;
    }
    this.#last = code;
    if (this.#high + 1 < 1 << this.#width) {
      this.#high += 1;
    } else if (this.#width < widthMax) {
      this.#high += 1;
      this.#width += 1;
    } else {
      // The dictionary is full and stays unchanged until the next clear code.
      this.#last = noCode;
    }
  }
}
