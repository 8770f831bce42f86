import {
  canonicalName,
  equalsIgnoringCase,
  fieldName,
  HeaderId,
  type FieldName,
} from './header-names.ts';
import { decimal } from './decimal.ts';
import { hashName, hashOfTexts, type Hash64 } from './hash64.ts';
import { readUri, type RouteUri, type RouteWithUri } from './route-uri.ts';
import { numbersPerLine } from './scanner/layout.ts';
import { readTag } from './tag.ts';
import { isBlank, isToken, isTokenCharacter } from './token.ts';
import { readVia, type Via } from './via.ts';

/** The reason why bytes cannot be parsed as a SIP message. No response is possible. */
export type SipFault =
  | 'empty'
  | 'not-sip'
  | 'header-too-large'
  | 'too-many-headers'
  | 'header-not-ended';

/** A syntax error that still allows a response. A request with such an error gets 400. */
export type SipFlaw = 'start-line' | 'bare-line-break' | 'header-line' | 'nul';

export type SipParseResult =
  | { readonly ok: true; readonly message: SipMessage }
  | { readonly ok: false; readonly fault: SipFault };

const SP = 32;

/** Marks a From or To tag that has not been parsed yet. */
export const unread = 0;

// V8 compiles a module's own constant into the code, but loads an imported or exported one at each use.
const stride = numbersPerLine;

/** A message up to this size is converted to text with its body, which saves a search and a copy. */
export const wholeTextBytesMax = 4_096;

/** The {@link HeaderIndex.firstLines} of a message without headers. */
export const noLines: readonly number[] = Object.values(HeaderId).map(() => -1);

/** The fields that the scanner has found to be well-formed. The others are parsed on first use. */
export interface ScannedFields {
  readonly callId: string | undefined;
  readonly callIdHash64: Hash64 | undefined;
  readonly cseq: { readonly number: number; readonly method: string } | undefined;
  readonly fromTag: string | undefined | typeof unread;
  readonly toTag: string | undefined | typeof unread;
  readonly topVia: Via | undefined;
  readonly secondVia: Via | undefined;
  readonly routes: readonly RouteWithUri[] | undefined;
  readonly isUriWellFormed: boolean;
}

const noFields: ScannedFields = {
  callId: undefined,
  callIdHash64: undefined,
  cseq: undefined,
  fromTag: unread,
  toTag: unread,
  topVia: undefined,
  secondVia: undefined,
  routes: undefined,
  isUriWellFormed: false,
};

/**
 * A SIP message as its raw bytes and an index of its header lines. Fields are decoded on first use. The message is
 * immutable; {@link Edits} records changes and makes one copy. The headers are also stored as latin1 text with the same
 * offsets as the bytes, because slicing a string is much cheaper than decoding a buffer.
 */
export class SipMessage {
  readonly bytes: Buffer;
  /**
   * The message as latin1 text, one character per byte. It covers the start line and headers, and may include the body.
   */
  readonly text: string;
  readonly isRequest: boolean;
  /** The method as written, or empty for a response. */
  readonly method: string;
  /** The status code, or 0 for a request. */
  readonly status: number;
  /** The offsets of the Request-URI. The range is empty for a response. */
  readonly uriStart: number;
  readonly uriEnd: number;
  /** The offset of the first header line, where a new topmost header is inserted. */
  readonly headersStart: number;
  /** Offset of the first byte after the empty line. */
  readonly bodyStart: number;
  /** The first syntax error found while indexing. */
  readonly flaw: SipFlaw | undefined;
  /** The version from the start line in upper case, normally `SIP/2.0`. */
  readonly version: string;
  /** The Routes if the scanner has read them. `routesOf` returns them in any case. */
  readonly scannedRoutes: readonly RouteWithUri[] | undefined;
  /** Whether the scanner has found the Request-URI to be well-formed. */
  readonly isUriScanned: boolean;
  /** The ID, name start, value start, value end and line end of each header line. */
  readonly #lines: readonly number[];
  /** The index of the first line for each header ID, or -1. */
  readonly #firstLines: readonly number[];
  readonly #repeated: number;
  #target: RouteUri | undefined;
  #callId: string | undefined;
  #callIdHash64: Hash64 | undefined;
  #cseq: ScannedFields['cseq'];
  #topVia: Via | null | undefined;
  #secondVia: Via | undefined;
  #callIdName: string | undefined;
  #fromTag: ScannedFields['fromTag'] | null;
  #toTag: ScannedFields['toTag'] | null;
  readonly #isCallIdScanned: boolean;

