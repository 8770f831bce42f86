/** The parts in which OPTIONS probes differ. All are latin1 text. */
export interface ProbeParts {
  readonly uri: string;
  /** The values of the Via and the From header. */
  readonly via: string;
  readonly from: string;
  readonly maxForwards: number;
  readonly callId: string;
  /** Further header lines, each with its CRLF. */
  readonly lines: string;
}

/** Builds an OPTIONS request that checks whether a server or a gateway is up (RFC 3261 section 11). */
export function buildProbe({ uri, via, from, maxForwards, callId, lines }: ProbeParts): Buffer {
  const text =
    `OPTIONS ${uri} SIP/2.0\r\nVia: ${via}\r\nMax-Forwards: ${maxForwards}\r\n` +
    `From: ${from}\r\nTo: <${uri}>\r\nCall-ID: ${callId}\r\nCSeq: 1 OPTIONS\r\n` +
    `${lines}Content-Length: 0\r\n\r\n`;
  return Buffer.from(text, 'latin1');
}
