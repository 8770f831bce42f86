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
  const { method, headers = [], body = new Uint8Array() } = parts;
  const hasHops = headers.some(([name]) => name.toLowerCase() === 'max-forwards');
  const lines = [
    `${method} ${parts.uri} SIP/2.0`,
    `Via: ${parts.via ?? `SIP/2.0/UDP ${parts.sentBy};branch=${parts.branch}`}`,
    ...parts.routes.map((route) => `Route: ${route}`),
    ...(hasHops ? [] : ['Max-Forwards: 70']),
    `From: ${parts.from}`,
    `To: ${parts.to}`,
    `Call-ID: ${parts.callId}`,
    `CSeq: ${parts.sequence} ${method}`,
    ...headers.map(([name, value]) => `${name}: ${value}`),
    `Content-Length: ${body.length}`,
  ];
  if (lines.some((line) => /[\r\n]/.test(line))) {
    throw new TypeError('A SIP request must not contain a line break before its body');
  }
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), body]);
}
