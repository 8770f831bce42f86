import { sipLimits } from './limits.ts';
import { decimal } from './decimal.ts';
import { HeaderId } from './header-names.ts';
import type { SipMessage } from './message.ts';
import { lastAt, splitHostPort } from './uri.ts';
import { isUnambiguous } from './via.ts';

/** The response with which an invalid request is rejected. */
export interface Rejection {
  readonly status: number;
  readonly reason: string;
  /** The metric label under which the rejection is counted. */
  readonly cause: string;
  /** Set if the site wants this response, so that it is no failure. */
  readonly isPolicy?: true;
  readonly headers?: readonly (readonly [name: string, value: string])[];
}

/** The headers that must appear exactly once (RFC 3261 section 8.1.1). */
const single: readonly { readonly id: HeaderId; readonly name: string }[] = [
  { id: HeaderId.from, name: 'From' },
  { id: HeaderId.to, name: 'To' },
  { id: HeaderId.callId, name: 'Call-ID' },
  { id: HeaderId.cseq, name: 'CSeq' },
];

/**
 * Validates a request's syntax, version and Max-Forwards as a proxy must (RFC 3261 section 16.3). Syntax is rejected
 * only where two SIP stacks could interpret it differently. The URI scheme and Proxy-Require are left to the
 * application, because only it knows which ones it supports.
 *
 * @param bodyBytesMax the maximum body size; a larger body gets 513
 * @returns undefined if the request may be routed
 */
export function validateRequest(
  message: SipMessage,
  bodyBytesMax: number = sipLimits.bodyBytesMax,
): Rejection | undefined {
  return (
    checkSize(message) ??
    checkSyntax(message) ??
    checkFields(message) ??
    checkCseq(message) ??
    checkUri(message) ??
    checkLength(message, bodyBytesMax) ??
    checkMaxForwards(message)
  );
}

/**
 * Whether a request has the Via and CSeq headers that any response needs. Via gives the response's destination, and the
 * client matches the response by Via and CSeq (RFC 3261 section 17.1.3). A request without Via or CSeq is dropped,
 * whereas a request that lacks other headers gets 400 (RFC 4475 section 3.3.1).
 */
export function isAnswerable(message: SipMessage): boolean {
  return message.topVia !== undefined && message.line(HeaderId.cseq) >= 0;
}

/**
 * Whether a response must be discarded because its headers are malformed, it cannot be matched to a transaction, or its
 * body is shorter than Content-Length (RFC 3261 section 18.3).
 */
export function isBadResponse(message: SipMessage): boolean {
  return (
    message.flaw !== undefined ||
    checkFields(message) !== undefined ||
    message.cseqNumber < 0 ||
    checkLength(message, sipLimits.bodyBytesMax) !== undefined ||
    isToBroadcast(message)
  );
}

const broadcast = '255.255.255.255';

/** A response whose next Via is the broadcast address is not forwarded (RFC 4475 section 3.3.10). */
function isToBroadcast({ secondVia: next }: SipMessage): boolean {
  return (next?.received ?? next?.host) === broadcast;
}

function bad(cause: string, what: string): Rejection {
  return { status: 400, reason: `Bad Request - ${what}`, cause };
}

function checkSize(message: SipMessage): Rejection | undefined {
  const isTooLarge =
    message.bodyStart > sipLimits.headerBytesMax || message.lineCount > sipLimits.headerCountMax;
  return isTooLarge
    ? { status: 513, reason: 'Message Too Large', cause: 'header-too-large' }
    : undefined;
}

function checkSyntax(message: SipMessage): Rejection | undefined {
  if (message.version !== 'SIP/2.0') {
    return { status: 505, reason: 'Version Not Supported', cause: 'version' };
  }
  switch (message.flaw) {
    case undefined:
      return undefined;
    case 'start-line':
      return bad('start-line', 'malformed request line');
    case 'bare-line-break':
      return bad('bare-line-break', 'line break without CRLF in the header');
    case 'nul':
      return bad('nul', 'NUL in the header');
    case 'header-line':
      return bad('header-line', 'malformed header line');
  }
}

