/**
 * Returns a 64-bit hash, made of two FNV-like halves, as letters and digits. It need not resist collision attacks,
 * because a sender that controls the input could simply send the same input twice.
 *
 * @param texts hashed as if concatenated, which saves building that string
 */
export function hash64(...texts: readonly string[]): string {
  return hashName(hashOfTexts(texts));
}

/** The hash of {@link hash64} as two signed 32-bit numbers. The low half is the FNV-1a hash. */
export interface Hash64 {
  readonly low: number;
  readonly high: number;
}

const emptyHash: Hash64 = { low: 0x811c9dc5 | 0, high: 0x9e3779b9 | 0 };

/** @param before the hash of the text that precedes `texts` */
export function hashOfTexts(texts: readonly string[], before: Hash64 = emptyHash): Hash64 {
  let { low, high } = before;
  for (const text of texts) {
    // V8 has many kinds of strings. Once this loop has seen five, each property of a string costs a slow lookup.
    const { length } = text;
    for (let at = 0; at < length; at++) {
      const code = String.prototype.charCodeAt.call(text, at);
      low = Math.imul(low ^ code, 0x01000193);
      high = Math.imul(high ^ code, 0x5bd1e995) ^ (low >>> 15);
    }
  }
  return { low, high };
}

/** Encodes 13 base-32 digits by hand, because `toString` uses floating-point division for numbers above 31 bits. */
export function hashName({ low, high }: Hash64): string {
  return String.fromCharCode(
    digit(high >>> 27),
    digit(high >>> 22),
    digit(high >>> 17),
    digit(high >>> 12),
    digit(high >>> 7),
    digit(high >>> 2),
    digit((high << 3) | (low >>> 29)),
    digit(low >>> 24),
    digit(low >>> 19),
    digit(low >>> 14),
    digit(low >>> 9),
    digit(low >>> 4),
    digit(low << 1),
  );
}

/** Returns the character code (`0`-`9`, `a`-`v`) for the low five bits. */
function digit(number: number): number {
  const value = number & 31;
  return value < 10 ? 0x30 + value : 0x57 + value;
}
