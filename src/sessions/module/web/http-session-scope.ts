import type { KeyDigest } from '../../../base/key-digest.ts';
import { HeaderBlock } from '../../../protocol/http/index.ts';
import { suitsSharedCache } from '../../../proxy/http-proxy/shared-cache.ts';
import { InstanceFullError } from '../../replication/store.ts';
import type { KeyedSession } from '../dialogs/stored-dialog.ts';
import type { StoredDialogs } from '../dialogs/stored-dialogs.ts';
import {
  CookieSession,
  hasValidCookie,
  type CookieTerms,
  type HandlerState,
} from './cookie-session.ts';
import { closeUnread } from './embedded-body.ts';
import type { EmbeddedHttpRequest, EmbeddedHttpResponse, Session } from '../interface.ts';
import type { Outcome } from '../../store/round.ts';
import { SessionStoreError } from '../../store/store-error.ts';
import type { SessionLabel } from '../session-entries.ts';
import type { SessionParts } from '../session-view.ts';
import type { Subject, Visit } from '../visit.ts';
import { ModuleRequest, type RequestParts, type RequestScope } from './module-request.ts';
import { plainResponse } from './plain-response.ts';

/** The handler has run, so the ingress peer must not repeat the request, as it would after a reset. */
const refusals: Readonly<Record<NonNullable<Visit['refusal']>, EmbeddedHttpResponse>> = {
  conflict: plainResponse(
    503,
    'The session moved to another instance during this request, whose changes may be lost',
    [['Retry-After', '1']],
  ),
  down: plainResponse(
    503,
    "The session's database is not available, so this request's changes may be kept or lost",
    [['Retry-After', '5']],
  ),
  full: plainResponse(
    503,
    'This instance has reached its limit on the number or size of sessions',
    [['Retry-After', '5']],
  ),
};

/** The gates for what a request goes on to do after its response has begun. */
export interface ConnectionGates {
  /** Runs the code that produces the body or opens the WebSocket. */
  resume<Result>(call: () => Result): Result;
  /** Runs a listener of the WebSocket as a handler of its own. */
  listen(call: () => unknown): Promise<unknown>;
  /** Calls back when a chunk of the body, or its end, may be sent. */
  whenChunkCommitted(done: (outcome: Outcome) => void, isEvent: boolean): void;
  /** Calls back when a WebSocket message of the running code may be sent. */
  whenCommitted(done: (outcome: Outcome) => void): void;
}

type Handler = (
  request: EmbeddedHttpRequest,
) => EmbeddedHttpResponse | Promise<EmbeddedHttpResponse>;

interface Routing extends Omit<RequestScope, 'session'> {
  /** The digest of the request's routing key, or an empty string if it has none. */
  readonly key: KeyDigest;
  readonly label: SessionLabel;
  readonly subject: Subject;
  /** Undefined if the request has a routing key. */
  readonly cookie: CookieTerms | undefined;
}

/** Gives one HTTP request access to its session, which is opened only if the handler uses it. */
export class HttpSessionScope implements ConnectionGates, RequestScope {
  readonly isInternal: boolean;
  readonly clientAddress: string;
  readonly #parts: Pick<SessionParts, 'gates' | 'stored'>;
  readonly #dialogs: StoredDialogs;
  readonly #cookieTerms: CookieTerms | undefined;
  readonly #visit: Visit;
  #session: KeyedSession | undefined;
  readonly #handler: HandlerState = { hadValidCookie: false, hasEnded: false };

  constructor(
    { key, label, subject, cookie, isInternal, clientAddress }: Routing,
    parts: Pick<SessionParts, 'gates' | 'stored'>,
    dialogs: StoredDialogs,
  ) {
    this.isInternal = isInternal;
    this.clientAddress = clientAddress;
    this.#cookieTerms = cookie;
    this.#parts = parts;
    this.#visit = parts.gates.visit(key, label);
    this.#visit.subject = subject;
    this.#visit.hasClient = true;
    dialogs.claim(key);
    this.#dialogs = dialogs;
  }

  /** The digest of the request's routing key, or an empty string if it has none yet. */
  get key(): KeyDigest {
    return this.#visit.key;
  }

  get visit(): Visit {
    return this.#visit;
  }

  get session(): Session {
    return this.#opened();
  }

  /** Returns the key under which the request's WebSocket is listed. Clients without a routing key must not share one. */
  socketKey(): KeyDigest {
    const { key } = this.#opened();
    const { copy } = this.#visit;
    if (copy !== undefined) this.#parts.stored?.mark(copy);
    return key;
  }

