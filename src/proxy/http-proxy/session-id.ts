import type { Counters } from '../../base/counters.ts';
import { strictlyPercentDecoded } from '../../base/unicode.ts';
import { isBlank } from '../../protocol/http/index.ts';
import { httpLimits } from '../../protocol/http/limits.ts';

/** A servlet container's session ID as a client sent it. It is unsigned, so any client can invent one. */
export interface SessionId {
  /** The session ID without its jvmRoute suffix; never empty. */
  readonly id: string;
  /** The jvmRoute, which follows the last dot of the session ID and names the server; empty if there is none. */
  readonly route: string;
}

/** The name of a servlet container's session ID in cookies and URLs. */
const name = 'jsessionid';
const none: readonly SessionId[] = [];

/**
 * Finds the session IDs of a request: in `JSESSIONID` cookies (ignoring case), in the path (`;jsessionid=`) and in the
 * query (`?jsessionid=`). They are returned in that order, because a servlet container prefers the cookie. Browsers
 * send the cookie with the longest path first (RFC 6265 section 5.4).
 */
export class SessionIds {
  readonly #counters: Counters;
  readonly #otherNames: readonly string[];

  /** @param otherNames further URL parameters that hold session IDs */
  constructor(counters: Counters, otherNames: readonly string[] = []) {
    this.#counters = counters;
    this.#otherNames = otherNames.filter((other) => other !== name);
  }

  /**
   * Returns at most `httpLimits.sessionIdsMax` IDs. Further and oversized ones are counted and ignored.
   *
   * @param target the request target in origin-form
   * @param cookies the values of the Cookie headers
   */
  of(target: string, cookies: readonly string[]): readonly SessionId[] {
    const first = target.indexOf(name);
    if (first < 0 && cookies.length === 0 && this.#otherNames.length === 0) return none;
    const texts: string[] = [];
    for (const line of cookies) addOfCookies(line, texts);
    addOfTarget(target, name, first, texts);
    for (const other of this.#otherNames) addOfTarget(target, other, target.indexOf(other), texts);
    return texts.length === 0 ? none : this.#parsed(texts);
  }

  #parsed(texts: readonly string[]): readonly SessionId[] {
    const found: SessionId[] = [];
    let lookedAt = 0;
    for (const text of texts) {
      if (lookedAt >= httpLimits.sessionIdsMax || text.length > httpLimits.sessionIdBytesMax) {
        this.#counters.count('http_overlooked', 'session-id');
        continue;
      }
      // An invalid session ID also counts towards `sessionIdsMax`, because invalid IDs take the longest to parse.
      lookedAt++;
      const sessionId = parseSessionId(text);
      if (sessionId !== undefined) found.push(sessionId);
    }
    return found;
  }
}

/** Parses a session ID. Returns undefined for an empty text, a single dot or invalid percent-encoding. */
export function parseSessionId(text: string): SessionId | undefined {
  const decoded = strictlyPercentDecoded(text);
  if (decoded === undefined || decoded === '' || decoded === '.') return undefined;
  const dot = decoded.lastIndexOf('.');
  // A leading dot is part of the ID, because a jvmRoute never appears alone.
  if (dot < 1) return { id: decoded, route: '' };
  return { id: decoded.slice(0, dot), route: decoded.slice(dot + 1) };
}

/** Returns the session ID that a Set-Cookie issues, as {@link SessionIds} will find it in the next request. */
export function sessionIdSetBy(cookie: string, value: string): SessionId | undefined {
  if (cookie.length !== name.length || cookie.toLowerCase() !== name) return undefined;
  return value.length > httpLimits.sessionIdBytesMax ? undefined : parseSessionId(unquoted(value));
}

function addOfCookies(line: string, texts: string[]): void {
  for (let at = 0; at < line.length;) {
    const semicolon = line.indexOf(';', at);
    const end = semicolon < 0 ? line.length : semicolon;
    while (at < end && isBlank(line.charCodeAt(at))) at++;
    const equals = at + name.length;
    if (equals < end && line.charCodeAt(equals) === 0x3d && isName(line, at)) {
      texts.push(unquoted(line.slice(equals + 1, end).trim()));
    }
    at = end + 1;
  }
}

/**
 * Appends to `texts` the values of the path and query parameters called `name` in a request target.
 * @param first the index of the first occurrence of `name`; negative if there is none
 */
function addOfTarget(target: string, name: string, first: number, texts: string[]): void {
  const question = target.indexOf('?');
  const pathEnd = question < 0 ? target.length : question;
  for (let at = first; at >= 0; at = target.indexOf(name, at + name.length)) {
    const equals = at + name.length;
    if (target.charCodeAt(equals) !== 0x3d) continue;
    const before = target[at - 1];
    const isInPath = at < pathEnd;
    if (isInPath ? before !== ';' : before !== '?' && before !== '&') continue;
    let end = equals + 1;
    while (end < target.length && !endsValue(target.charCodeAt(end), isInPath)) end++;
    texts.push(target.slice(equals + 1, end));
  }
}

function endsValue(code: number, isInPath: boolean): boolean {
  // A value ends at `;`, `/` or `?` in the path, and at `&` in the query.
  return isInPath ? code === 0x3b || code === 0x2f || code === 0x3f : code === 0x26;
}

function isName(line: string, at: number): boolean {
  for (let offset = 0; offset < name.length; offset++) {
    if ((line.charCodeAt(at + offset) | 0x20) !== name.charCodeAt(offset)) return false;
  }
  return true;
}

function unquoted(value: string): string {
  const isQuoted = value.length >= 2 && value.startsWith('"') && value.endsWith('"');
  return isQuoted ? value.slice(1, -1) : value;
}
