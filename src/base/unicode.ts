/** The Unicode encodings that are accepted for text files. */
export type UnicodeForm = 'utf-8' | 'utf-16le' | 'utf-16be';

/**
 * Detects the encoding of a text that starts with an ASCII character, from its byte order mark or from the position of
 * that character's zero byte (XML 1.0 appendix F, YAML 1.2 section 5.2). The default is UTF-8, although such a file may
 * really be in a legacy code page.
 */
export function unicodeForm(bytes: Uint8Array): UnicodeForm {
  const [first, second] = bytes;
  if (second === undefined) return 'utf-8';
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}

/** Decodes a text file that declares no encoding. A file that is not valid Unicode is read as Windows-1252. */
export function decodedText(bytes: Uint8Array): string {
  try {
    return new TextDecoder(unicodeForm(bytes), { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder('latin1').decode(bytes);
  }
}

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
