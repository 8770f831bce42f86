import { latin1Range } from '../../base/latin1-text.ts';
import { httpLimits } from './limits.ts';
import { type HttpFault, httpFault, isFault } from './fault.ts';
import type { DecodedLines } from './field-lines.ts';
import {
  receivedRequest,
  type ReceivedRequest,
  receivedResponse,
  type ReceivedResponse,
} from './head.ts';
import {
  parseRequestLine,
  parseStatusLine,
  type RequestLine,
  startLineBytesMax,
  type StatusLine,
} from './start-line.ts';

/**
 * The result of feeding bytes: `more` if the head is still incomplete, the head with the offset after it, or an error.
 */
export type HeadProgress<Head> =
  | { readonly kind: 'more' }
  | { readonly kind: 'head'; readonly head: Head; readonly next: number }
  | HttpFault;

const more: { readonly kind: 'more' } = { kind: 'more' };
const noBytes: Buffer = Buffer.alloc(0);
const emptyLine = '\r\n\r\n';
const carriageReturn = 0x0d;
const lineFeed = 0x0a;

/** The parts of parsing that differ between requests and responses. */
interface Grammar<Head extends { readonly kind: string }> {
  /**
   * Parses a complete request or response head.
   * @param lines the start line and the header lines, each with its CRLF
   */
  head(lines: DecodedLines): Head | HttpFault;
  /** Validates a start line, which is given without its CRLF. */
  lineFault(line: DecodedLines): HttpFault | undefined;
  /** Whether one empty line before the start line is ignored, as it is for requests (RFC 9112 section 2.2). */
  readonly mayBeginEmpty: boolean;
}

/**
 * Parses the successive heads (start line and headers) of one connection. The heads and any error do not depend on how
 * the bytes are divided into chunks. After an error the parser must not be fed again.
 *
 * A head that arrives in one chunk, as nearly all do, is decoded once and never copied.
 */
export class HeadParser<Head extends { readonly kind: string }> {
  readonly #grammar: Grammar<Head>;
  /**
   * The buffer for a head that arrives in several chunks. It grows by doubling, so tiny chunks still cost linear time.
   */
  #buffered: Buffer = noBytes;
  #bufferedBytes = 0;
  #sawEmptyLine = false;

  constructor(grammar: Grammar<Head>) {
    this.#grammar = grammar;
  }

  /** Whether a head has begun and is not complete. */
  get isInside(): boolean {
    return this.#bufferedBytes > 0;
  }

  /** Consumes `bytes` from offset `from`, up to the end of one head. */
  feed(bytes: Buffer, from: number): HeadProgress<Head> {
    if (this.#bufferedBytes > 0) return this.#feedRest(bytes, from);
    let start = from;
    while (bytes[start] === carriageReturn && bytes[start + 1] === lineFeed) {
      if (!this.#maySkipEmptyLine()) return httpFault('HTTP_LINE_INVALID');
      start += 2;
    }
    if (start === bytes.length) return more;
    const end = emptyLineAt(bytes, start, bytes.length);
    if (end >= 0) return this.#take(bytes, start, end + 2, end + 4);
    this.#append(bytes, start, bytes.length);
    return this.#unfinished(0);
  }

  /** Continues a head whose start is buffered. */
  #feedRest(bytes: Buffer, from: number): HeadProgress<Head> {
    const before = this.#bufferedBytes;
    if (before === 1 && this.#buffered[0] === carriageReturn && bytes[from] === lineFeed) {
      this.#bufferedBytes = 0;
      if (!this.#maySkipEmptyLine()) return httpFault('HTTP_LINE_INVALID');
      return this.feed(bytes, from + 1);
    }
    // Copy no more than the head size limit, because the rest may be a large body.
    const most = from + httpLimits.headBytesMax + emptyLine.length - before;
    this.#append(bytes, from, Math.min(bytes.length, most));
    const buffered = this.#buffered;
    const end = emptyLineAt(buffered, Math.max(0, before - 3), this.#bufferedBytes);
    if (end < 0) return this.#unfinished(Math.max(0, before - 1));
    // Release the buffer, because the connection may stay idle or never need it again.
    this.#buffered = noBytes;
    this.#bufferedBytes = 0;
    return this.#take(buffered, 0, end + 2, from + end + 4 - before);
  }

  /**
   * Parses a head whose bytes have all arrived.
   * @param end the offset after the CRLF of the last header line
   */
  #take(bytes: Buffer, start: number, end: number, next: number): HeadProgress<Head> {
    this.#sawEmptyLine = false;
    const isTooLarge = end + 2 - start > httpLimits.headBytesMax;
    const head = isTooLarge
      ? tooLarge
      : this.#grammar.head({ text: latin1Range(bytes, start, end), bytes, offset: start });
    if (!isFault(head)) return { kind: 'head', head, next };
    return this.#earlyFault(bytes, start, start, end) ?? head;
  }

  /**
   * Checks an incomplete head for errors and for its size limit.
   * @param from the offset up to which the bytes were already checked
   */
  #unfinished(from: number): HeadProgress<Head> {
    const bytes = this.#bufferedBytes;
    const fault = this.#earlyFault(this.#buffered, 0, from, bytes);
    return fault ?? (bytes > httpLimits.headBytesMax ? tooLarge : more);
  }

  /**
   * Detects errors before the head is complete, because a client that does not speak HTTP may never send the empty line
   * that ends a head. It returns the error that would be found first if the bytes arrived one by one, so that the
   * result does not depend on chunk boundaries.
   *
   * @param start the offset at which the head starts
   * @param from the offset up to which the bytes were already checked
   */
  #earlyFault(bytes: Buffer, start: number, from: number, end: number): HttpFault | undefined {
    const lineMax = start + startLineBytesMax;
    const feed = bytes.subarray(0, Math.min(end, lineMax)).indexOf(lineFeed, start);
    const lineEnd = feed < 0 ? end : feed + 1;
    if (hasBareLineEnd(bytes, start, from, Math.min(lineEnd, lineMax + 1))) return bareLineEnd;
    if (feed < 0) return end > lineMax ? lineTooLong : undefined;
    if (from <= feed) {
      const text = bytes.toString('latin1', start, feed - 1);
      const fault = this.#grammar.lineFault({ text, bytes, offset: start });
      if (fault !== undefined) return fault;
    }
    const last = Math.min(end, start + httpLimits.headBytesMax);
    return hasBareLineEnd(bytes, start, Math.max(from, lineEnd), last) ? bareLineEnd : undefined;
  }

