import { createSecureContext, type SecureContext } from 'node:tls';
import { z } from 'zod';
import { readBoundedFile } from '../../config/bounded-file.ts';
import { configLimits } from '../../config/limits.ts';
import { discoveryLimits } from './limits.ts';
import type { EtcdDiscoveryConfig } from '../../config/index.ts';
import { readAnswer, type EtcdError, type EtcdOutcome } from './etcd-response.ts';
import type { Outcome } from './rendezvous.ts';
import type { IncomingMessage } from 'node:http';
import { request as requestHttps } from 'node:https';

const { request: requestHttp } = process.getBuiltinModule('node:http');

export type EtcdAccess = Pick<EtcdDiscoveryConfig, 'endpoints' | 'username' | 'password' | 'tls'>;

const login = z.object({ token: z.string() });

interface EtcdCall<Value> {
  readonly path: string;
  readonly body: object;
  readonly answer: z.ZodType<Value>;
}

/**
 * A client for etcd's JSON gateway (`/v3/…`, etcd 3.4 and later). Each request has its own timeout. Endpoints are tried
 * in order, starting with the one that responded last.
 */
export class EtcdClient {
  readonly #access: EtcdAccess;
  readonly #requestMs: number;
  #first = 0;
  /** The auth token. It is undefined before the login, and empty if etcd has authentication disabled. */
  #token: string | undefined;

  constructor(access: EtcdAccess, requestMs: number = discoveryLimits.etcdRequestMs) {
    this.#access = access;
    this.#requestMs = requestMs;
  }

  /**
   * Posts a request to one etcd endpoint after another. It stops at the first success, or at an error that every
   * endpoint would return, such as a wrong password.
   */
  async call<Value>(
    path: string,
    body: object,
    answer: z.ZodType<Value>,
    signal: AbortSignal,
  ): Promise<EtcdOutcome<Value>> {
    const { endpoints } = this.#access;
    const first = this.#first;
    const faults: string[] = [];
    for (let step = 0; step < endpoints.length && !signal.aborted; step++) {
      const at = (first + step) % endpoints.length;
      const found = await this.#queryWithLogin(endpoints[at]!, { path, body, answer }, signal);
      if (found.ok || found.status !== undefined) {
        this.#first = at;
        return found;
      }
      faults.push(found.fault);
    }
    return {
      ok: false,
      fault: faults.length === 0 ? 'no etcd endpoint was tried' : faults.join('; '),
    };
  }

  /** Sends a request, logging in first if necessary. etcd keeps tokens in memory, so its restart invalidates them. */
  async #queryWithLogin<Value>(
    endpoint: string,
    etcdCall: EtcdCall<Value>,
    signal: AbortSignal,
  ): Promise<EtcdOutcome<Value>> {
    const { username } = this.#access;
    const old = this.#token;
    if (username === undefined) return this.#query(endpoint, etcdCall, '', signal);
    if (old !== undefined) {
      const found = await this.#query(endpoint, etcdCall, old, signal);
      if (found.ok || found.isLoginDue !== true) return found;
      // A concurrent request may already have obtained a new token.
      if (this.#token === old) this.#token = undefined;
    }
    const token = this.#token ?? (await this.#logIn(endpoint, username, signal));
    if (typeof token !== 'string') return token;
    this.#token = token;
    const found = await this.#query(endpoint, etcdCall, token, signal);
    if (found.ok || found.isLoginDue !== true) return found;
    // An etcd server that rejects a newly issued token has a problem of its own. Omit the HTTP status, so that the
    // caller tries the next endpoint.
    return { ok: false, fault: found.fault };
  }

  /** Logs in and returns the auth token, or an empty string if etcd has authentication disabled. */
  async #logIn(
    endpoint: string,
    username: string,
    signal: AbortSignal,
  ): Promise<string | EtcdError> {
    const body = { name: username, password: this.#access.password };
    const etcdCall = { path: '/v3/auth/authenticate', body, answer: login };
    const loggedIn = await this.#query(endpoint, etcdCall, '', signal);
    if (loggedIn.ok) return loggedIn.value.token;
    return loggedIn.fault.includes('authentication is not enabled') ? '' : loggedIn;
  }

  async #query<Value>(
    endpoint: string,
    { path, body, answer }: EtcdCall<Value>,
    token: string,
    signal: AbortSignal,
  ): Promise<EtcdOutcome<Value>> {
    const credentials = await this.#credentials(endpoint);
    if (!credentials.ok) return credentials;
    const response = await post(
      {
        url: new URL(path, endpoint),
        body: JSON.stringify(body),
        headers: token === '' ? {} : { authorization: token },
        ...(credentials.value === undefined ? {} : { credentials: credentials.value }),
        timeoutMs: this.#requestMs,
        answerBytesMax: discoveryLimits.etcdAnswerBytesMax,
      },
      signal,
    );
    if (!response.ok) return { ok: false, fault: `${endpoint}: ${response.fault}` };
    return readAnswer(endpoint, response.value.status, response.value.body, answer);
  }

  /**
   * Loads the TLS files for each request, so that renewed certificates take effect. An invalid file fails the request.
   */
  async #credentials(endpoint: string): Promise<Outcome<SecureContext | undefined>> {
    const { tls } = this.#access;
    if (!endpoint.startsWith('https:')) return { ok: true, value: undefined };
    const file = async (path: string | undefined): Promise<Buffer | undefined> =>
      path === undefined ? undefined : readBoundedFile(path, configLimits.pemFileBytesMax);
    try {
      const [ca, cert, key] = await Promise.all([
        file(tls?.ca),
        file(tls?.certificate),
        file(tls?.key),
      ]);
      return { ok: true, value: createSecureContext({ ca, cert, key }) };
    } catch (error) {
      return { ok: false, fault: `TLS files for ${endpoint}: ${(error as Error).message}` };
    }
  }
}

interface EtcdRequest {
  readonly url: URL;
  readonly body: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The TLS context for an `https:` URL. */
  readonly credentials?: SecureContext;
  /** The timeout for the whole request, from connecting to the last byte of the response. */
  readonly timeoutMs: number;
  readonly answerBytesMax: number;
}

interface EtcdResponse {
  readonly status: number;
  readonly body: string;
}

/**
 * Sends one POST on a new connection, because a pooled connection could be dead without appearing so. Resolves with a
 * failure if the full response does not arrive in time or `signal` aborts.
 */
function post(
  { url, body, headers, credentials, timeoutMs, answerBytesMax }: EtcdRequest,
  signal: AbortSignal,
): Promise<Outcome<EtcdResponse>> {
  return new Promise((resolve) => {
    const send = url.protocol === 'https:' ? requestHttps : requestHttp;
    const request = send(url, {
      method: 'POST',
      agent: false,
      signal,
      headers: { ...headers, 'content-type': 'application/json', connection: 'close' },
      ...(credentials === undefined ? {} : { secureContext: credentials }),
    });
    const failed = (fault: string): void => {
      resolve({ ok: false, fault });
      request.destroy();
    };
    const deadline = setTimeout(() => failed(`no response within ${timeoutMs} ms`), timeoutMs);
    request.on('error', (error) => failed(error.message));
    request.on('close', () => {
      clearTimeout(deadline);
      // After a complete response the promise is already resolved, so this has no effect.
      failed('the connection closed before the response was complete');
    });
    request.on('response', (response) => {
      collect(response, answerBytesMax, failed, (text) =>
        resolve({ ok: true, value: { status: response.statusCode ?? 0, body: text } }),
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
