import { isBlank, trimmed } from './token.ts';

const QUOTE = 34;
const COMMA = 44;
const LESS = 60;
const EQUALS = 61;
const GREATER = 62;
const DEL = 127;

/**
 * Reads the `tag` parameter of a From or To value.
 *
 * @returns the tag, which is empty if the parameter has no value; undefined if it is absent; or null if SIP stacks
 *   could disagree on it because a quote or bracket is unclosed, or the tag is repeated or not a single word
 */
export function readTag(value: string): string | null | undefined {
  // Search for the next quote once, not per parameter, so that the time stays linear with many parameters.
  let quote = value.indexOf('"');
  const parameters = endOfAddress(value, quote);
  if (parameters < 0) return null;
  let tag: string | undefined;
  if (quote >= 0) quote = value.indexOf('"', parameters);
  for (let at = parameters; at < value.length;) {
    const start = at + 1;
    at = endOfParameter(value, start);
    while (quote >= 0 && quote < at) {
      const behind = endOfQuotes(value, quote);
      if (behind < 0) return null;
      if (behind > at) at = endOfParameter(value, behind);
      quote = value.indexOf('"', behind);
    }
    const valueStart = endOfTagName(value, start, at);
    if (valueStart < 0) continue;
    const text = trimmed(value.slice(valueStart, at));
    if (tag !== undefined || !isWord(text)) return null;
    tag = text;
  }
  return tag;
}

/** Like {@link readTag}, but returns undefined for an empty or malformed tag. */
export function tagOf(value: string): string | undefined {
  const tag = readTag(value);
  return tag === null || tag === '' ? undefined : tag;
}

/**
 * Returns the offset of the `;` that starts the header parameters, the length if there are none, or -1 if malformed.
 */
function endOfAddress(value: string, firstQuote: number): number {
  let bracket = value.charCodeAt(0) === LESS ? 0 : value.indexOf('<');
  let quote = firstQuote;
  let from = 0;
  while (quote >= 0 && (bracket < 0 || quote < bracket)) {
    from = endOfQuotes(value, quote);
    if (from < 0) return -1;
    if (bracket >= 0 && bracket < from) bracket = value.indexOf('<', from);
    quote = value.indexOf('"', from);
  }
  return afterAddress(value, from, bracket);
}

/**
 * Returns the offset at which the header parameters of a From or To value start, or -1 if it is malformed.
 * @param from the offset after the quoted display name, or 0
 */
function afterAddress(value: string, from: number, open: number): number {
  if (open < 0) {
    // Without angle brackets, all parameters are header parameters (RFC 3261 section 20).
    const semicolon = value.indexOf(';', value.charCodeAt(0) === QUOTE ? from : 0);
    return semicolon < 0 ? value.length : semicolon;
  }
  const semicolon = open === from ? -1 : value.indexOf(';', from);
  if (semicolon >= 0 && semicolon < open) return -1;
  let at = value.indexOf('>', open) + 1;
  if (at === 0) return -1;
  while (at < value.length && isBlank(value.charCodeAt(at))) at++;
  return at === value.length || value[at] === ';' ? at : -1;
}

/** Returns the offset after the closing quote of the string that opens at `quote`, or -1 if it is unclosed. */
export function endOfQuotes(value: string, quote: number): number {
  for (let at = quote + 1; at < value.length; at++) {
    if (value[at] === '\\') at++;
    else if (value[at] === '"') return at + 1;
  }
  return -1;
}

/** Offset of the next `;`, or the length. */
function endOfParameter(value: string, start: number): number {
  const end = value.indexOf(';', start);
  return end < 0 ? value.length : end;
}

/** Returns the offset of a `tag` parameter's value, `end` if it has no `=`, or -1 for any other parameter. */
function endOfTagName(value: string, start: number, end: number): number {
  let at = start;
  while (at < end && isBlank(value.charCodeAt(at))) at++;
  const isTag =
    (value.charCodeAt(at) | 0x20) === 0x74 &&
    (value.charCodeAt(at + 1) | 0x20) === 0x61 &&
    (value.charCodeAt(at + 2) | 0x20) === 0x67;
  if (!isTag || at + 3 > end) return -1;
  at += 3;
  while (at < end && isBlank(value.charCodeAt(at))) at++;
  if (at === end) return end;
  return value.charCodeAt(at) === EQUALS ? at + 1 : -1;
}

/** Tags are only compared, so any visible character other than a delimiter is accepted. */
function isWord(text: string): boolean {
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code <= 0x20 || code === DEL || code === QUOTE || code === COMMA) return false;
    if (code === LESS || code === GREATER) return false;
  }
  return true;
}
