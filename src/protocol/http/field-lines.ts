import { httpLimits } from './limits.ts';
import { endOfToken, endOfValue, isBlank, withoutBlanks } from './characters.ts';
import { type HttpFault, httpFault } from './fault.ts';
import { elementNames } from './field.ts';
import { initialBit } from './name-filter.ts';

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const colon = 0x3a;

/** Lines as latin1 text together with their source bytes, which are faster to scan in a loop. */
export interface DecodedLines {
  readonly text: string;
  readonly bytes: Uint8Array;
  /** The offset in `bytes` at which the text starts. */
  readonly offset: number;
}

/**
 * Two offsets for each header line: that of its start and that of its colon. The final entry is the offset at which the
 * last line ends.
 */
export type LineIndex = readonly number[];

/** A set of header lines, with one bit for each of the first {@link lineSetSize} lines. */
export type LineSet = number;
/** The number of bits in a positive small integer of V8. */
const lineSetSize = 30;

/** Returns the bit of the line at position `at` in a {@link LineIndex}, or 0 if a set cannot hold that line. */
export function lineBit(at: number): LineSet {
  return at < 2 * lineSetSize ? 1 << (at >> 1) : 0;
}

/** The headers that the parser itself must interpret, each with its values in order. */
export interface Directives {
  hosts: readonly string[];
  /** The value of each Content-Length header line. */
  lengths: readonly string[];
  /** The value of each Transfer-Encoding header line. */
  codings: readonly string[];
  expectations: readonly string[];
  /** The value of each Upgrade header line. */
  upgrades: readonly string[];
  /** The names listed in Connection, in lower case. */
  connectionOptions: readonly string[];
  /** Whether TE lists `trailers`. */
  acceptsTrailers: boolean;
  /** The Connection, Content-Length and Transfer-Encoding lines, which are removed without a second look at their names. */
  hopByHopLines: LineSet;
  /** The {@link initialBit} of every header name. */
  initials: number;
}

const none: readonly string[] = [];

export function noDirectives(): Directives {
  return {
    hosts: none,
    lengths: none,
    codings: none,
    expectations: none,
    upgrades: none,
    connectionOptions: none,
    acceptsTrailers: false,
    hopByHopLines: 0,
    initials: 0,
  };
}

/**
 * Validates and indexes the CRLF-terminated header lines up to the end of the text (RFC 9112 section 5). A line is
 * rejected for a missing or invalid name, white space before the colon, a fold, a bare CR or LF, or a control character
 * in the value.
 *
 * @param found receives the headers that the parser must interpret; undefined if another peer has interpreted them
 * @param countMax the maximum number of lines, and of names in Connection
 * @returns the line offsets relative to `from`
 */
export function readFields(
  lines: DecodedLines,
  from: number,
  found: Directives | undefined,
  countMax: number = httpLimits.headerCountMax,
): LineIndex | HttpFault {
  const { bytes, offset } = lines;
  const first = offset + from;
  const last = offset + lines.text.length;
  const index: number[] = [];
  for (let at = first; at < last;) {
    if (index.length === 2 * countMax) return httpFault('HTTP_HEADERS_TOO_MANY');
    const nameEnd = endOfToken(bytes, at, last);
    if (nameEnd === at || bytes[nameEnd] !== colon) return lineFault(bytes, nameEnd, last);
    const end = endOfValue(bytes, nameEnd + 1, last);
    if (!isLineEnd(bytes, end, last)) return lineFault(bytes, end, last);
    if (found !== undefined) {
      found.initials |= initialBit(bytes[at]!);
      const name = directiveAt(bytes, at, nameEnd);
      if (name !== undefined)
        take(found, name, valueOf(lines, nameEnd + 1, end), lineBit(index.length));
    }
    index.push(at - first, nameEnd - first);
    at = end + 2;
  }
  index.push(last - first);
  const isListTooLong = found !== undefined && found.connectionOptions.length > countMax;
  return isListTooLong ? httpFault('HTTP_HEADERS_TOO_MANY') : index;
}

function isLineEnd(bytes: Uint8Array, at: number, last: number): boolean {
  return at + 1 < last && bytes[at] === carriageReturn && bytes[at + 1] === lineFeed;
}

