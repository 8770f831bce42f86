import { isHeaderValue, isToken } from './characters.ts';
import type { BodyFraming, RequestHead, ResponseHead } from './exchange.ts';
import type { HeaderList } from './field.ts';
import type { ReceivedFraming } from './framing.ts';
import { fieldLines } from './header-block.ts';

/** The only TE header that is forwarded, because a peer passes trailers through. */
export const teLine = 'TE: trailers\r\n';
/** Matches the TE header at the start of a line. TE is never the first header line, because Host comes before it. */
const teAtLineBegin = `\n${teLine}`;
const notVisibleAscii = /[^!-~]/;

/**
 * Serializes a request line and headers as latin1 text for an HTTP/1.1 server. Throws if the method or target is
 * invalid, which cannot happen for a parsed request.
 *
 * @param extra validated hop-by-hop lines, each with its CRLF, which are written last
 */
export function serializeRequestHead(head: RequestHead, extra = ''): string {
  if (!isToken(head.method) || head.target === '' || notVisibleAscii.test(head.target)) {
    throw new TypeError('Cannot write the request line: invalid method or target');
  }
  const { text } = head.headers;
  // RFC 9110 section 10.1.4: a sender of TE names it in Connection.
  const connection =
    head.headers.mayHave('te') && text.includes(teAtLineBegin) ? 'Connection: TE\r\n' : '';
  const line = `${head.method} ${head.target} HTTP/1.1\r\n`;
  return `${line}${text}${framingLine(head.framing)}${connection}${extra}\r\n`;
}

/**
 * Serializes a status line and headers as latin1 text. Throws if the status or reason phrase is invalid.
 *
 * @param framing how the body is sent to this client; `none` writes no framing header
 * @param extra validated hop-by-hop lines, each with its CRLF, which are written last
 */
export function serializeResponseHead(
  head: ResponseHead,
  framing: ReceivedFraming,
  extra: string,
): string {
  const framed = framing.kind === 'close' ? '' : framingLine(framing);
  return `${statusLine(head)}${head.headers.text}${framed}${extra}\r\n`;
}

function statusLine({ status, reason }: ResponseHead): string {
  if (status === 200 && reason === 'OK') return 'HTTP/1.1 200 OK\r\n';
  if (status < 100 || status > 999 || !isHeaderValue(reason)) {
    throw new TypeError(`Cannot write the status line: invalid status ${status} or reason phrase`);
  }
  return `HTTP/1.1 ${status} ${reason}\r\n`;
}

function framingLine(framing: BodyFraming): string {
  switch (framing.kind) {
    case 'none':
      return '';
    case 'length':
      return `Content-Length: ${framing.bytes}\r\n`;
    case 'chunked':
      return 'Transfer-Encoding: chunked\r\n';
    case 'tunnel':
      return 'Connection: Upgrade\r\n';
  }
}

/** Returns the size line that precedes a chunk. The caller writes the CRLF after the chunk's data. */
export function chunkLine(bytes: number): string {
  return `${bytes.toString(16)}\r\n`;
}

/** The last chunk with its trailers. */
export function lastChunk(trailers: HeaderList): string {
  return trailers.length === 0 ? '0\r\n\r\n' : `0\r\n${fieldLines(trailers)}\r\n`;
}
