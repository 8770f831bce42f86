/** A lookup table with 1 for each `token` character (RFC 3261 section 25.1). */
const tokenCharacters = new Uint8Array(256);
for (const character of "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-.!%*_+`'~") {
  tokenCharacters[character.charCodeAt(0)] = 1;
}

/** Whether the text is a `token` of RFC 3261 section 25.1. */
export function isToken(text: string): boolean {
  for (let at = 0; at < text.length; at++) {
    if (tokenCharacters[text.charCodeAt(at)] !== 1) return false;
  }
  return text !== '';
}

/** Whether a character code is allowed in a `token`. */
export function isTokenCharacter(code: number): boolean {
  return tokenCharacters[code] === 1;
}

/** Removes surrounding linear white space. Unlike `trim`, it leaves other Unicode spaces in place. */
export function trimmed(text: string): string {
  let start = 0;
  let end = text.length;
  while (start < end && isBlank(text.charCodeAt(start))) start++;
  while (end > start && isBlank(text.charCodeAt(end - 1))) end--;
  return end - start === text.length ? text : text.slice(start, end);
}

/** Returns the same as `text.trim()`, which costs several times more if there is nothing to remove. */
export function withoutWhiteSpace(text: string): string {
  const isBare = isVisible(text.charCodeAt(0)) && isVisible(text.charCodeAt(text.length - 1));
  return isBare ? text : text.trim();
}

function isVisible(code: number): boolean {
  return code > 0x20 && code < 0x7f;
}

/** Whether a character code is linear white space. */
export function isBlank(code: number): boolean {
  return code === 32 || code === 9 || code === 13 || code === 10;
}
