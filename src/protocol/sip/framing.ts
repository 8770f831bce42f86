import { sipLimits } from './limits.ts';
import { decimal } from './decimal.ts';
import { HeaderId, idAt } from './header-names.ts';
import { isSpace } from './parse.ts';
import { trimmed } from './token.ts';

const CR = 13;
const LF = 10;
const SP = 32;
const HT = 9;
const headEnd = Buffer.from('\r\n\r\n');
const lineBreakBytes = 2;
const noBytes: Buffer = Buffer.alloc(0);

/**
 * The maximum header size that the framer reads. It exceeds the limit at which a client's request gets 513, to leave
 * room for headers that another peer has added.
 */
const headBytesMax = sipLimits.headerBytesMax + sipLimits.extraHeaderBytesMax;

/** One unit read from a stream: a message, a keep-alive ping, or a fatal framing error. */
export type StreamFrame =
  /**
   * A complete message. If the body exceeds the size limit, only the headers are returned and validation yields 513.
   */
  | { readonly kind: 'message'; readonly bytes: Buffer }
  /** A double-CRLF keep-alive, to which the caller responds with one CRLF (RFC 5626 section 3.5.1). */
  | { readonly kind: 'ping' }
  /** Framing is lost and the caller must close the stream. `bytes` holds the headers if a response may be sent. */
  | { readonly kind: 'fault'; readonly cause: FramingFault; readonly bytes: Buffer };

export type FramingFault =
  | 'header-too-large'
  | 'content-length'
  /** The message has a Content-Type but no Content-Length. */
  | 'length-missing'
  /** The headers contain a bare CR or LF, which only some SIP stacks treat as a line end. */
  | 'bare-line-break'
  /** The start line is not SIP: either an earlier message had a wrong length, or the stream is another protocol. */
  | 'not-sip';

/**
 * Splits a byte stream into SIP messages by Content-Length (RFC 3261 section 18.3). The frames do not depend on how the
 * stream is divided into chunks.
 */
export class StreamFramer {
  #pending: Buffer = noBytes;
  /** The unused capacity that follows `#pending` in the same allocation. */
  #spare: Buffer = noBytes;
  #scanned = 0;
  /** The total size of the current message, or 0 while its headers are incomplete. */
  #needed = 0;
  /** The number of bytes of an oversized body that remain to be discarded. */
  #excess = 0;
  #broken = false;

  /** The number of bytes buffered for an incomplete message. */
  get pendingBytes(): number {
    return this.#pending.length;
  }

  /** Whether a message is partly received. A lone CRLF, which some clients send as a keep-alive, does not count. */
  get isInMessage(): boolean {
    return this.#excess > 0 || this.#pending.length > lineBreakBytes;
  }

