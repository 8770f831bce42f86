import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { formatHostPort } from '../../base/network.ts';
import type { AdminConfig, OtherProcess } from '../config/config.ts';
import { adminLimits } from './limits.ts';
import { Access, type Rejection, type Right } from './access.ts';
import { challengeHeader, fetchAdmin, proofFor, type GeneratedToken } from './generated-token.ts';
import type { Metrics } from './metrics/metrics.ts';
import {
  adminRequest,
  BodyTooLarge,
  isForReaders,
  json,
  type AdminRequest,
  type Answer,
  type AuditLog,
  type Route,
} from './route.ts';
import { type AdminSource, floatingUnreadyReasons, unreadyReasons } from './status.ts';
import { loadDashboard, loadMetrics, loadOpenApi } from './later-code.ts';

const { createServer } = process.getBuiltinModule('node:http');

/*
 * The admin server is the HTTP interface for operators, orchestrators and the `sailring` commands. It serves health
 * probes, status, Prometheus metrics, a dashboard, and routes that change the peer or the cluster state.
 *
 * It runs on `node:http` with its own port and limits, separate from the HTTP proxy. Each feature contributes routes
 * from a `*-pages.ts` file, which depends on a small source interface that `peer/` implements. The response types are
 * inferred from the zod schemas in `openapi/shapes.ts`. Those schemas, the dashboard and the metrics code are loaded on
 * first use to keep start-up fast, so other files import them as types only.
 *
 * Every route except `/livez` and `/readyz` passes the access check in `access.ts`, and every change is written to the
 * audit log. A handler that throws produces a 500 response and a log line, and does not affect traffic.
 */

/** A change of the peer's own status, named like its route. */
type LifeStep = 'drain' | 'undrain' | 'handover';

class TokenReplaced extends Error implements Rejection {
  readonly status = 401;
  override readonly message = 'the bearer token is no longer valid';
}

/** Serves the built-in routes, the dashboard and the routes of `source`. */
export class AdminServer {
  #config: AdminConfig;
  readonly #source: AdminSource;
  readonly #audit: AuditLog;
  readonly #ownToken: GeneratedToken;
  #opened: Promise<void> | undefined;
  readonly #routes: readonly Route[];
  #metrics: Promise<Metrics> | undefined;
  #server: Server | undefined;