  constructor(
    bytes: Buffer,
    text: string,
    startLine: StartLine,
    index: HeaderIndex,
    fields: ScannedFields = noFields,
  ) {
    this.bytes = bytes;
    this.text = text;
    this.isRequest = startLine.status === 0;
    this.method = startLine.method;
    this.status = startLine.status;
    this.version = startLine.version;
    this.uriStart = startLine.uriStart;
    this.uriEnd = startLine.uriEnd;
    this.headersStart = startLine.end;
    this.bodyStart = index.end + 2;
    this.flaw = startLine.flaw ?? index.flaw;
    this.#lines = index.lines;
    this.#firstLines = index.firstLines;
    this.#repeated = index.repeated;
    this.#callId = fields.callId;
    this.#isCallIdScanned = fields.callId !== undefined;
    this.#callIdHash64 = fields.callIdHash64;
    this.#cseq = fields.cseq;
    this.#fromTag = fields.fromTag;
    this.#toTag = fields.toTag;
    this.#topVia = fields.topVia;
    this.#secondVia = fields.secondVia;
    this.scannedRoutes = fields.routes;
    this.isUriScanned = fields.isUriWellFormed;
  }

  get requestUri(): string {
    return decoded(this.text.slice(this.uriStart, this.uriEnd));
  }

