import { Buffer, isUtf8 } from 'node:buffer';
import { httpLimits } from './limits.ts';
import { endOfTarget, endOfToken, endOfValue, isAuthority } from './characters.ts';
import { type HttpFault, httpFault, isFault } from './fault.ts';
import type { DecodedLines } from './field-lines.ts';

export interface RequestLine {
  readonly kind: 'request-line';
  readonly method: string;
  /** The target in origin form, or `*`. */
  readonly target: string;
  /** Authority of an absolute-form target: it replaces Host (RFC 9112 section 3.2.2). */
  readonly authority: string | undefined;
  readonly minorVersion: 0 | 1;
}

export interface StatusLine {
  readonly kind: 'status-line';
  readonly status: number;
  readonly reason: string;
  readonly minorVersion: 0 | 1;
}

/** The maximum length of a start line: the longest target plus room for the method and version. */
export const startLineBytesMax: number = httpLimits.targetBytesMax + 64;

const space = 0x20;
const slash = 0x2f;
const zero = 0x30;
const http1Prefix = Buffer.from('HTTP/1.');

/**
 * Parses the request line at the start of the text. Its parts must be separated by single spaces, with no white space
 * around them. Non-ASCII characters, sent by clients that do not encode their URLs, are percent-encoded.
 *
 * @param lengthBytes the length of the line without its CRLF
 */
export function parseRequestLine(
  lines: DecodedLines,
  lengthBytes: number,
): RequestLine | HttpFault {
  const { text, bytes, offset } = lines;
  const end = offset + lengthBytes;
  const methodEnd = endOfToken(bytes, offset, end);
  const asciiEnd = endOfTarget(bytes, methodEnd + 1, end);
  const targetEnd = endOfUnencoded(bytes, asciiEnd, end);
  const isSplit = bytes[methodEnd] === space && bytes[targetEnd] === space;
  if (!isSplit || methodEnd === offset || targetEnd === methodEnd + 1 || targetEnd >= end) {
    return httpFault('HTTP_START_LINE_INVALID');
  }
  const version = versionAt(lines, targetEnd + 1, end);
  if (version === undefined) return httpFault('HTTP_START_LINE_INVALID');
  if (version === 'other') return httpFault('HTTP_VERSION_UNSUPPORTED');
  const method = interned(text.slice(0, methodEnd - offset));
  const line = requestLine(method, text.slice(methodEnd + 1 - offset, targetEnd - offset), version);
  return targetEnd > asciiEnd ? withEncodedTarget(line) : line;
}

/** Returns the literal for a common method. V8 compares literals by address and has already hashed them. */
function interned(method: string): string {
  if (method === 'GET') return 'GET';
  return method === 'POST' ? 'POST' : method;
}

/** Returns the offset after a request target whose ASCII start ends at `from`. */
function endOfUnencoded(bytes: Uint8Array, from: number, end: number): number {
  let at = from;
  while (at < end && bytes[at]! > 0x7f) at = endOfTarget(bytes, at + 1, end);
  return at;
}

function withEncodedTarget(line: RequestLine | HttpFault): RequestLine | HttpFault {
  if (isFault(line)) return line;
  const target = encodedTarget(line.target);
  if (target === undefined) return httpFault('HTTP_START_LINE_INVALID');
  return target.length > httpLimits.targetBytesMax
    ? httpFault('HTTP_TARGET_TOO_LONG')
    : { ...line, target };
}

/**
 * Percent-encodes the non-ASCII bytes of a target (RFC 3986 section 2.5). Returns undefined if they are not UTF-8,
 * because in other character sets some bytes are spaces at which a parser might split the line.
 *
 * @param target the raw target as latin1 text
 */
