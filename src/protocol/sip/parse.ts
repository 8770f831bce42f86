import { sipLimits } from './limits.ts';
import { decimal } from './decimal.ts';
import { equalsIgnoringCase, HeaderId, idAt } from './header-names.ts';
import {
  noLines,
  SipMessage,
  wholeTextBytesMax,
  type HeaderIndex,
  type SipFault,
  type SipFlaw,
  type SipParseResult,
  type StartLine,
} from './message.ts';
import { numbersPerLine } from './scanner/layout.ts';
import { scanMessage } from './scanner/scan.ts';
import { isBlank, isToken } from './token.ts';

const CR = 13;
const LF = 10;
const SP = 32;
const HT = 9;
const BACKSLASH = 92;

const headEnd = Buffer.from('\r\n\r\n');

/**
 * The parser's limits on header size and count. They exceed the limits at which a client's request gets 513, to leave
 * room for headers that the ingress peer has added.
 */
const headBytesMax = sipLimits.headerBytesMax + sipLimits.extraHeaderBytesMax;
const headerLinesMax = sipLimits.headerCountMax + sipLimits.extraHeaderCountMax;

/**
 * Indexes one whole message: a datagram or a frame from {@link StreamFramer}. It checks only the structure;
 * `validateRequest` checks the mandatory headers.
 */
export function parseSipMessage(bytes: Buffer): SipParseResult {
  let start = 0;
  // RFC 3261 section 7.5: line breaks before the start line are ignored.
  while (bytes[start] === CR && bytes[start + 1] === LF) start += 2;
  if (start >= bytes.length) return { ok: false, fault: 'empty' };
  const message = start === 0 ? parse(bytes) : parse(bytes.subarray(start));
  return typeof message === 'string' ? { ok: false, fault: message } : { ok: true, message };
}

/** Parses bytes that have been parsed before, or that the peer built itself. */
export function messageOf(bytes: Buffer): SipMessage {
  const parsed = parseSipMessage(bytes);
  if (!parsed.ok) throw new Error(`a stored SIP message cannot be parsed: ${parsed.fault}`);
  return parsed.message;
}

const responseStart = Buffer.from('sip/2.0 ');

/** Whether the bytes at `start` begin like a status line (RFC 3261 section 7.2). Nothing is parsed or copied. */
export function hasStatusLine(bytes: Uint8Array, start = 0): boolean {
  for (let at = 0; at < responseStart.length; at++) {
    const byte = bytes[start + at] ?? 0;
    if ((byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte) !== responseStart[at]) return false;
  }
  return true;
}

function parse(bytes: Buffer): SipMessage | SipFault {
  const message = scanMessage(bytes) ?? parseAnyForm(bytes);
  if (typeof message === 'string') return message;
  const bodyEnd = endOfBody(message);
  return bodyEnd >= bytes.length ? message : parse(bytes.subarray(0, bodyEnd));
}

/** The general parser, which reads every form of message and finds its errors. It keeps any bytes beyond Content-Length. */
export function parseAnyForm(bytes: Buffer): SipMessage | SipFault {
  let textEnd = bytes.length;
  if (textEnd > wholeTextBytesMax) {
    const end = bytes.indexOf(headEnd);
    if ((end < 0 ? bytes.length : end) > headBytesMax) return 'header-too-large';
    if (end >= 0) textEnd = end + headEnd.length;
  }
  const text = bytes.toString('latin1', 0, textEnd);
  const startLine = readStartLine(text);
  if (startLine === undefined) return 'not-sip';
  const index = indexHeaders(text, startLine.end);
  if (typeof index === 'string') return index;
  return new SipMessage(bytes, text, startLine, index);
}

/** Returns the end of the body. Bytes of a datagram beyond Content-Length are discarded (RFC 3261 section 18.3). */
function endOfBody(message: SipMessage): number {
  const line = message.line(HeaderId.contentLength);
  const length = line < 0 ? -1 : decimal(message.latin1(line), 10);
  return length < 0 ? message.bytes.length : message.bodyStart + length;
}

function readStartLine(text: string): StartLine | undefined {
  const lineEnd = text.indexOf('\r\n');
  const first = text.indexOf(' ');
  if (first < 0 || first >= lineEnd) return undefined;
  if (first === 7 && equalsIgnoringCase(text, 0, 'sip/2.0')) {
    return readStatusLine(text, first, lineEnd);
  }
  let versionEnd = lineEnd;
  while (isSpace(text.charCodeAt(versionEnd - 1))) versionEnd--;
  let last = versionEnd - 1;
  while (last >= 0 && text.charCodeAt(last) !== SP) last--;
  const version = versionAt(text, last + 1, versionEnd);
  if (version === undefined) return undefined;
  const method = text.slice(0, first);
  const uriStart = first + 1;
  const uriEnd = Math.max(last, uriStart);
  const flawed = last <= first || !isToken(method) || hasSpace(text, uriStart, uriEnd);
  const flaw = flawed ? 'start-line' : undefined;
  return { method, status: 0, version, uriStart, uriEnd, flaw, end: lineEnd + 2 };
}

