import type { KeyDigest } from '../base/key-digest.ts';
import { applicationCookies } from '../http-proxy/limits.ts';
import { digestInPool } from '../ring/index.ts';
import { digestOf } from '../routing/routing-key.ts';
import type { StoredDialogs } from './dialogs/stored-dialogs.ts';
import type { EmbeddedHttpRequest, EmbeddedHttpResponse, Session } from './interface.ts';

/** Gives one HTTP request access to its session, which is opened only if the handler uses it. */
export class HttpSessionScope {
  readonly #dialogs: StoredDialogs;
  readonly #newToken: () => string;
  readonly #pool: string;
  #key: KeyDigest;
  /** The new session cookie, if the request had no routing key and the handler used the session. */
  #cookie: string | undefined;
  #session: Session | undefined;

  /** @param key the digest of the request's routing key, or an empty string if it has none */
  constructor(key: KeyDigest, dialogs: StoredDialogs, newToken: () => string, pool: string) {
    this.#pool = pool;
    this.#key = key;
    this.#dialogs = dialogs;
    this.#newToken = newToken;
  }

  /** The digest of the request's routing key, or an empty string if it has none yet. */
  get key(): KeyDigest {
    return this.#key;
  }

  /** Runs the handler and delays its response until the session's changes have been replicated. */
  async serve(
    request: Omit<EmbeddedHttpRequest, 'session'>,
    handler: (request: EmbeddedHttpRequest) => EmbeddedHttpResponse | Promise<EmbeddedHttpResponse>,
  ): Promise<EmbeddedHttpResponse> {
    const openSession = (): Session => this.#opened();
    const response = await handler({
      ...request,
      get session() {
        return openSession();
      },
    });
    if (this.#session === undefined) return response;
    this.#dialogs.settle(this.#key);
    if (!this.#dialogs.hasSession(this.#key)) return response;
    await new Promise<void>((resolve) => this.#dialogs.whenReplicated(this.#key, resolve));
    return this.#cookie === undefined ? response : withCookie(response, this.#cookie);
  }

  /**
   * Opens the session. Without a routing key it creates a cookie, which the HTTP proxy uses as the client's routing key
   * (see `session-stamps.ts`).
   */
  #opened(): Session {
    if (this.#key === '') {
      this.#cookie = `${applicationCookies.moduleSession}=${this.#newToken()}${this.#newToken()}`;
      this.#key = digestInPool(digestOf(this.#cookie), this.#pool);
    }
    return (this.#session ??= this.#dialogs.session(this.#key, 'other'));
  }
}

function withCookie(response: EmbeddedHttpResponse, cookie: string): EmbeddedHttpResponse {
  const field = ['Set-Cookie', `${cookie}; Path=/; HttpOnly; SameSite=Lax`] as const;
  // Our cookie goes first, because the proxy takes the first session cookie of a response as the routing key.
  return { ...response, headers: [field, ...(response.headers ?? [])] };
}
