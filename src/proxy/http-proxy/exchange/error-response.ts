import {
  type BodyFraming,
  fieldLines,
  HeaderBlock,
  type ResetCode,
  type ResponseHead,
} from '../../../protocol/http/index.ts';
import type { HttpRedirect } from '../redirect.ts';
import { ownHead, type OwnResponse } from '../return-head.ts';
import type { ClientWriter, ExchangeHost } from './ports.ts';

/** The reason phrases of responses that the ingress peer generates. These responses reveal no internal details. */
const texts: Readonly<Record<number, string>> = {
  200: 'OK',
  201: 'Created',
  202: 'Accepted',
  204: 'No Content',
  301: 'Moved Permanently',
  302: 'Found',
  303: 'See Other',
  304: 'Not Modified',
  307: 'Temporary Redirect',
  308: 'Permanent Redirect',
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  408: 'Request Timeout',
  409: 'Conflict',
  410: 'Gone',
  413: 'Content Too Large',
  414: 'URI Too Long',
  417: 'Expectation Failed',
  421: 'Misdirected Request',
  429: 'Too Many Requests',
  431: 'Request Header Fields Too Large',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  502: 'Bad Gateway',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
  505: 'HTTP Version Not Supported',
};

/** The status that the client receives for each way in which the last attempt can fail. */
export const statusOfReset: Readonly<Record<ResetCode, number>> = {
  refused: 502,
  broken: 502,
  timeout: 504,
  cancelled: 502,
  limit: 503,
  unrelayed: 502,
};

export const continueHead: ResponseHead = {
  status: 100,
  reason: 'Continue',
  headers: HeaderBlock.empty,
  framing: { kind: 'none' },
};

const plainText = HeaderBlock.of([['Content-Type', 'text/plain; charset=utf-8']]);

/**
 * Builds a plain-text error response.
 *
 * @param retryAfterSeconds the Retry-After value, sent only with 429 and 503
 * @param cause a readable description of the error in the request
 */
export function errorResponse(status: number, retryAfterSeconds: number, cause = ''): OwnResponse {
  return ownResponse(
    status,
    status === 503 || status === 429 ? `Retry-After: ${retryAfterSeconds}\r\n` : '',
    cause,
  );
}

export function redirectResponse({ status, location }: HttpRedirect): OwnResponse {
  return ownResponse(status, fieldLines([['Location', location]]));
}

/** @param lines additional header lines, each with CRLF */
function ownResponse(status: number, lines: string, cause = ''): OwnResponse {
  const detail = cause === '' ? '' : `: ${cause}`;
  return textResponse(status, `${status} ${texts[status] ?? 'Error'}${detail}\n`, lines);
}

/** @param lines additional header lines, each with CRLF. They may name another Content-Type than plain text. */
export function textResponse(status: number, text: string, lines = ''): OwnResponse {
  const reason = texts[status] ?? (status < 400 ? '' : 'Error');
  const body = Buffer.from(text);
  const given = HeaderBlock.checked(lines);
  const headers = text === '' || given.has('content-type') ? given : plainText.joinedWith(given);
  // The Content-Length of a 304 would describe the stored response (RFC 9110 section 8.6).
  const framing: BodyFraming =
    status === 304 ? { kind: 'none' } : { kind: 'length', bytes: body.length };
  return { head: { status, reason, headers, framing }, body };
}

/**
 * Responds to a request that the peer cannot read, and counts and logs the error. Such a request has no exchange. The
 * caller ends the response.
 */
export function rejectUnreadable(
  { context, remote }: ExchangeHost,
  writer: ClientWriter,
  status: number,
  cause?: string,
): void {
  const { counters, pipeline, date } = context;
  counters.count('http_errors', String(status));
  pipeline.accessLog?.unreadable(remote, status);
  const { head, body } = errorResponse(status, pipeline.retryAfterSeconds, cause);
  writer.head(ownHead(head, context.rules?.(remote) ?? remote), HeaderBlock.empty, date);
  writer.data(body);
}
