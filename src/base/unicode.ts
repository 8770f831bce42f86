/** Percent-decodes as UTF-8, or returns undefined if the text has an invalid escape. */
export function strictlyPercentDecoded(text: string): string | undefined {
  if (!text.includes('%')) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** Percent-decodes as UTF-8. Text with an invalid escape is returned unchanged. */
export function percentDecoded(text: string): string {
  return strictlyPercentDecoded(text) ?? text;
}

/** Formats a character as a `\x` escape, so that a terminal prints it instead of executing it. */
export function hexEscape(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  return `\\x${code.toString(16).padStart(2, '0')}`;
}