function checkFields(message: SipMessage): Rejection | undefined {
  for (const { id, name } of single) {
    const line = message.line(id);
    if (line < 0 || message.valueStart(line) === message.valueEnd(line)) {
      return bad('missing-header', `missing ${name}`);
    }
    if (message.isRepeated(id)) return bad('repeated-header', `repeated ${name}`);
  }
  return checkVia(message) ?? checkIdentity(message);
}

function checkVia(message: SipMessage): Rejection | undefined {
  const via = message.topVia;
  const lineEnd = message.valueEnd(message.line(HeaderId.via));
  if (via?.version !== '2.0' || !isUnambiguous(via, message.text, lineEnd)) {
    return bad('via', 'malformed Via');
  }
  return undefined;
}

/** Checks that the Call-ID and tags are unambiguous, so that every hop derives the same dialog ID. */
function checkIdentity(message: SipMessage): Rejection | undefined {
  if (message.hasMalformedCallId) return bad('call-id', 'malformed Call-ID');
  return message.hasMalformedTag ? bad('tag', 'malformed From or To') : undefined;
}

function checkCseq(message: SipMessage): Rejection | undefined {
  if (message.cseqNumber < 0) return bad('cseq', 'malformed CSeq');
  if (message.cseqMethod !== message.method) return bad('cseq-method', 'CSeq method differs');
  return undefined;
}

function checkUri(message: SipMessage): Rejection | undefined {
  const { text, uriStart, uriEnd } = message;
  if (uriEnd - uriStart > sipLimits.uriBytesMax) {
    return { status: 414, reason: 'Request-URI Too Long', cause: 'uri-too-long' };
  }
  if (message.isUriScanned) return undefined;
  const uri = text.slice(uriStart, uriEnd);
  const colon = uri.indexOf(':');
  const scheme = uri.slice(0, Math.max(colon, 0)).toLowerCase();
  const isSip = scheme === 'sip' || scheme === 'sips';
  const isReadable = isSip ? hasUsableHost(uri, colon) : /^[a-z][a-z0-9+.-]*$/.test(scheme);
  const isBracketed = uri.includes('<') || uri.includes('>');
  return isReadable && !isBracketed ? undefined : bad('uri', 'malformed Request-URI');
}

/** Checks that `parseUri` would succeed, without building its result. */
function hasUsableHost(uri: string, colon: number): boolean {
  const start = Math.max(lastAt(uri), colon) + 1;
  const semicolon = uri.indexOf(';', start);
  const beforeParameters = uri.slice(start, semicolon < 0 ? uri.length : semicolon);
  const question = beforeParameters.indexOf('?');
  return (
    splitHostPort(question < 0 ? beforeParameters : beforeParameters.slice(0, question)) !==
    undefined
  );
}

function checkLength(message: SipMessage, bodyBytesMax: number): Rejection | undefined {
  const heldBytes = message.bytes.length - message.bodyStart;
  const line = message.line(HeaderId.contentLength);
  let length = heldBytes;
  if (line >= 0) {
    const text = message.latin1(line);
    length = decimal(text, 10);
    if (length < 0) return bad('content-length', 'malformed Content-Length');
    const next = message.line(HeaderId.contentLength, line + 1);
    if (next >= 0 && message.latin1(next) !== text) {
      return bad('content-length', 'two different Content-Length values');
    }
  }
  if (length > bodyBytesMax) {
    return { status: 513, reason: 'Message Too Large', cause: 'body-too-large' };
  }
  // A datagram whose body is shorter than its Content-Length is an error (RFC 3261 section 18.3).
  return length > heldBytes ? bad('content-length', 'body shorter than Content-Length') : undefined;
}

function checkMaxForwards(message: SipMessage): Rejection | undefined {
  const line = message.line(HeaderId.maxForwards);
  if (line < 0) return undefined;
  if (message.isRepeated(HeaderId.maxForwards)) {
    return bad('repeated-header', 'repeated Max-Forwards');
  }
  const hops = decimal(message.latin1(line), 10);
  if (hops < 0) return bad('max-forwards', 'malformed Max-Forwards');
  if (hops === 0) return { status: 483, reason: 'Too Many Hops', cause: 'max-forwards' };
  return undefined;
}