  /** Runs the handler between the two gates. */
  serve(request: RequestParts, handler: Handler): Promise<EmbeddedHttpResponse> {
    let served: Promise<EmbeddedHttpResponse> | undefined;
    let resolveLater: ((response: Promise<EmbeddedHttpResponse>) => void) | undefined;
    this.#parts.gates.whenLoaded(this.#visit, () => {
      served = this.#serve(request, handler);
      resolveLater?.(served);
    });
    // Most handlers need not wait, and a further promise would cost them three more callbacks.
    return served ?? new Promise((resolve) => (resolveLater = resolve));
  }

  resume<Result>(call: () => Result): Result {
    return this.#parts.gates.run(this.#visit, call);
  }

  listen(call: () => unknown): Promise<unknown> {
    const { gates } = this.#parts;
    const visit = gates.visit(this.key, this.#visit.label);
    visit.subject = this.#visit.subject;
    visit.isListener = true;
    return new Promise((resolve) =>
      gates.whenLoaded(visit, () => resolve(new Promise((returned) => returned(call())))),
    ).finally(() => visit.end());
  }

  whenChunkCommitted(done: (outcome: Outcome) => void, isEvent: boolean): void {
    this.resume(() =>
      this.#parts.gates.whenSessionCommitted(this.#visit, done, isEvent ? 'event' : 'http'),
    );
  }

  whenCommitted(done: (outcome: Outcome) => void): void {
    const gate = this.#parts.gates.gateOf({ key: this.key, opener: this.#visit });
    // A handler may write just after it has sent its message.
    void Promise.resolve(done).then(gate);
  }

  async #serve(request: RequestParts, handler: Handler): Promise<EmbeddedHttpResponse> {
    const visit = this.#visit;
    if (this.#cookieTerms?.brought !== undefined)
      this.#handler.hadValidCookie = hasValidCookie(this.#dialogs, visit.key);
    try {
      const response = await this.#unlessRefused(request, handler);
      this.#handler.hasEnded = true;
      const ofCookie = this.#session instanceof CookieSession ? this.#session : undefined;
      const cookies = ofCookie?.settle(() => isCacheable(request, response)) ?? [];
      // The client of a connection has no reason to come back with its cookie while that is open.
      if (cookies.length > 0 && opensConnection(response)) this.#dialogs.claim(this.key);
      if (this.#session !== undefined) this.#dialogs.expiry.settle(this.key);
      visit.session = undefined;
      const outcome = await new Promise<Outcome>((resolve) =>
        this.#parts.gates.whenSessionCommitted(visit, resolve, 'http'),
      );
      if (outcome !== 'kept') return await closeUnread(response.body).then(() => refusals[outcome]);
      ofCookie?.committed();
      return withCookies(response, cookies);
    } finally {
      this.#handler.hasEnded = true;
      visit.end();
    }
  }

  /** Responds with 503 if the handler fails for lack of room or of its values. A framework turns that error into 500 itself. */
  async #unlessRefused(request: RequestParts, handler: Handler): Promise<EmbeddedHttpResponse> {
    const visit = this.#visit;
    try {
      const response = await handler(new ModuleRequest(request, this));
      if (response.status !== 500 || visit.refusal === undefined) return response;
      await closeUnread(response.body);
    } catch (error) {
      if (error instanceof InstanceFullError) return refusals.full;
      if (error instanceof SessionStoreError) return refusals[error.reason];
      if (visit.refusal === undefined) throw error;
    }
    return refusals[visit.refusal];
  }

  #opened(): KeyedSession {
    const visit = this.#visit;
    return (this.#session ??=
      this.#cookieTerms === undefined
        ? this.#dialogs.session(visit.key, 'other', visit)
        : new CookieSession(visit, this.#cookieTerms, this.#parts, this.#dialogs, this.#handler));
  }
}

function opensConnection({ status, headers = [] }: EmbeddedHttpResponse): boolean {
  return (
    status === 101 ||
    headers.some(([name, value]) => /^content-type:text\/event-stream/iu.test(`${name}:${value}`))
  );
}

function isCacheable(
  { head }: RequestParts,
  { status, headers = [] }: EmbeddedHttpResponse,
): boolean {
  return suitsSharedCache(head, { status, headers: HeaderBlock.of(headers) });
}

/** Our cookies go first, because the proxy takes the first session cookie of a response as the routing key. */
function withCookies(
  response: EmbeddedHttpResponse,
  cookies: ReturnType<CookieSession['settle']>,
): EmbeddedHttpResponse {
  if (cookies.length === 0) return response;
  return { ...response, headers: [...cookies, ...(response.headers ?? [])] };
}
