/** The characters that JSON leaves as they are, although they can control a terminal, end a line or reorder one. */
const unsafe = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/** Returns JSON that is safe to print, because routing keys and values come from users. */
export function jsonText(value: unknown): string {
  return JSON.stringify(value).replace(
    unsafe,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Only a number with this many digits, or with an exponent, can be too large for JavaScript. It must stand where a value can begin, or most digests would match. */
const mayBeLarge = /(?:^|[:,[])\s*-?(?:\d{16}|[\d.]+[eE])/u;

/** Parses JSON that a person may have written. Throws instead of rounding a large number, such as an account's. */
export function parseExactly(text: string, remedy: string): unknown {
  try {
    return JSON.parse(text, mayBeLarge.test(text) ? exact : undefined);
  } catch (error) {
    if (error instanceof SyntaxError)
      throw new Error(`this is not JSON; ${remedy}`, { cause: error });
    throw error;
  }
}

function exact(_name: string, value: unknown, { source = '' }: { source?: string } = {}): unknown {
  const isRounded = /^-?\d{16,}$/u.test(source) && String(value) !== source;
  if (isRounded || value === Infinity || value === -Infinity)
    throw new Error(
      `the number ${source} cannot be stored exactly; write it as a string in double quotes`,
    );
  return value;
}