export function encodedTarget(target: string): string | undefined {
  if (!isUtf8(Buffer.from(target, 'latin1'))) return undefined;
  return target.replace(
    /[\x80-\xff]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function requestLine(method: string, target: string, minorVersion: 0 | 1): RequestLine | HttpFault {
  if (!isServed(method)) return httpFault('HTTP_METHOD_UNSUPPORTED');
  if (target.length > httpLimits.targetBytesMax) return httpFault('HTTP_TARGET_TOO_LONG');
  const kind = 'request-line';
  if (target.charCodeAt(0) === slash) {
    return { kind, method, target, authority: undefined, minorVersion };
  }
  if (target === '*' && method === 'OPTIONS') {
    return { kind, method, target, authority: undefined, minorVersion };
  }
  const scheme = /^https?:\/\//i.exec(target);
  if (scheme === null) return httpFault('HTTP_TARGET_INVALID');
  const rest = target.slice(scheme[0].length);
  const path = rest.search(/[/?]/);
  const authority = path < 0 ? rest : rest.slice(0, path);
  if (authority === '' || !isAuthority(authority)) return httpFault('HTTP_TARGET_INVALID');
  return { kind, method, target: originForm(rest, path, method), authority, minorVersion };
}

/**
 * Whether a method is supported. CONNECT would make the peer an open relay, and TRACE would expose a client's
 * credentials to scripts.
 */
export function isServed(method: string): boolean {
  return method.length <= httpLimits.methodBytesMax && method !== 'CONNECT' && method !== 'TRACE';
}

function originForm(rest: string, path: number, method: string): string {
  // OPTIONS without a path addresses the server as a whole (RFC 9112 section 3.2.4).
  if (path < 0) return method === 'OPTIONS' ? '*' : '/';
  return rest.charCodeAt(path) === slash ? rest.slice(path) : `/${rest.slice(path)}`;
}

/** Parses the status line at the start of the text. The reason phrase and the space before it are optional. */
export function parseStatusLine(lines: DecodedLines, lengthBytes: number): StatusLine | HttpFault {
  if (lengthBytes + 2 > startLineBytesMax) return httpFault('HTTP_TARGET_TOO_LONG');
  const { text, bytes, offset } = lines;
  const end = offset + lengthBytes;
  const version = versionAt(lines, offset, Math.min(offset + 8, end));
  if (version === 'other') return httpFault('HTTP_VERSION_UNSUPPORTED');
  const isWellFormed =
    lengthBytes >= 12 &&
    bytes[offset + 8] === space &&
    (lengthBytes === 12 || bytes[offset + 12] === space) &&
    endOfValue(bytes, offset + 12, end) === end;
  const status = isWellFormed ? statusAt(bytes, offset + 9) : 0;
  if (status === 0 || version === undefined) return httpFault('HTTP_START_LINE_INVALID');
  const reason = text.slice(Math.min(13, lengthBytes), lengthBytes);
  return { kind: 'status-line', status, reason, minorVersion: version };
}

/** Parses a three-digit status of at least 100. Returns 0 if it is invalid. */
function statusAt(bytes: Uint8Array, at: number): number {
  let status = 0;
  for (let index = at; index < at + 3; index++) {
    const digit = bytes[index]! - zero;
    if (!(digit >= 0 && digit <= 9)) return 0;
    status = status * 10 + digit;
  }
  return status >= 100 ? status : 0;
}

/** Returns the HTTP/1 minor version, `other` for a well-formed unsupported version, or undefined if malformed. */
function versionAt(
  { text, bytes, offset }: DecodedLines,
  at: number,
  end: number,
): 0 | 1 | 'other' | undefined {
  if (end - at === 8 && isHttp1At(bytes, at)) {
    const minorVersion = bytes[end - 1]! - zero;
    if (minorVersion === 0 || minorVersion === 1) return minorVersion;
  }
  return /^HTTP\/[0-9]\.[0-9]$/.test(text.slice(at - offset, end - offset)) ? 'other' : undefined;
}

function isHttp1At(bytes: Uint8Array, at: number): boolean {
  for (let index = 0; index < http1Prefix.length; index++) {
    if (bytes[at + index] !== http1Prefix[index]) return false;
  }
  return true;
}
