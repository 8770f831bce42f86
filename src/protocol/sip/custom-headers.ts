import { compactForms } from './header-names.ts';
import { isTokenCharacter } from './token.ts';
import type { SipMessage } from './message.ts';

/**
 * Whether the header line at `start` has this name, in any case or in compact form (RFC 3261 section 7.3). `_` equals
 * `-`, because some applications map both to the same variable.
 */
export function isHeaderNamed(text: string, start: number, name: string): boolean {
  if (!isTokenCharacter(text.charCodeAt(start + 1))) {
    const full = compactForms.get(text.charAt(start).toLowerCase());
    if (full !== undefined) return full === name.toLowerCase();
  }
  if (isTokenCharacter(text.charCodeAt(start + name.length))) return false;
  for (let at = 0; at < name.length; at++) {
    if (folded(text.charCodeAt(start + at)) !== folded(name.charCodeAt(at))) return false;
  }
  return true;
}

const underscore = 95;
const hyphen = 45;

function folded(code: number): number {
  if (code === underscore) return hyphen;
  return code >= 65 && code <= 90 ? code + 32 : code;
}

/** Returns the name of a header as it is written. */
export function nameOfLine(message: SipMessage, line: number): string {
  const start = message.lineStart(line);
  return message.text.slice(start, message.text.indexOf(':', start)).trim();
}
