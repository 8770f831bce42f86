import type { IncomingMessage } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { SecureContext } from 'node:tls';
import { checkServerIdentity } from './server-identity.ts';

const { request: requestHttp } = process.getBuiltinModule('node:http');

interface SingleRequest {
  readonly method: string;
  readonly url: URL;
  readonly body: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The TLS context for an `https:` URL. */
  readonly credentials?: SecureContext;
  /** The timeout for the whole request, from connecting to the last byte of the response. */
  readonly timeoutMs: number;
  readonly responseBytesMax: number;
}

interface SingleResponse {
  readonly headers: IncomingMessage['headers'];
  readonly status: number;
  readonly body: string;
}

type Outcome =
  | { readonly ok: true; readonly value: SingleResponse }
  | { readonly ok: false; readonly fault: string };

/**
 * Sends one HTTP request on a new connection, because a pooled connection could be dead without appearing so. Resolves with a
 * failure if the full response does not arrive in time or `signal` aborts.
 */
export function sendRequest(
  { method, url, body, headers, credentials, timeoutMs, responseBytesMax }: SingleRequest,
  signal: AbortSignal,
): Promise<Outcome> {
  return new Promise((resolve) => {
    const send = url.protocol === 'https:' ? requestHttps : requestHttp;
    const request = send(url, {
      method,
      agent: false,
      // By default, Node abandons each address but the last after 250 ms, which one lost SYN or a distant server exceeds.
      ...{ autoSelectFamilyAttemptTimeout: Math.max(250, Math.floor(timeoutMs / 10)) },
      signal,
      checkServerIdentity,
      headers: { ...headers, connection: 'close' },
      ...(credentials === undefined ? {} : { secureContext: credentials }),
    });
    const failed = (fault: string): void => {
      resolve({ ok: false, fault });
      request.destroy();
    };
    const deadline = setTimeout(() => failed(`no response within ${timeoutMs} ms`), timeoutMs);
    // If a host has several addresses and all fail, the error has only a code.
    request.on('error', ({ message, code = '' }: NodeJS.ErrnoException) => failed(message || code));
    request.on('close', () => {
      clearTimeout(deadline);
      // After a complete response the promise is already resolved, so this has no effect.
      failed('the connection closed before the response was complete');
    });
    request.on('response', (response) => {
      collect(response, responseBytesMax, failed, (text) =>
        resolve({
          ok: true,
          value: { status: response.statusCode ?? 0, headers: response.headers, body: text },
        }),
      );
    });
    request.end(body);
  });
}

function collect(
  response: IncomingMessage,
  bytesMax: number,
  failed: (fault: string) => void,
  done: (text: string) => void,
): void {
  const pieces: Buffer[] = [];
  let length = 0;
  response.on('data', (piece: Buffer) => {
    length += piece.length;
    if (length > bytesMax) failed(`the response is larger than ${bytesMax} bytes`);
    else pieces.push(piece);
  });
  response.on('error', (error) => failed(error.message));
  response.on('end', () => done(Buffer.concat(pieces).toString('utf8')));
}