  /** Adds received bytes and returns the completed frames. After a framing error it returns no more frames. */
  push(chunk: Buffer): StreamFrame[] {
    if (this.#broken) return [];
    this.#append(chunk);
    const frames: StreamFrame[] = [];
    for (let frame = this.#next(); frame !== undefined; frame = this.#next()) {
      frames.push(frame);
      if (frame.kind === 'fault') {
        this.#broken = true;
        this.#pending = noBytes;
        break;
      }
    }
    // Release the buffer when it is empty. A chunk that holds only whole messages is never copied.
    if (this.#pending.length === 0) this.#spare = noBytes;
    return frames;
  }

  /**
   * Appends a chunk. The capacity doubles, so a byte is copied about twice even if bytes arrive singly. Frames already
   * returned lie before the write position and are never overwritten.
   */
  #append(chunk: Buffer): void {
    const held = this.#pending.length;
    if (held === 0) {
      this.#pending = chunk;
      return;
    }
    if (this.#spare.length < chunk.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(this.#needed, 2 * (held + chunk.length)));
      this.#pending.copy(grown);
      this.#pending = grown.subarray(0, held);
      this.#spare = grown.subarray(held);
    }
    chunk.copy(this.#spare);
    const { buffer, byteOffset } = this.#pending;
    this.#pending = Buffer.from(buffer, byteOffset, held + chunk.length);
    this.#spare = this.#spare.subarray(chunk.length);
  }

  #next(): StreamFrame | undefined {
    if (this.#excess > 0) {
      const passed = Math.min(this.#excess, this.#pending.length);
      this.#excess -= passed;
      this.#consume(passed);
      if (this.#excess > 0) return undefined;
    }
    if (this.#needed === 0) {
      const ping = this.#skipLineBreaks();
      if (ping !== undefined) return ping;
      const frame = this.#readHead();
      if (frame !== undefined) return frame;
    }
    if (this.#needed === 0 || this.#pending.length < this.#needed) return undefined;
    const bytes = this.#pending.subarray(0, this.#needed);
    this.#consume(this.#needed);
    this.#needed = 0;
    return { kind: 'message', bytes };
  }

  #skipLineBreaks(): StreamFrame | undefined {
    const bytes = this.#pending;
    if (startsWithHeadEnd(bytes)) {
      this.#consume(4);
      return { kind: 'ping' };
    }
    // Skip a single CRLF only when the next byte shows that it is not the first half of a ping.
    if (bytes.length >= 3 && bytes[0] === CR && bytes[1] === LF && bytes[2] !== CR)
      this.#consume(2);
    return undefined;
  }

  /** Reads the headers to find the message size. Returns a frame only for an error or an oversized body. */
  #readHead(): StreamFrame | undefined {
    const bytes = this.#pending;
    if (bytes.length < 3 || (bytes[0] === CR && bytes.length < 4)) return undefined;
    const end = bytes.indexOf(headEnd, Math.max(0, this.#scanned - 3));
    this.#scanned = bytes.length;
    const headBytes = end < 0 ? bytes.length : end + 4;
    if (headBytes > headBytesMax) return this.#fault('header-too-large', headBytes);
    if (end < 0) return undefined;
    const length = contentLength(bytes.toString('latin1', 0, headBytes));
    // Report the framing error without the headers, because a request without its body would look complete and could be
    // routed.
    if (length === 'length-missing' || length === 'not-sip') return this.#fault(length, 0);
    if (typeof length === 'string') return this.#fault(length, headBytes);
    if (length > sipLimits.bodyBytesMax) {
      // Skip the oversized body rather than close the connection, which other calls may share.
      this.#consume(headBytes);
      this.#excess = length;
      return { kind: 'message', bytes: bytes.subarray(0, headBytes) };
    }
    this.#needed = headBytes + length;
    return undefined;
  }

  #fault(cause: FramingFault, headBytes: number): StreamFrame {
    return { kind: 'fault', cause, bytes: this.#pending.subarray(0, headBytes) };
  }

  #consume(count: number): void {
    this.#pending = this.#pending.subarray(count);
    this.#scanned = 0;
  }
}

function startsWithHeadEnd(bytes: Buffer): boolean {
  return bytes[0] === CR && bytes[1] === LF && bytes[2] === CR && bytes[3] === LF;
}

/** Matches any SIP version, so that an unsupported one can get a 505. */
const versionPattern = /^sip\/\d+\.\d+ | sip\/\d+\.\d+[ \t]*$/i;

/** Returns the body length as `parseSipMessage` would read it, which is 0 for a message without a body. */
function contentLength(head: string): number | FramingFault {
  let length = -1;
  let hasContentType = false;
  const startEnd = head.indexOf('\r\n');
  if (!versionPattern.test(head.slice(0, startEnd))) return 'not-sip';
  for (let at = startEnd + 2; at < head.length - 2;) {
    const end = endOfLine(head, at);
    if (end < 0) return 'bare-line-break';
    const id = lengthOrType(head, at, end);
    if (id === undefined) return 'content-length';
    if (id === HeaderId.contentType) hasContentType = true;
    if (id === HeaderId.contentLength) {
      const value = decimal(trimmed(head.slice(head.indexOf(':', at) + 1, end)), 10);
      if (value < 0 || (length >= 0 && value !== length)) return 'content-length';
      length = value;
    }
    at = end + 2;
  }
  if (length >= 0) return length;
  // Streams require Content-Length (RFC 3261 section 20.14), but some clients omit it when there is no body.
  return hasContentType ? 'length-missing' : 0;
}

/** Returns the offset of the CR that ends a possibly folded line, or -1 if the line has a bare CR or LF. */
function endOfLine(head: string, from: number): number {
  for (let at = from; ;) {
    const end = head.indexOf('\r', at);
    if (end < 0 || head.indexOf('\n', at) !== end + 1) return -1;
    const next = head.charCodeAt(end + 2);
    if (next !== SP && next !== HT) return end;
    at = end + 2;
  }
}

/**
 * Returns the header ID of a line if it is Content-Length or Content-Type. Any other header may yield `HeaderId.other`.
 *
 * @returns undefined if a name that starts with `c` or `l` has a line fold before its colon. SIP stacks disagree on
 *   whether such a line is valid.
 */
function lengthOrType(head: string, start: number, end: number): HeaderId | undefined {
  const first = head.charCodeAt(start) | 0x20;
  // Content-Length and Content-Type both start with `c`, and their compact forms are `l` and `c`.
  if (first !== 0x63 && first !== 0x6c) return HeaderId.other;
  let name = head.indexOf(':', start);
  if (name < 0 || name > end) return HeaderId.other;
  while (name > start && isSpace(head.charCodeAt(name - 1))) name--;
  if (head.charCodeAt(name - 1) === LF) return undefined;
  return idAt(head, start, name);
}
