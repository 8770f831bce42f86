import type { Clock } from '../../../base/clock.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import { SourceQuota } from '../../../base/source-quota.ts';
import type {
  HeaderBlock,
  RequestHead,
  RequestReceiver,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { EmbeddedCalls } from '../../../sessions/module/embedded-calls.ts';
import type { EmbeddedApplication } from '../../../sessions/module/interface.ts';
import type { Gates } from '../../../sessions/module/gates.ts';
import type { StoredSessions } from '../../../sessions/module/stored-sessions.ts';
import type { ClusterView } from '../../../cluster/view/view.ts';
import { featureLevels } from '../../../cluster/features.ts';
import { speaksHttps } from '../../../proxy/http-proxy/cookie-reach.ts';
import {
  moduleCookieName,
  moduleCookieOf,
  moduleCookiesIn,
  replacedCookie,
  withoutOtherCookies,
} from '../../../proxy/http-proxy/module-cookie.ts';
import { cookieLabel, type CookieTerms } from '../../../sessions/module/web/cookie-session.ts';
import { SessionStoreError } from '../../../sessions/store/store-error.ts';
import { applicationLimits } from '../../../sessions/module/limits.ts';
import type { ModuleErrorLog } from '../../../sessions/module/module-error-log.ts';
import { serveFetch } from '../../../sessions/module/web/fetch-handler.ts';
import { HttpSessionScope } from '../../../sessions/module/web/http-session-scope.ts';
import { plainResponse } from '../../../sessions/module/web/plain-response.ts';
import { SessionSockets } from '../../../sessions/module/web/session-sockets.ts';
import { lastingKey, type Envelope } from '../../../cluster/routing/envelope.ts';
import type { BodyPacer } from './body-pacer.ts';
import {
  EmbeddedExchange,
  type EmbeddedExchangeEvents,
  type ExchangeParts,
  type HttpHandler,
} from './embedded-http.ts';
import { LargeMessages } from './large-messages.ts';
import { LeavingSockets } from './leaving-sockets.ts';

export type HttpEnvelope = Pick<
  Envelope,
  'keyDigest' | 'keyText' | 'keyHash' | 'reason' | 'pool' | 'isInternal' | 'clientAddress'
>;

export interface EmbeddedWebOptions extends Clock {
  /** These return undefined while the module does not run. */
  readonly application: () => EmbeddedApplication | undefined;
  readonly calls: () => EmbeddedCalls | undefined;
  readonly gates: Gates;
  readonly stored: StoredSessions | undefined;
  readonly clientAddressIn: (headers: HeaderBlock) => string;
  readonly view: () => Pick<ClusterView, 'level' | 'pools'>;
  readonly errors: ModuleErrorLog;
  readonly pacer: BodyPacer;
  readonly count: (reason: string) => void;
}

/** Serves the HTTP requests of an embedded module, and ends its long-lived connections when their sessions move. */
export class EmbeddedWeb {
  readonly sockets: SessionSockets = new SessionSockets();
  readonly #options: EmbeddedWebOptions;
  readonly #parts: ExchangeParts;
  /** The HTTP exchanges in progress, each with the access to its session. */
  readonly #exchanges = new Map<EmbeddedExchange, HttpSessionScope | undefined>();
  /** The HTTP requests whose handlers have not returned, and whose clients still wait. */
  readonly #handling = new Set<HttpSessionScope>();
  readonly #spareExchanges = new SourceQuota(applicationLimits.httpSpareExchanges);
  /** The keys of the sessions that have just moved away, whose connections are still to be closed. */
  readonly #moved = new Set<KeyDigest>();
  readonly #leavingSockets = new LeavingSockets();

  constructor(options: EmbeddedWebOptions) {
    const { pacer, now, schedule } = options;
    this.#options = options;
    this.#parts = { pacer, clock: { now, schedule }, largeMessages: new LargeMessages() };
  }

  get size(): number {
    return this.#exchanges.size;
  }

  serve(
    received: RequestHead,
    envelope: HttpEnvelope,
    response: ResponseReceiver,
  ): RequestReceiver {
    const { count, errors, now, view, clientAddressIn } = this.#options;
    const { clientAddress = clientAddressIn(received.headers), pool = defaultPool } = envelope;
    const scope = this.#scopeOf(received, envelope, clientAddress);
    const headers = withoutOtherCookies(received.headers, moduleCookieName(pool, view().level));
    const request = headers === received.headers ? received : { ...received, headers };
    const isCrowded = this.#exchanges.size >= applicationLimits.httpExchangesMax;
    const spare = isCrowded ? this.#spareExchanges.reserve(clientAddress) : undefined;
    const events: EmbeddedExchangeEvents = {
      count,
      gates: scope,
      failed: (error) => {
        if (error instanceof SessionStoreError) return;
        count('handler-error');
        errors.report(`the application failed on HTTP ${request.method}`, error, scope?.visit);
      },
      socketOpened: (socket) => scope && this.sockets.add(scope.socketKey(), socket),
      listenerRuns: (result) => scope && this.#leavingSockets.watch(result, scope.key, now()),
      ended: () => {
        if (scope !== undefined) this.#handling.delete(scope);
        if (this.#exchanges.delete(exchange) && spare) this.#spareExchanges.release(spare);
      },
    };
    const handler =
      isCrowded && spare === undefined
        ? this.#rejection()
        : this.#handlerOf(request, scope, events);
    const exchange: EmbeddedExchange = new EmbeddedExchange(
      request,
      response,
      handler,
      events,
      this.#parts,
    );
    this.#exchanges.set(exchange, scope);
    return exchange;
  }

  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const [exchange, scope] of this.#exchanges) {
      if (!exchange.isConnection && scope !== undefined) yield [scope.key, exchange];
    }
  }

  /** Lists the session keys of all exchanges, including WebSockets and event streams. */
  *keys(): Generator<KeyDigest> {
    for (const scope of this.#exchanges.values()) if (scope !== undefined) yield scope.key;
  }

  /** Lists the session keys of the WebSockets and event streams. */
  *connected(): Generator<KeyDigest> {
    for (const [exchange, scope] of this.#exchanges)
      if (exchange.isConnection && scope !== undefined) yield scope.key;
  }

  *handlers(): Generator<KeyDigest> {
    for (const { key } of this.#handling) yield key;
  }

  closeWebSockets(keys: ReadonlySet<KeyDigest>): ReadonlySet<KeyDigest> {
    const nowMs = this.#options.now();
    for (const [{ tunnel }, scope] of this.#exchanges) {
      if (tunnel !== undefined && scope !== undefined && keys.has(scope.key))
        this.#leavingSockets.close(tunnel, scope.key, nowMs);
    }
    return this.#leavingSockets.poll(nowMs);
  }

  /** Sessions move by the thousand, so one pass over the exchanges serves all that have moved in this turn. */
  sessionMoved(key: KeyDigest): void {
    const { schedule, now } = this.#options;
    if (this.#exchanges.size === 0 || this.#moved.add(key).size > 1) return;
    schedule(now(), () => {
      this.endConnections((each) => this.#moved.has(each));
      this.#moved.clear();
    });
  }

  /** An event stream without a routing key may carry a result, so its ingress peer decides when it ends. */
  endConnections(isSelected: (key: KeyDigest) => boolean): void {
    for (const [exchange, scope] of this.#exchanges) {
      if (scope === undefined || !isSelected(scope.key)) continue;
      if (scope.key !== '' || exchange.tunnel !== undefined) exchange.leave();
    }
  }

  stop(): void {
    for (const exchange of [...this.#exchanges.keys()]) exchange.break();
  }

  #scopeOf(
    { headers, method, target }: RequestHead,
    envelope: HttpEnvelope,
    clientAddress: string,
  ): HttpSessionScope | undefined {
    const calls = this.#options.calls();
    if (calls === undefined) return undefined;
    const { pool = defaultPool, isInternal = false, keyText: name, keyHash: hash } = envelope;
    const key = lastingKey(envelope);
    const brought =
      (name ?? hash) === undefined ? moduleCookieOf(key, headers.all('cookie'), pool) : undefined;
    const { level, pools } = this.#options.view();
    const cookie: CookieTerms | undefined =
      key !== '' && brought === undefined
        ? undefined
        : {
            brought,
            pool,
            name: moduleCookieName(pool, level),
            isHttps: speaksHttps(headers),
            mayReplace: level >= featureLevels.ownCookies,
            keepsReplaced: () =>
              pool === defaultPool &&
              pools !== undefined &&
              !moduleCookiesIn(headers.all('cookie')).some((it) => it.name === replacedCookie),
            newSecret: () => calls.newTag() + calls.newTag(),
            retired: (former) => this.sessionMoved(former),
          };
    const label = brought === undefined ? { name, hash } : cookieLabel(brought.secret, pool);
    const subject = { http: { method, target } };
    const routing = { key, label, subject, cookie, isInternal, clientAddress };
    return new HttpSessionScope(routing, this.#options, calls.dialogs);
  }

  #rejection(): HttpHandler {
    this.#options.count('exchange-limit');
    return () => plainResponse(503, 'Too many requests at once', [['Retry-After', '1']]);
  }

  /** Returns the handler for one request, or undefined while the module is not running. */
  #handlerOf(
    head: RequestHead,
    scope: HttpSessionScope | undefined,
    events: EmbeddedExchangeEvents,
  ): HttpHandler | undefined {
    const application = this.#options.application();
    if (application === undefined || scope === undefined) return undefined;
    const respond = this.#responderOf(application, head, events);
    this.#handling.add(scope);
    return (request) => scope.serve(request, respond).finally(() => this.#handling.delete(scope));
  }

  #responderOf(
    application: EmbeddedApplication,
    head: RequestHead,
    events: EmbeddedExchangeEvents,
  ): NonNullable<EmbeddedApplication['http']> {
    if (application.http !== undefined) return (request) => application.http!(request);
    // A module may keep the standard `fetch` for its own requests. As a handler, it would be an open proxy.
    if (typeof application.fetch !== 'function' || application.fetch === globalThis.fetch)
      return () => plainResponse(404, 'Not Found');
    const waitUntil = (work: Promise<unknown>): void =>
      events.listenerRuns(Promise.resolve(work).catch((error: unknown) => events.failed(error)));
    const { now, schedule, count } = this.#options;
    return (request) => serveFetch(head, request, { now, schedule, count, application, waitUntil });
  }
}