  /** @param generated the token that applies if the configuration has none */
  constructor(
    config: AdminConfig,
    source: AdminSource,
    audit: AuditLog,
    generated: GeneratedToken,
  ) {
    this.#config = config;
    this.#source = source;
    this.#audit = audit;
    this.#ownToken = generated;
    this.#routes = [
      { method: 'GET', path: '/livez', isOpen: true, serve: () => json(200, { live: true }) },
      {
        method: 'GET',
        path: '/readyz',
        isOpen: true,
        serve: (request) => this.#readiness(request),
      },
      { method: 'GET', path: '/status', serve: () => this.#status() },
      { method: 'GET', path: '/metrics', serve: () => this.#metricsPage() },
      { method: 'GET', path: '/openapi.json', serve: () => this.#description() },
      this.#movePage('drain'),
      this.#movePage('undrain'),
      this.#movePage('handover'),
      ...source.routes,
      { method: 'GET', path: '/', serve: (request) => this.#dashboard('show', request) },
      // The read-only token may submit the dashboard's query forms. The dashboard rejects its attempts to change state.
      {
        method: 'POST',
        path: '/',
        isReading: true,
        serve: (request) => this.#dashboard('submit', request),
      },
    ];
  }

  get #generated(): GeneratedToken | undefined {
    return this.#config.token === undefined ? this.#ownToken : undefined;
  }

  get #access(): Access {
    return new Access(this.#config, this.#generated, () => this.#source.nextToken?.());
  }

  /** Applies the tokens of a reloaded configuration at once, and resolves when a generated token has its file. */
  async setTokens(config: AdminConfig): Promise<void> {
    this.#config = config;
    await (this.#opened ??= this.#generated?.open());
  }

  /** Starts listening and returns `host:port`. Rejects with the system error if the address cannot be bound. */
  async start(): Promise<string> {
    await this.setTokens(this.#config);
    const server = createServer(
      {
        maxHeaderSize: adminLimits.headerBytesMax,
        headersTimeout: adminLimits.requestTimeoutMs,
        requestTimeout: adminLimits.requestTimeoutMs,
        keepAliveTimeout: adminLimits.idleTimeoutMs,
        connectionsCheckingInterval: adminLimits.requestTimeoutMs,
      },
      (request, response) => {
        void this.#answer(request, response);
      },
    );
    server.maxConnections = adminLimits.connectionsMax;
    const { address, port } = this.#config.listen;
    server.listen({ host: address, port });
    await once(server, 'listening');
    server.on('error', (error) => {
      this.#source.counters.count('admin_requests', 'accept_failed');
      this.#audit(`admin: a connection could not be accepted: ${error.message}`);
    });
    this.#server = server;
    return formatHostPort(address, (server.address() as AddressInfo).port);
  }

  async stop(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    const closed = server && once(server, 'close');
    server?.close();
    server?.closeAllConnections();
    await Promise.all([closed, this.#ownToken.close()]);
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    let answer: Answer;
    try {
      answer = await this.#route(request);
    } catch (error) {
      answer = this.#failed(request, error);
    }
    // Discard any unread body, so that the connection can be reused.
    request.resume();
    response.writeHead(answer.status, {
      'content-type': answer.type,
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      ...answer.headers,
    });
    if (request.method === 'HEAD') return void response.end();
    for (const piece of answer.pieces ?? []) {
      if (response.destroyed) return;
      response.write(piece);
      await nextTurn();
    }
    response.end(answer.body);
  }

  #failed(request: IncomingMessage, error: unknown): Answer {
    if (error instanceof TokenReplaced) return this.#rejected(request, error);
    if (error instanceof BodyTooLarge) {
      this.#source.counters.count('admin_requests', 'refused_413');
      return { ...json(413, { error: error.message }), headers: { connection: 'close' } };
    }
    this.#source.counters.count('admin_requests', 'defect');
    this.#audit(`admin: ${String(request.url)} failed: ${String(error)}`);
    return json(500, { error: 'internal error; see the log of the peer' });
  }

  #route(request: IncomingMessage): Answer | Promise<Answer> {
    this.#access.takeTokenFromPath(request);
    const path = (request.url ?? '').split('?', 1)[0]!;
    const pages = this.#routes.filter((route) => isAt(route, path));
    const rejection = this.#access.check(request, rightFor(request, pages));
    if (rejection !== undefined && !pages.some(({ isOpen }) => isOpen === true))
      return this.#publicPart(request, pages, rejection) ?? this.#rejected(request, rejection);
    if (pages.length === 0) {
      const all = new Set(this.#routes.map((route) => route.path));
      return json(404, { error: 'unknown path', pages: [...all] });
    }
    const method = request.method === 'HEAD' ? 'GET' : request.method;
    const page = pages.find((route) => route.method === method);
    if (page !== undefined) return this.#serve(page, request, rejection === undefined);
    const allowed = pages.flatMap((route) =>
      route.method === 'GET' ? ['GET', 'HEAD'] : route.method,
    );
    const headers = { allow: allowed.join(', ') };
    return { ...json(405, { error: `method not allowed; use ${headers.allow}` }), headers };
  }

  /** A command gets the rejection instead, because that is how it finds the token. */
  #publicPart(
    request: IncomingMessage,
    pages: readonly Route[],
    { message }: Rejection,
  ): Promise<Answer> | undefined {
    const { method, url, headers } = request;
    const isGuest = (headers[challengeHeader] ?? headers.authorization) === undefined;
    if (!isGuest || this.#access.check(request, 'public') !== undefined) return undefined;
    const page = pages.find((route) => route.method === method && route.path === url);
    return page?.publicPart?.().then((part) => json(200, { ...part, withheld: message }));
  }

  #rejected(request: IncomingMessage, { status, message }: Rejection): Answer {
    const proof =
      status === 401 ? this.#generated && proofFor(request, this.#generated) : undefined;
    const { [challengeHeader]: challenge, authorization } = request.headers;
    // A command's first request only asks for the proof, so its rejection is no failure.
    if (proof === undefined || challenge === undefined || authorization !== undefined)
      this.#source.counters.count('admin_requests', `refused_${status}`);
    const headers = status === 401 ? { 'www-authenticate': challengeTo(request), ...proof } : {};
    return { ...json(status, { error: message }), headers };
  }

  async #serve(page: Route, request: IncomingMessage, maySeeAll: boolean): Promise<Answer> {
    const mayChange = this.#access.check(request, 'change') === undefined;
    const tokenFile = mayChange ? undefined : this.#generated?.file;
    const parsed = adminRequest(request, page.path, { maySeeAll, mayChange, tokenFile });
    const formerToken = this.#config.token;
    // A client can hold back its body until a reload has replaced its token.
    const body: AdminRequest['body'] = async (bytesMax) => {
      const text = await parsed.body(bytesMax);
      if (this.#access.check(request, mayChange ? 'change' : 'read') !== undefined)
        throw new TokenReplaced();
      return text;
    };
    const answer = await page.serve({ ...parsed, body });
    const { others = [] } = this.#source;
    const isDone = page.isForEach !== true || answer.status >= 300;
    if (isDone || others.length === 0 || !isFromClient(request)) return answer;
    const token = this.#config.token ?? formerToken;
    const failures = await forwardToWorkers(others, request, token, await parsed.body());
    if (failures.length === 0) return answer;
    const error = `applied in this worker process, but failed in ${failures.join(', ')}`;
    this.#audit(`admin: ${page.path}: ${error}`);
    return json(502, { error });
  }

  /**
   * Builds the response to the readiness probe. Only authorised clients also get the peer's warnings, because warnings
   * contain addresses and file names.
   */
  async #readiness({ maySeeAll, query, by }: AdminRequest): Promise<Answer> {
    const status = this.#source.status();
    const isForFloating = query.get('for') === 'floating';
    if (isForFloating) this.#source.floatingChecked?.();
    const reasons = isForFloating ? floatingUnreadyReasons(status) : unreadyReasons(status);
    const isReady = reasons.length === 0;
    this.#source.readinessChecked?.(by, isReady);
    const warnings = maySeeAll ? { warnings: await this.#warnings() } : {};
    return json(isReady ? 200 : 503, { ready: isReady, reasons, ...warnings });
  }

  async #warnings(): Promise<readonly string[]> {
    return (await this.#source.warnings?.()) ?? [];
  }

  async #status(): Promise<Answer> {
    const warnings = await this.#warnings();
    const status = this.#source.status();
    const instances = status.members
      .filter((member) => member.state === 'alive' || member.state === 'suspect')
      .map(({ name, status: instanceStatus, weight }) => ({
        name,
        status: instanceStatus,
        weight,
      }));
    const counters: Record<string, Record<string, number>> = {};
    for (const [name, reasons] of this.#source.counters.entries())
      counters[name] = Object.fromEntries(reasons);
    const { addresses, ...rest } = status;
    return json(200, {
      ...rest,
      warnings,
      addresses,
      reasons: unreadyReasons(status),
      instances,
      counters,
    });
  }

  async #metricsPage(): Promise<Answer> {
    // Load the metrics code on the first scrape to keep start-up fast.
    this.#metrics ??= loadMetrics().then(({ createMetrics }) => createMetrics(this.#source));
    const metrics = await this.#metrics;
    return { status: 200, type: metrics.contentType, pieces: await metrics.page(), body: '' };
  }

  async #description(): Promise<Answer> {
    const { openApiDocument } = await loadOpenApi();
    return json(200, openApiDocument());
  }

  async #dashboard(action: 'show' | 'submit', request: AdminRequest): Promise<Answer> {
    const { Dashboard } = await loadDashboard();
    return new Dashboard(this.#source, request)[action]();
  }

  #movePage(step: LifeStep): Route {
    const serve = ({ by }: AdminRequest): Answer => this.#move(step, by);
    return { method: 'POST', path: `/${step}`, isForEach: true, serve };
  }

  #move(step: LifeStep, by: string): Answer {
    this.#audit(`admin: ${step} requested by ${by}`);
    this.#source.counters.count('admin_requests', step);
    const obstacle = this.#source[step]();
    if (typeof obstacle === 'string') {
      const error = `no handover is possible, because ${obstacle}; SIGTERM will drain the instance instead`;
      return json(409, { error });
    }
    return json(202, { state: this.#source.status().state });
  }
}

/** Browsers get a Basic challenge, so that they prompt for the token as the password. The user name is ignored. */
function challengeTo({ headers: { accept = '' } }: IncomingMessage): string {
  return accept.includes('text/html') ? 'Basic realm="Sailring", charset="UTF-8"' : 'Bearer';
}

function rightFor({ method, url = '' }: IncomingMessage, pages: readonly Route[]): Right {
  if (method === 'POST' && url.split('?', 1)[0] === '/reload') return 'reload';
  if (method !== 'GET' && method !== 'HEAD')
    return pages.some((page) => page.method === method && isForReaders(page)) ? 'read' : 'change';
  // Only the dashboard's overview is public, so a browser asks for the token when it opens another tab.
  const isOtherTab = url.startsWith('/?') && url !== '/?part=live';
  return isOtherTab || pages.some(({ isPrivate }) => isPrivate === true) ? 'read' : 'public';
}

function isAt(route: Route, path: string): boolean {
  const isFolder = route.path.endsWith('/') && route.path !== '/';
  return isFolder ? path.startsWith(route.path) : path === route.path;
}

/** This header marks a request that one worker process forwarded to another, so that it is not forwarded again. */
const forwardedHeader = 'sailring-passed-on';

/** Returns whether a request comes from a client and not from another worker process of this peer. */
function isFromClient({ headers }: IncomingMessage): boolean {
  return headers[forwardedHeader] === undefined;
}

/**
 * Forwards a request to the other worker processes of this peer.
 *
 * @returns the name and error of each process that failed
 */
async function forwardToWorkers(
  others: readonly OtherProcess[],
  { method, url }: IncomingMessage,
  token: string | undefined,
  body: string,
): Promise<readonly string[]> {
  const forwarded = others.map(async ({ name, admin }) => {
    try {
      const answer = await fetchAdmin(`http://${admin}${url}`, {
        method: method!,
        headers: {
          [forwardedHeader]: '1',
          ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
        },
        ...(body === '' ? {} : { body }),
        signal: AbortSignal.timeout(adminLimits.requestTimeoutMs),
      });
      const text = await answer.text();
      return answer.ok ? [] : [`${name} (${text.trimEnd()})`];
    } catch {
      return [`${name} (no response from its admin server at ${admin})`];
    }
  });
  return (await Promise.all(forwarded)).flat();
}
