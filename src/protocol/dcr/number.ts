import type { NumberResolver } from './rules.ts';
import type { UriParts } from './subject.ts';

/** The resolver used without ENUM. It resolves every number to itself. */
export const unresolvedNumbers: NumberResolver = { resolve: (number) => number };

const canonical = /^\+?[0-9]+$/;

/**
 * Removes visual separators (RFC 3966 section 5.1.1) and parameters from a telephone number, so that all its spellings
 * give the same routing key.
 *
 * @returns digits with an optional leading `+`, or undefined if the text is not a number
 */
export function canonicalNumber(text: string): string | undefined {
  if (canonical.test(text)) return text;
  const number = bareNumber(text);
  return canonical.test(number) ? number : undefined;
}

/** The text without parameters and visual separators; a local number may hold more than digits. */
export function bareNumber(text: string): string {
  const semicolon = text.indexOf(';');
  return (semicolon === -1 ? text : text.slice(0, semicolon)).replace(/[-.() ]/g, '');
}

/** `user=phone` marks a SIP URI whose user part is a number (RFC 3261 section 19.1.1). */
export function isPhone(parameters: UriParts['parameters']): boolean {
  for (const [name, value] of parameters) {
    if (name.toLowerCase() === 'user') return value.toLowerCase() === 'phone';
  }
  return false;
}