export function isSpace(code: number): boolean {
  return code === SP || code === HT;
}

function versionAt(text: string, start: number, end: number): string | undefined {
  if (end - start === 7 && text.startsWith('SIP/2.0', start)) return 'SIP/2.0';
  const version = text.slice(start, end).toUpperCase();
  return /^SIP\/\d+\.\d+$/.test(version) ? version : undefined;
}

function readStatusLine(text: string, space: number, lineEnd: number): StartLine | undefined {
  const status = decimal(text.slice(space + 1, Math.min(space + 4, lineEnd)), 3);
  const isEnded = space + 4 === lineEnd || text.charCodeAt(space + 4) === SP;
  if (status < 100 || status > 699 || !isEnded) return undefined;
  const end = lineEnd + 2;
  return { method: '', status, version: 'SIP/2.0', uriStart: 0, uriEnd: 0, flaw: undefined, end };
}

function hasSpace(text: string, start: number, end: number): boolean {
  for (let at = start; at < end; at++) {
    if (text.charCodeAt(at) <= SP) return true;
  }
  return start === end;
}

/** A reused scratch array for {@link HeaderIndex.lines}. Growing a new array per message would create much garbage. */
const found: number[] = [];
/**
 * The bit mask of header IDs seen more than once in the message being parsed, which becomes
 * {@link HeaderIndex.repeated}.
 */
let repeated = 0;

function indexHeaders(text: string, from: number): HeaderIndex | SipFault {
  const firstLines = noLines.slice();
  repeated = 0;
  let length = 0;
  let flaw: SipFlaw | undefined;
  let at = from;
  while (text.charCodeAt(at) !== CR || text.charCodeAt(at + 1) !== LF) {
    if (length >= headerLinesMax * numbersPerLine) return 'too-many-headers';
    const end = endOfLine(text, at);
    if (end < 0) return 'header-not-ended';
    flaw ??= lineFlaw;
    const isLine = readLine(text, at, end, length, firstLines);
    if (isLine) length += numbersPerLine;
    else flaw ??= 'header-line';
    at = end + 2;
  }
  const nul = text.indexOf('\0');
  if (nul >= 0 && nul < at && !isEveryNulQuoted(text, nul, at)) flaw ??= 'nul';
  return { end: at, flaw, lines: found.slice(0, length), firstLines, repeated };
}

/**
 * Checks that every NUL follows the backslash of a quoted pair, the only place where RFC 3261 section 25.1 allows it.
 */
function isEveryNulQuoted(text: string, first: number, end: number): boolean {
  for (let nul = first; nul >= 0 && nul < end; nul = text.indexOf('\0', nul + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(nul - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return false;
  }
  return true;
}

/** The syntax error that {@link endOfLine} found. A module variable avoids allocating a result object per line. */
let lineFlaw: SipFlaw | undefined;

/** Returns the offset of the CR that ends a possibly folded line, or -1 if the line does not end. */
function endOfLine(text: string, from: number): number {
  lineFlaw = undefined;
  let at = from;
  for (;;) {
    const cr = text.indexOf('\r', at);
    let end = cr;
    if (text.indexOf('\n', at) !== cr + 1) {
      lineFlaw = 'bare-line-break';
      end = text.indexOf('\r\n', at);
    }
    if (end < 0) return -1;
    const next = text.charCodeAt(end + 2);
    if (next !== SP && next !== HT) return end;
    at = end + 2;
  }
}

/**
 * Indexes one header line.
 *
 * @param position the position in {@link found} at which to write
 * @returns false if the line is not a valid header
 */
function readLine(
  text: string,
  start: number,
  end: number,
  position: number,
  firstLines: number[],
): boolean {
  const colon = text.indexOf(':', start);
  if (colon < 0 || colon >= end) return false;
  let name = colon;
  // RFC 3261 section 25.1, HCOLON: spaces and tabs may stand before the colon, a fold may not.
  while (name > start && isSpace(text.charCodeAt(name - 1))) name--;
  const id = idAt(text, start, name);
  if (id === HeaderId.other && !isToken(text.slice(start, name))) return false;
  let valueStart = colon + 1;
  while (valueStart < end && isBlank(text.charCodeAt(valueStart))) valueStart++;
  let valueEnd = end;
  while (valueEnd > valueStart && isBlank(text.charCodeAt(valueEnd - 1))) valueEnd--;
  if (firstLines[id] === -1) firstLines[id] = position / numbersPerLine;
  else repeated |= 1 << id;
  found[position] = id;
  found[position + 1] = start;
  found[position + 2] = valueStart;
  found[position + 3] = valueEnd;
  found[position + 4] = end + 2;
  return true;
}
