import { isAddressText } from './characters.ts';

/** One element of a Forwarded header (RFC 7239 section 4), without the parameters that Sailring does not use. */
export interface ForwardedElement {
  /** The IP address without its port, or `unknown` if the proxy hides it. */
  for?: string;
  proto?: string;
  host?: string;
}

/** Matches the separators before a pair, and the pair's name and value. */
const separatedPair = /[\s;]*([!#$%&'*+.^_`|~0-9a-z-]+)=("(?:[^"\\]|\\.)*"|[^\s,;"]*)/giy;

/**
 * Parses the elements of a Forwarded header. The list is split from its end, which the trusted proxies have written, so
 * nothing that a client puts before their elements can change these. An element ends at its first malformed pair.
 */
export function forwardedElements(text: string): ForwardedElement[] {
  const texts: string[] = [];
  let [end, isQuoted] = [text.length, false];
  for (let at = end - 1; at >= 0; at--) {
    // Read backwards, a quoted string ends at the first quote that follows no backslash.
    if (text[at] === '"') isQuoted = !isQuoted || text[at - 1] === '\\';
    if (text[at] !== ',' || isQuoted) continue;
    texts.push(text.slice(at + 1, end));
    end = at;
  }
  return [text.slice(0, end), ...texts.reverse()].filter((it) => it.trim() !== '').map(elementOf);
}

function elementOf(text: string): ForwardedElement {
  const element = {};
  for (const [, name, value] of text.matchAll(separatedPair))
    take(element, name!.toLowerCase(), unquoted(value!));
  return element;
}

function take(element: ForwardedElement, name: string, value: string): void {
  if (name === 'for') element.for ??= addressOf(value) ?? 'unknown';
  else if (name === 'proto' || name === 'host') element[name] ??= value;
}

function unquoted(value: string): string {
  return value.startsWith('"') ? value.slice(1, -1).replaceAll(/\\(.)/g, '$1') : value;
}

/**
 * Extracts the IP address, without brackets and port, from an X-Forwarded-For entry or a Forwarded node. Returns
 * undefined for other text. Only the characters of the address are checked.
 */
export function addressOf(entry: string): string | undefined {
  let address = entry;
  if (entry.startsWith('[')) {
    address = entry.slice(1, entry.indexOf(']'));
  } else {
    const colon = entry.indexOf(':');
    if (colon >= 0 && colon === entry.lastIndexOf(':')) address = entry.slice(0, colon);
  }
  return isAddressText(address) ? address : undefined;
}
