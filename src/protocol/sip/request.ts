import { latin1OfUtf8, withBody } from './message-text.ts';

/** The parts from which a request is built. */
export interface RequestParts {
  readonly method: string;
  /** Request-URI. */
  readonly uri: string;
  /** The sent-by of the Via header: `host:port` or a host name. */
  readonly sentBy: string;
  readonly branch: string;
  /** The whole value of the Via header, which takes the place of `sentBy` and `branch` in the request. */
  readonly via?: string | undefined;
  /** The From and To values, including their tags. */
  readonly from: string;
  readonly to: string;
  readonly callId: string;
  /** The CSeq number. */
  readonly sequence: number;
  /** Route values in order. */
  readonly routes: readonly string[];
  readonly headers?: readonly (readonly [name: string, value: string])[];
  readonly body?: Uint8Array;
}

/**
 * Builds a request (RFC 3261 section 8.1.1). Max-Forwards is 70 unless `headers` sets it. A B2BUA must copy and
 * decrement the incoming value, or two B2BUAs could call each other forever (RFC 7332).
 *
 * @throws TypeError if a part other than the body contains a line break
 */
export function buildRequest(parts: RequestParts): Buffer {
  const { method, headers = [] } = parts;
  const hasHops = headers.some(([name]) => name.toLowerCase() === 'max-forwards');
  const via =
    parts.via === undefined
      ? `SIP/2.0/UDP ${written(parts.sentBy)};branch=${written(parts.branch)}`
      : written(parts.via);
  let head = `${written(method)} ${written(parts.uri)} SIP/2.0\r\nVia: ${via}\r\n`;
  for (const route of parts.routes) head += `Route: ${written(route)}\r\n`;
  if (!hasHops) head += 'Max-Forwards: 70\r\n';
  head += `From: ${written(parts.from)}\r\nTo: ${written(parts.to)}\r\n`;
  head += `Call-ID: ${written(parts.callId)}\r\nCSeq: ${parts.sequence} ${written(method)}\r\n`;
  for (const [name, value] of headers) head += written(`${name}: ${value}`) + '\r\n';
  return withBody(head, parts.body);
}

function written(text: string): string {
  if (/[\r\n]/.test(text))
    throw new TypeError('A SIP request must not contain a line break before its body');
  return latin1OfUtf8(text);
}
