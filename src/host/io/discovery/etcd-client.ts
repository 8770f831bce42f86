import { createSecureContext, type SecureContext } from 'node:tls';
import { z } from 'zod';
import { readBoundedFile } from '../../config/bounded-file.ts';
import { pemFile } from '../../config/certificate-pair.ts';
import { configLimits } from '../../config/limits.ts';
import { discoveryLimits } from './limits.ts';
import type { EtcdDiscoveryConfig } from '../../config/index.ts';
import { readAnswer, type EtcdError, type EtcdOutcome } from './etcd-response.ts';
import type { Outcome } from './rendezvous.ts';
import { sendRequest } from '../single-request.ts';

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
  /** The password of the next login. A reload may replace it. */
  password: string | undefined;
  readonly #access: EtcdAccess;
  readonly #requestMs: number;
  #first = 0;
  /** The auth token. It is undefined before the login, and empty if etcd has authentication disabled. */
  #token: string | undefined;

  constructor(access: EtcdAccess, requestMs: number = discoveryLimits.etcdRequestMs) {
    this.#access = access;
    this.password = access.password;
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
    const body = { name: username, password: this.password };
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
    const response = await sendRequest(
      {
        method: 'POST',
        url: new URL(path, endpoint),
        body: JSON.stringify(body),
        headers: {
          ...(token !== '' && { authorization: token }),
          'content-type': 'application/json',
        },
        ...(credentials.value === undefined ? {} : { credentials: credentials.value }),
        timeoutMs: this.#requestMs,
        responseBytesMax: discoveryLimits.etcdAnswerBytesMax,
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
      path === undefined
        ? undefined
        : pemFile(path, await readBoundedFile(path, configLimits.pemFileBytesMax)).content;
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
