/** The parse errors, each with the status that is sent if the invalid message was a request. */
const statusOfFault = {
  /** The message has a bare CR or LF, or a second empty line before the request. */
  HTTP_LINE_INVALID: 400,
  HTTP_START_LINE_INVALID: 400,
  HTTP_TARGET_INVALID: 400,
  HTTP_TARGET_TOO_LONG: 414,
  /** The method is CONNECT or TRACE, or is too long. */
  HTTP_METHOD_UNSUPPORTED: 501,
  HTTP_VERSION_UNSUPPORTED: 505,
  /** A header has an invalid name, white space before the colon, a folded line or a control character in its value. */
  HTTP_HEADER_INVALID: 400,
  HTTP_HEAD_TOO_LARGE: 431,
  HTTP_HEADERS_TOO_MANY: 431,
  /** Host is missing, repeated or not a valid authority. */
  HTTP_HOST_INVALID: 400,
  /** Content-Length is repeated, a list, not a number, or 2^53 or more. */
  HTTP_LENGTH_INVALID: 400,
  HTTP_LENGTH_AND_CODING: 400,
  HTTP_CODING_INVALID: 400,
  HTTP_CODING_UNSUPPORTED: 501,
  HTTP_CHUNK_INVALID: 400,
  HTTP_TRAILER_INVALID: 400,
  HTTP_BODY_TOO_LARGE: 413,
  HTTP_EXPECTATION_UNSUPPORTED: 417,
} as const;

/** Explanations for the client's developer. Errors whose status is self-explanatory have none. */
const causes: Partial<Record<keyof typeof statusOfFault, string>> = {
  HTTP_LINE_INVALID: 'lines must end with CRLF',
  HTTP_START_LINE_INVALID: 'the request line must be METHOD /path HTTP/VERSION',
  HTTP_TARGET_INVALID: 'the request target must be a path starting with / or an absolute URL',
  HTTP_HEADER_INVALID: 'each header must be Name: value on one line',
  HTTP_HOST_INVALID: 'Host is missing, repeated or malformed',
  HTTP_LENGTH_INVALID: 'Content-Length is repeated or not a number',
  HTTP_LENGTH_AND_CODING: 'Content-Length and Transfer-Encoding must not be used together',
  HTTP_CODING_INVALID: 'Transfer-Encoding must be exactly chunked',
};

/** Returns the explanation to send with a rejection, or an empty string if the status is enough. */
export function causeOf({ code }: HttpFault): string {
  return causes[code] ?? '';
}

export type HttpFaultCode = keyof typeof statusOfFault;

/** A protocol error by the remote end. The connection cannot be reused, because its framing is lost. */
export interface HttpFault {
  readonly kind: 'fault';
  readonly code: HttpFaultCode;
  readonly status: number;
}

export function httpFault(code: HttpFaultCode): HttpFault {
  return { kind: 'fault', code, status: statusOfFault[code] };
}

export function isFault(value: { readonly kind: string }): value is HttpFault {
  return value.kind === 'fault';
}