  /** The parts of the Request-URI in latin1, or undefined if it has no scheme. */
  get target(): RouteUri | undefined {
    return (this.#target ??= readUri(this.text.slice(this.uriStart, this.uriEnd)));
  }

  get body(): Buffer {
    return this.bytes.subarray(this.bodyStart);
  }

  get lineCount(): number {
    return this.#lines.length / stride;
  }

  /** Returns the index of the first line with this header ID at or after `from`, or -1. */
  line(id: HeaderId, from = 0): number {
    if (from === 0) return this.#firstLines[id]!;
    for (let at = from * stride; at < this.#lines.length; at += stride) {
      if (this.#lines[at] === id) return at / stride;
    }
    return -1;
  }

  /** Whether the header with this ID occurs on more than one line. */
  isRepeated(id: HeaderId): boolean {
    return (this.#repeated & (1 << id)) !== 0;
  }

  idOfLine(line: number): HeaderId {
    return this.#lines[line * stride] as HeaderId;
  }

  lineStart(line: number): number {
    return this.#lines[line * stride + 1]!;
  }

  valueStart(line: number): number {
    return this.#lines[line * stride + 2]!;
  }

  valueEnd(line: number): number {
    return this.#lines[line * stride + 3]!;
  }

  /** Returns the offset after the given header line, at which the next line starts. */
  lineEnd(line: number): number {
    return this.#lines[line * stride + 4]!;
  }

  /** Returns the raw value of a line as latin1 text, one character per byte. */
  latin1(line: number): string {
    return this.text.slice(this.valueStart(line), this.valueEnd(line));
  }

  /** Returns the value of a line, unfolded and decoded as UTF-8. */
  value(line: number): string {
    const text = decoded(this.latin1(line));
    return text.includes('\r') ? text.replace(/\r\n[ \t]+/g, ' ') : text;
  }

  /**
   * Returns the first value of a header, unfolded and decoded as UTF-8. Names match in any case and in compact form.
   */
  header(name: string): string | undefined {
    const field = fieldName(name);
    const line = this.#lineNamed(field, 0);
    if (line < 0) return undefined;
    const value = this.value(line);
    return field.isList && value.includes(',') ? splitList(value)[0] : value;
  }

  /** Returns all values of a header in order. Comma lists are split if the header's grammar allows a list. */
  headers(name: string): string[] {
    const field = fieldName(name);
    const values: string[] = [];
    for (let line = this.#lineNamed(field, 0); line >= 0; line = this.#lineNamed(field, line + 1)) {
      const value = this.value(line);
      if (field.isList && value.includes(',')) values.push(...splitList(value));
      else values.push(value);
    }
    return values;
  }

  /** Call-ID, or empty when absent. */
  get callId(): string {
    return (this.#callId ??= this.first(HeaderId.callId));
  }

  /** The 32-bit FNV-1a hash of the Call-ID, or 0 when absent. The tables that every message passes share it. */
  get callIdHash(): number {
    return this.line(HeaderId.callId) < 0 ? 0 : this.callIdHash64.low;
  }

  get callIdHash64(): Hash64 {
    return (this.#callIdHash64 ??= hashOfTexts([this.callId]));
  }

  /** The same hash as text. Several tables look it up, and V8 hashes one string only once. */
  get callIdName(): string {
    return (this.#callIdName ??= hashName(this.callIdHash64));
  }

  /** Whether the Call-ID contains white space, which SIP stacks treat differently. */
  get hasMalformedCallId(): boolean {
    return !this.#isCallIdScanned && /[ \t\r\n]/.test(this.callId);
  }

  /** Returns the latin1 value of the first line with this header ID, or an empty string. */
  first(id: HeaderId): string {
    const line = this.line(id);
    return line < 0 ? '' : this.latin1(line);
  }

  /** The From tag, or undefined if it is absent, empty or malformed. */
  get fromTag(): string | undefined {
    if (this.#fromTag === unread) {
      const tag = readTag(this.first(HeaderId.from));
      this.#fromTag = tag === '' ? undefined : tag;
    }
    return this.#fromTag ?? undefined;
  }

  /** The To tag, or undefined if it is absent or malformed. */
  get toTag(): string | undefined {
    if (this.#toTag === unread) {
      const tag = readTag(this.first(HeaderId.to));
      // An empty To tag is malformed, because SIP stacks disagree on whether such a request is in a dialog.
      this.#toTag = tag === '' ? null : tag;
    }
    return this.#toTag ?? undefined;
  }

  /** Whether the From or To tag cannot be read unambiguously. */
  get hasMalformedTag(): boolean {
    return (
      (this.fromTag === undefined && this.#fromTag === null) ||
      (this.toTag === undefined && this.#toTag === null)
    );
  }

  /** The CSeq number, or -1 if it is absent or not a 32-bit number. */
  get cseqNumber(): number {
    return this.#cseqParts().number;
  }

  /** The CSeq method, or empty if CSeq is absent or malformed. */
  get cseqMethod(): string {
    return this.#cseqParts().method;
  }

  /** The topmost Via value; undefined when absent or malformed. */
  get topVia(): Via | undefined {
    if (this.#topVia === undefined) {
      const line = this.line(HeaderId.via);
      this.#topVia =
        line < 0 ? null : (readVia(this.text, this.valueStart(line), this.valueEnd(line)) ?? null);
    }
    return this.#topVia ?? undefined;
  }

  /** The Via value below the topmost one; undefined when either is absent or malformed. */
  get secondVia(): Via | undefined {
    return (this.#secondVia ??= this.topVia && this.#viaBelow(this.topVia));
  }

  #viaBelow(top: Via): Via | undefined {
    const line = this.line(HeaderId.via);
    const end = this.valueEnd(line);
    if (top.end >= end) {
      const next = this.line(HeaderId.via, line + 1);
      return next < 0 ? undefined : readVia(this.text, this.valueStart(next), this.valueEnd(next));
    }
    let start = top.end + 1;
    while (start < end && this.text.charCodeAt(start) <= SP) start++;
    return readVia(this.text, start, end);
  }

  #cseqParts(): { readonly number: number; readonly method: string } {
    return (this.#cseq ??= cseqOf(this.first(HeaderId.cseq)));
  }

  #lineNamed(field: FieldName, from: number): number {
    if (field.id !== HeaderId.other) return this.line(field.id, from);
    for (let line = from; line < this.lineCount; line++) {
      if (this.idOfLine(line) === HeaderId.other && this.#isNamed(line, field)) return line;
    }
    return -1;
  }

  #isNamed(line: number, { canonical }: FieldName): boolean {
    const start = this.lineStart(line);
    const { text } = this;
    // First check cheaply that the header name ends at the expected length, and only then compare its characters.
    if (
      !isTokenCharacter(text.charCodeAt(start + canonical.length)) &&
      equalsIgnoringCase(text, start, canonical)
    ) {
      return true;
    }
    const isCompact = !isTokenCharacter(text.charCodeAt(start + 1));
    return isCompact && canonicalName(text[start]!) === canonical;
  }
}

/** The parsed request line or status line. */
export interface StartLine {
  readonly method: string;
  readonly status: number;
  readonly version: string;
  readonly uriStart: number;
  readonly uriEnd: number;
  readonly flaw: SipFlaw | undefined;
  /** The offset of the first header line. */
  readonly end: number;
}

/** The positions of a message's header lines. */
export interface HeaderIndex {
  /** The offset of the empty line that ends the headers. */
  readonly end: number;
  readonly flaw: SipFlaw | undefined;
  readonly lines: readonly number[];
  readonly firstLines: readonly number[];
  /** A bit mask of the header IDs that occur on more than one line. */
  readonly repeated: number;
}

/** Decodes raw latin1 text as UTF-8. ASCII text is returned without a copy. */
function decoded(latin1: string): string {
  return /[\x80-\xff]/.test(latin1) ? Buffer.from(latin1, 'latin1').toString('utf8') : latin1;
}

/** Splits a comma list; commas in quotes and angle brackets belong to their value. */
export function splitList(text: string): string[] {
  const values: string[] = [];
  let start = 0;
  for (let end = endOfListValue(text, 0); ; end = endOfListValue(text, start)) {
    values.push(text.slice(start, end).trim());
    if (end >= text.length) return values;
    start = end + 1;
  }
}

/** Offset of the comma that ends the list value at `from`, or the text's length. */
export function endOfListValue(text: string, from: number): number {
  if (!text.includes(',', from)) return text.length;
  let quoted = false;
  let bracketed = false;
  for (let at = from; at < text.length; at++) {
    const character = text[at];
    if (quoted && character === '\\') at++;
    else if (character === '"' && !bracketed) quoted = !quoted;
    else if (quoted) continue;
    else if (character === '<') bracketed = true;
    else if (character === '>') bracketed = false;
    else if (character === ',' && !bracketed) return at;
  }
  return text.length;
}

/** Parses a CSeq value. A malformed value gives the number -1 and an empty method. */
export function cseqOf(value: string): { number: number; method: string } {
  let digits = 0;
  while (value.charCodeAt(digits) > SP) digits++;
  let start = digits;
  while (start < value.length && isBlank(value.charCodeAt(start))) start++;
  const method = value.slice(start);
  const number = decimal(value.slice(0, digits), 10);
  if (start === digits || !isToken(method) || number < 0) return { number: -1, method: '' };
  // CSeq is a 32-bit number that should start below 2**31 (RFC 3261 section 8.1.1.5). It is only compared here, so the
  // full range is accepted.
  return { number: number < 2 ** 32 ? number : -1, method };
}
