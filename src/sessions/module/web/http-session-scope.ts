import type { KeyDigest } from '../../../base/key-digest.ts';
import { moduleCookieField, moduleSessionOf } from '../../../proxy/http-proxy/module-cookie.ts';
import { InstanceFullError } from '../../replication/store.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';
import { closeUnread } from './embedded-body.ts';
import type { EmbeddedHttpRequest, EmbeddedHttpResponse, Session } from '../interface.ts';
import type { RequestFence } from '../request-fence.ts';
import { plainResponse } from './plain-response.ts';

/** The handler has run, so the ingress peer must not repeat the request, as it would after a reset. */
const moved = plainResponse(
  503,
  'The session moved to another instance during this request, whose changes may be lost',
  [['Retry-After', '1']],
);

const full = plainResponse(
  503,
  'This instance has reached its limit on the number or size of sessions',
  [['Retry-After', '5']],
);

/** A request without the members that its {@link HttpSessionScope} adds. */
export type UnscopedRequest = Omit<EmbeddedHttpRequest, 'session' | 'isInternal'>;

interface Routing {
  /** The digest of the request's routing key, or an empty string if it has none. */
  readonly key: KeyDigest;
  readonly pool: string;
  readonly isInternal: boolean;
}

/** Gives one HTTP request access to its session, which is opened only if the handler uses it. */
export class HttpSessionScope {
  readonly #dialogs: StoredDialogs;
  readonly #newToken: () => string;
  readonly #pool: string;
  readonly #isInternal: boolean;
  readonly #fence: RequestFence;
  #key: KeyDigest;
  /** The secret of the new session cookie, if the request had no routing key and the handler used the session. */
  #cookie: string | undefined;
  #session: Session | undefined;

  constructor({ key, pool, isInternal }: Routing, dialogs: StoredDialogs, newToken: () => string) {
    this.#isInternal = isInternal;
    this.#pool = pool;
    this.#key = key;
    this.#fence = dialogs.fence(key);
    dialogs.claim(key);
    this.#dialogs = dialogs;
    this.#newToken = newToken;
  }

  /** The digest of the request's routing key, or an empty string if it has none yet. */
  get key(): KeyDigest {
    return this.#key;
  }

  /** Returns the key under which the request's WebSocket is listed. Clients without a routing key must not share one. */
  socketKey(): KeyDigest {
    this.#opened();
    return this.#key;
  }

  /** Runs the handler and delays its response until the session's changes have been replicated. */
  async serve(
    request: UnscopedRequest,
    handler: (request: EmbeddedHttpRequest) => EmbeddedHttpResponse | Promise<EmbeddedHttpResponse>,
  ): Promise<EmbeddedHttpResponse> {
    const openSession = (): Session => this.#opened();
    const response = await this.#unlessFull(() =>
      handler({
        ...request,
        isInternal: this.#isInternal,
        get session() {
          return openSession();
        },
      }),
    );
    // The client of a connection has no reason to come back with its cookie while that is open.
    if (this.#cookie !== undefined && opensConnection(response)) this.#dialogs.claim(this.#key);
    if (this.#session === undefined && !this.#fence.maySeeWrites) return response;
    if (this.#session !== undefined) this.#dialogs.settle(this.#key);
    const isKept = await new Promise<boolean>((resolve) => this.#fence.settle(this.#key, resolve));
    if (!isKept) return closeUnread(response.body).then(() => moved);
    const cookie = this.#dialogs.hasSession(this.#key) ? this.#cookie : undefined;
    return cookie === undefined ? response : withCookie(response, cookie);
  }

  /** Responds with 503 if the handler fails because the instance is full. A framework turns that error into 500 itself. */
  async #unlessFull(
    handle: () => EmbeddedHttpResponse | Promise<EmbeddedHttpResponse>,
  ): Promise<EmbeddedHttpResponse> {
    try {
      const response = await handle();
      if (response.status !== 500 || !this.#fence.hasFoundNoRoom) return response;
      await closeUnread(response.body);
    } catch (error) {
      if (!(error instanceof InstanceFullError || this.#fence.hasFoundNoRoom)) throw error;
    }
    return full;
  }

  /**
   * Opens the session. Without a routing key it creates a cookie, which the HTTP proxy uses as the client's routing key
   * (see `module-cookie.ts`).
   */
  #opened(): Session {
    if (this.#key === '') {
      this.#cookie = this.#newToken() + this.#newToken();
      this.#key = moduleSessionOf(this.#cookie, this.#pool);
    }
    const user = this.#cookie === undefined ? 'other' : 'new-cookie';
    return (this.#session ??= this.#dialogs.session(this.#key, user, this.#fence));
  }
}

function opensConnection({ status, headers = [] }: EmbeddedHttpResponse): boolean {
  return (
    status === 101 ||
    headers.some(([name, value]) => /^content-type:text\/event-stream/iu.test(`${name}:${value}`))
  );
}

function withCookie(response: EmbeddedHttpResponse, secret: string): EmbeddedHttpResponse {
  // Our cookie goes first, because the proxy takes the first session cookie of a response as the routing key.
  return { ...response, headers: [moduleCookieField(secret), ...(response.headers ?? [])] };
}
