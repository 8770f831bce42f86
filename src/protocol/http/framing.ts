import { withoutBlanks } from './characters.ts';
import type { BodyFraming } from './exchange.ts';
import { type HttpFault, httpFault } from './fault.ts';

/** How a received body is delimited. `close` means by the end of the connection, and applies only to responses. */
export type ReceivedFraming = BodyFraming | { readonly kind: 'close' };

export const noBody: BodyFraming = { kind: 'none' };
export const chunkedBody: BodyFraming = { kind: 'chunked' };
const untilClose: ReceivedFraming = { kind: 'close' };

/** The headers that decide framing, gathered while a head is read. */
export interface FramingHeaders {
  readonly minorVersion: 0 | 1;
  /** The value of each Content-Length header line. */
  readonly lengths: readonly string[];
  /** The value of each Transfer-Encoding header line. */
  readonly codings: readonly string[];
}

/**
 * Determines a request's framing (RFC 9112 section 6). Input that two parsers could frame differently is rejected: both
 * framing headers together, two lengths even if equal, and any coding other than a single `chunked`.
 */
export function requestFraming(headers: FramingHeaders): BodyFraming | HttpFault {
  if (headers.codings.length === 0) {
    return headers.lengths.length === 0 ? noBody : lengthFraming(headers.lengths);
  }
  return codingFraming(headers);
}

/**
 * Determines the framing of a response body from its headers, status and request method (RFC 9112 section 6.3).
 *
 * @returns `none` for HEAD and 304 even if a length is declared; {@link announcedFraming} returns that length
 */
export function responseFraming(
  headers: FramingHeaders,
  status: number,
  requestMethod: string,
): ReceivedFraming | HttpFault {
  return mayHaveBody(status, requestMethod) ? announcedFraming(headers) : noBody;
}

/**
 * Returns the framing that a response's headers declare. Without either header, the body ends with the connection.
 * Transfer-Encoding overrides Content-Length (RFC 9112 section 6.3), and a length may be repeated (RFC 9110 section 8.6).
 */
export function announcedFraming(headers: FramingHeaders): ReceivedFraming | HttpFault {
  const { minorVersion, lengths, codings } = headers;
  if (codings.length === 0 && lengths.length === 0) return untilClose;
  const strict = codings.length > 0 ? codingFraming(headers) : lengthFraming(lengths);
  if (strict.kind !== 'fault') return strict;
  if (codings.length === 0) return lengthFraming([...new Set(elementsOf(lengths))]);
  const named = elementsOf(codings).filter((name) => name !== '');
  return codingFraming({ minorVersion, lengths: [], codings: named });
}

function elementsOf(lines: readonly string[]): string[] {
  return lines.flatMap((line) => line.split(',')).map((element) => withoutBlanks(element));
}

/** Whether a body can follow this response (RFC 9110 sections 6.4.1 and 9.3.2). */
export function mayHaveBody(status: number, requestMethod: string): boolean {
  return requestMethod !== 'HEAD' && status >= 200 && status !== 204 && status !== 304;
}

function lengthFraming(lengths: readonly string[]): BodyFraming | HttpFault {
  const text = lengths[0];
  if (lengths.length !== 1 || text === undefined || text.length === 0 || text.length > 16) {
    return httpFault('HTTP_LENGTH_INVALID');
  }
  let bytes = 0;
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 0x30;
    if (digit < 0 || digit > 9) return httpFault('HTTP_LENGTH_INVALID');
    bytes = bytes * 10 + digit;
  }
  if (bytes > Number.MAX_SAFE_INTEGER) return httpFault('HTTP_LENGTH_INVALID');
  return { kind: 'length', bytes };
}

function codingFraming(headers: FramingHeaders): BodyFraming | HttpFault {
  if (headers.lengths.length > 0) return httpFault('HTTP_LENGTH_AND_CODING');
  // RFC 9112 section 6.1: Transfer-Encoding in an HTTP/1.0 message is faulty framing.
  if (headers.minorVersion === 0) return httpFault('HTTP_CODING_INVALID');
  const [only] = headers.codings;
  if (headers.codings.length === 1 && only?.toLowerCase() === 'chunked') return chunkedBody;
  const names = headers.codings.join(',').split(',');
  const codings = names.map((name) => withoutBlanks(name).toLowerCase());
  const isChunkedOnlyLast =
    codings.indexOf('chunked') === codings.length - 1 && !codings.includes('');
  return httpFault(isChunkedOnlyLast ? 'HTTP_CODING_UNSUPPORTED' : 'HTTP_CODING_INVALID');
}
