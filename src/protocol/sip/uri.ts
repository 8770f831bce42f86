import { percentDecoded } from '../../base/unicode.ts';
import { decimal } from './decimal.ts';
import { withoutWhiteSpace } from './token.ts';

/** A parsed URI (RFC 3261 section 19.1, RFC 3966). Absent parts are undefined. */
export interface SipUri {
  /** The scheme in lower case. */
  readonly scheme: string;
  /** Unescaped user part without password; the number of a `tel:` URI. */
  readonly user: string | undefined;
  /** The host as written. IPv6 references keep their brackets. */
  readonly host: string | undefined;
  readonly port: string | undefined;
  /** The unescaped URI parameters in order. A parameter without a value has an empty string. */
  readonly parameters: readonly (readonly [name: string, value: string])[];
}

/** name-addr or addr-spec with header parameters (RFC 3261 section 20.10). */
export interface NameAddress {
  readonly displayName: string | undefined;
  readonly uri: string;
  readonly parameters: readonly (readonly [name: string, value: string])[];
}

/** Returns the offset of the last `@`, or -1. On short strings this beats `lastIndexOf`, a runtime call in V8. */
export function lastAt(text: string): number {
  let last = -1;
  for (let at = text.indexOf('@'); at >= 0; at = text.indexOf('@', at + 1)) last = at;
  return last;
}

const schemePattern = /^([A-Za-z][A-Za-z0-9+.-]*):/;

/** Parses a URI. Returns undefined if the text has no scheme, or its host or port is malformed. */
export function parseUri(text: string): SipUri | undefined {
  const match = schemePattern.exec(text);
  if (match === null) return undefined;
  const scheme = match[1]!.toLowerCase();
  const rest = text.slice(match[0].length);
  if (scheme === 'tel') return parseTel(rest);
  if (scheme === 'sip' || scheme === 'sips') return parseSip(scheme, rest);
  return parseGeneric(scheme, rest);
}

function parseTel(rest: string): SipUri | undefined {
  const [number = '', ...parameters] = rest.split(';');
  if (number === '') return undefined;
  return {
    scheme: 'tel',
    user: percentDecoded(number),
    host: undefined,
    port: undefined,
    parameters: parameters.map(parameter),
  };
}

function parseSip(scheme: string, rest: string): SipUri | undefined {
  // The user part may contain `;` and `?`, so it ends only at the last `@` (RFC 3261 section 25.1).
  const at = lastAt(rest);
  const userInfo = at < 0 ? undefined : rest.slice(0, at);
  const question = rest.indexOf('?', at + 1);
  const [hostPort = '', ...parameters] = rest
    .slice(at + 1, question < 0 ? undefined : question)
    .split(';');
  const parsed = splitHostPort(hostPort);
  if (parsed === undefined) return undefined;
  const colon = userInfo?.indexOf(':') ?? -1;
  return {
    scheme,
    user:
      userInfo === undefined
        ? undefined
        : percentDecoded(colon < 0 ? userInfo : userInfo.slice(0, colon)),
    host: parsed.host,
    port: parsed.port,
    parameters: parameters.map(parameter),
  };
}

function parseGeneric(scheme: string, rest: string): SipUri {
  const authority = /^\/\/(?:([^@/?#]*)@)?([^/?#]*)/.exec(rest);
  const parsed = authority === null ? undefined : splitHostPort(authority[2]!);
  return {
    scheme,
    user: authority?.[1] === undefined ? undefined : percentDecoded(authority[1]),
    host: parsed?.host,
    port: parsed?.port,
    parameters: [],
  };
}

/** Splits `host`, `host:port`, `[v6]` or `[v6]:port`. Returns undefined if the text is malformed. */
export function splitHostPort(
  text: string,
): { host: string; port: string | undefined } | undefined {
  const trimmed = withoutWhiteSpace(text);
  const end = endOfHost(trimmed);
  if (end <= 0) return undefined;
  if (end === trimmed.length) return { host: trimmed, port: undefined };
  const colon = trimmed[end] === ':' ? end : trimmed.length - trimmed.slice(end).trimStart().length;
  if (trimmed[colon] !== ':') return undefined;
  const port = withoutWhiteSpace(trimmed.slice(colon + 1));
  const number = decimal(port, 5);
  if (number < 0 || number > 65_535) return undefined;
  return { host: trimmed.slice(0, end), port };
}

/** Returns the end of a host: a run of letters, digits, `.`, `_` and `-`, or an IPv6 reference in brackets. */
function endOfHost(text: string): number {
  if (text.startsWith('[')) {
    const close = text.indexOf(']');
    return close > 1 && /^[0-9A-Fa-f:.]+$/.test(text.slice(1, close)) ? close + 1 : -1;
  }
  let at = 0;
  while (at < text.length && isHostCharacter(text.charCodeAt(at))) at++;
  return at;
}

function isHostCharacter(code: number): boolean {
  const lower = code | 0x20;
  if ((lower >= 0x61 && lower <= 0x7a) || (code >= 0x30 && code <= 0x39)) return true;
  return code === 0x2e || code === 0x2d || code === 0x5f;
}

/**
 * Parses an address such as a From or Contact value. Returns undefined if it has no URI or an unclosed bracket or
 * quote.
 */
export function parseNameAddress(text: string): NameAddress | undefined {
  const value = text.trim();
  const open = indexOutsideQuotes(value, '<', 0);
  if (open < 0) {
    // In an addr-spec without angle brackets, the parameters belong to the header (RFC 3261 section 20).
    const [uri = '', ...parameters] = value.split(';');
    if (!schemePattern.test(uri)) return undefined;
    return { displayName: undefined, uri: uri.trim(), parameters: parameters.map(parameter) };
  }
  const close = value.indexOf('>', open);
  if (close < 0) return undefined;
  const name = value.slice(0, open).trim();
  return {
    displayName: name === '' ? undefined : unquote(name),
    uri: value.slice(open + 1, close).trim(),
    parameters: parseParameters(value.slice(close + 1)),
  };
}

/** Reads `;name=value;flag` up to its end; quoted values may hold `;`. */
export function parseParameters(text: string): (readonly [name: string, value: string])[] {
  const found: (readonly [string, string])[] = [];
  let at = text.indexOf(';');
  while (at >= 0) {
    const next = indexOutsideQuotes(text, ';', at + 1);
    const part = text.slice(at + 1, next < 0 ? undefined : next).trim();
    if (part !== '') found.push(parameter(part));
    at = next;
  }
  return found;
}

/** Returns the first parameter of a header value that has a name, which must be given in lower case. */
export function headerParameter(value: string, name: string): string | undefined {
  return parseParameters(value).find(([each]) => each.toLowerCase() === name)?.[1];
}

function parameter(text: string): readonly [name: string, value: string] {
  const equals = text.indexOf('=');
  if (equals < 0) return [percentDecoded(text.trim()), ''];
  return [
    percentDecoded(text.slice(0, equals).trim()),
    percentDecoded(unquote(text.slice(equals + 1).trim())),
  ];
}

function indexOutsideQuotes(text: string, wanted: string, from: number): number {
  let quoted = false;
  for (let at = from; at < text.length; at++) {
    const character = text[at];
    if (quoted && character === '\\') at++;
    else if (character === '"') quoted = !quoted;
    else if (!quoted && character === wanted) return at;
  }
  return -1;
}

function unquote(text: string): string {
  if (text.length < 2 || !text.startsWith('"') || !text.endsWith('"')) return text;
  return text.slice(1, -1).replace(/\\(.)/g, '$1');
}