  #maySkipEmptyLine(): boolean {
    const isFirst = !this.#sawEmptyLine;
    this.#sawEmptyLine = true;
    return isFirst && this.#grammar.mayBeginEmpty;
  }

  #append(bytes: Buffer, start: number, end: number): void {
    const wanted = this.#bufferedBytes + end - start;
    if (wanted > this.#buffered.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(512, 2 * this.#buffered.length, wanted));
      this.#buffered.copy(larger, 0, 0, this.#bufferedBytes);
      this.#buffered = larger;
    }
    bytes.copy(this.#buffered, this.#bufferedBytes, start, end);
    this.#bufferedBytes = wanted;
  }
}

const tooLarge: HttpFault = httpFault('HTTP_HEAD_TOO_LARGE');
const lineTooLong: HttpFault = httpFault('HTTP_TARGET_TOO_LONG');
const bareLineEnd: HttpFault = httpFault('HTTP_LINE_INVALID');

/**
 * Returns the offset of the first {@link emptyLine}, or -1. For a typical head this beats the overhead of `indexOf`.
 */
function emptyLineAt(bytes: Buffer, from: number, end: number): number {
  // `at` is the candidate for the last byte. A byte above CR cannot be part of the match, so skip four positions.
  for (let at = from + 3; at < end; at += bytes[at]! > carriageReturn ? 4 : 1) {
    if (bytes[at] !== lineFeed || bytes[at - 1] !== carriageReturn) continue;
    if (bytes[at - 2] === lineFeed && bytes[at - 3] === carriageReturn) return at - 3;
  }
  return -1;
}

/** Whether the range has a bare CR or LF. A CR in the last position does not count, because its LF may follow. */
function hasBareLineEnd(bytes: Buffer, start: number, from: number, end: number): boolean {
  for (let at = from; at < end; at++) {
    const byte = bytes[at];
    if (byte === lineFeed && (at === start || bytes[at - 1] !== carriageReturn)) return true;
    if (byte === carriageReturn && at + 1 < end && bytes[at + 1] !== lineFeed) return true;
  }
  return false;
}

export type RequestHeadParser = HeadParser<ReceivedRequest>;
export type ResponseHeadParser = HeadParser<ReceivedResponse>;

export function createRequestHeadParser(): RequestHeadParser {
  return new HeadParser(requestGrammar);
}

export function createResponseHeadParser(): ResponseHeadParser {
  return new HeadParser(responseGrammar);
}

function faultOf(line: RequestLine | StatusLine | HttpFault): HttpFault | undefined {
  return isFault(line) ? line : undefined;
}

/** Returns the offset of the start line's CRLF. Searching for one character is faster than searching for two. */
function firstLineEnd({ text, bytes, offset }: DecodedLines): number {
  const at = text.indexOf('\r');
  return bytes[offset + at + 1] === lineFeed ? at : text.indexOf('\r\n');
}

const requestGrammar: Grammar<ReceivedRequest> = {
  head: (lines) => {
    const end = firstLineEnd(lines);
    const line = parseRequestLine(lines, end);
    return isFault(line) ? line : receivedRequest(line, lines, end + 2);
  },
  lineFault: (line) => faultOf(parseRequestLine(line, line.text.length)),
  mayBeginEmpty: true,
};

const responseGrammar: Grammar<ReceivedResponse> = {
  head: (lines) => {
    const end = firstLineEnd(lines);
    const line = parseStatusLine(lines, end);
    return isFault(line) ? line : receivedResponse(line, lines, end + 2);
  },
  lineFault: (line) => faultOf(parseStatusLine(line, line.text.length)),
  mayBeginEmpty: false,
};

/** Reads one request head from the beginning of `bytes`. */
export function parseRequestHead(bytes: Buffer): HeadProgress<ReceivedRequest> {
  return createRequestHeadParser().feed(bytes, 0);
}