/**
 * Returns the parse error for an invalid character in a header line.
 * @param at the offset of the invalid character
 */
function lineFault(bytes: Uint8Array, at: number, last: number): HttpFault {
  const isBreak = bytes[at] === lineFeed || bytes[at] === carriageReturn;
  const isBare = isBreak && !isLineEnd(bytes, at, last);
  return httpFault(isBare ? 'HTTP_LINE_INVALID' : 'HTTP_HEADER_INVALID');
}

/** Returns a header's name in lower case if the parser must interpret that header. */
function directiveAt(bytes: Uint8Array, at: number, nameEnd: number): string | undefined {
  // Each header that the parser interprets has a different name length, so the length selects the only candidate.
  const directive = directives[nameEnd - at];
  if (directive === undefined) return undefined;
  const { lower, codes } = directive;
  for (let index = 0; index < codes.length; index++) {
    // The names consist of letters and hyphens, and the case bit turns no other token character into one of those.
    if ((bytes[at + index]! | 0x20) !== codes[index]) return undefined;
  }
  return lower;
}

/** Returns a header value without surrounding blanks. The offsets refer to `bytes`. */
function valueOf({ text, bytes, offset }: DecodedLines, from: number, to: number): string {
  let start = from;
  let end = to;
  while (start < end && isBlank(bytes[start]!)) start++;
  while (end > start && isBlank(bytes[end - 1]!)) end--;
  return text.slice(start - offset, end - offset);
}

interface DirectiveName {
  readonly lower: string;
  readonly codes: readonly number[];
}

const directives: (DirectiveName | undefined)[] = [];
for (const lower of [
  'te',
  'host',
  'expect',
  'upgrade',
  'connection',
  'content-length',
  'transfer-encoding',
]) {
  directives[lower.length] = { lower, codes: Array.from(lower, (letter) => letter.charCodeAt(0)) };
}

function take(found: Directives, lower: string, text: string, line: LineSet): void {
  switch (lower) {
    case 'te':
      found.acceptsTrailers ||= elementNames(text).includes('trailers');
      break;
    case 'host':
      found.hosts = followedBy(found.hosts, text);
      break;
    case 'expect':
      found.expectations = followedBy(found.expectations, text);
      break;
    case 'upgrade':
      found.upgrades = followedBy(found.upgrades, text);
      break;
    case 'connection':
      found.connectionOptions = withOptions(found.connectionOptions, text);
      found.hopByHopLines |= line;
      break;
    case 'content-length':
      found.lengths = followedBy(found.lengths, text);
      found.hopByHopLines |= line;
      break;
    case 'transfer-encoding':
      found.codings = followedBy(found.codings, text);
      found.hopByHopLines |= line;
      break;
  }
}

/**
 * Returns a list of header values with one more appended. Most headers occur once, and checking for an empty list is
 * cheaper than spreading it.
 */
function followedBy(values: readonly string[], value: string): readonly string[] {
  return values.length === 0 ? [value] : [...values, value];
}

const keepAlive: readonly string[] = ['keep-alive'];

/**
 * Appends the names listed in a Connection header to `options`. Each name is later compared with every header, so the
 * list must stay short. It is cut after `headerCountMax` + 1 names, which is enough for the caller to reject the
 * message.
 */
function withOptions(options: readonly string[], list: string): readonly string[] {
  if (options.length === 0 && list === 'keep-alive') return keepAlive;
  const left = Math.max(0, httpLimits.headerCountMax - options.length);
  const names = list.split(',', left + 1).map((option) => withoutBlanks(option).toLowerCase());
  const isTooLong = names.length > left;
  return [...options, ...(isTooLong ? names : names.filter((name) => name !== ''))];
}

/**
 * Whether the header name at offset `at` matches, ignoring case.
 *
 * @param lower the name in lower case
 */
export function isName(text: string, at: number, lower: string): boolean {
  for (let index = 0; index < lower.length; index++) {
    if (lowerOf(text.charCodeAt(at + index)) !== lower.charCodeAt(index)) return false;
  }
  return true;
}

/** Lower-cases letters only. Setting the bit blindly would confuse other token characters, such as `^` and `~`. */
function lowerOf(code: number): number {
  return code >= 0x41 && code <= 0x5a ? code | 0x20 : code;
}
