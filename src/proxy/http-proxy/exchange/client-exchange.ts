import { isOptionalPool } from '../../../cluster/view/index.ts';
import {
  asksForConnectionLogin,
  endToEndTrailers,
  grpcStatusIn,
  grpcUnavailable,
  hasGrpcType,
  HeaderBlock,
  type HeaderList,
  type ReceivedRequest,
  type ResetCode,
  type ResponseHead,
  upgradedRequest,
} from '../../../protocol/http/index.ts';
import type { BodyReader } from '../issuers/body-reader.ts';
import type { HttpDecision } from '../pipeline.ts';
import type { HttpAttempts } from '../attempts.ts';
import { kindOpenedBy } from '../long-connection.ts';
import { ownHead, type OwnResponse, returnHead } from '../return-head.ts';
import { denials, type HttpDenial } from '../access-control.ts';
import type { HttpRemote } from '../forward.ts';
import type { StageChanges, StageVerdict } from '../stage.ts';
import type { BodyKeySearch, KeyedRequest } from './body-key-search.ts';
import type { HttpEnd } from '../../../observability/diagnostics/logs/http-access-log.ts';
import { DeferredRouting, type RoutingOwner } from './deferred-routing.ts';
import { Delivery, type DeliveryOwner } from './delivery.ts';
import {
  continueHead,
  errorResponse,
  redirectResponse,
  statusOfReset,
  textResponse,
} from './error-response.ts';
import type { ExchangeObserver } from './observer.ts';
import type { ClientWriter, ExchangeHost, HttpTimeouts } from './ports.ts';

/*
 * Proxies one HTTP request at the ingress peer, for both HTTP/1.1 and HTTP/2 clients.
 *
 * 1. `start` asks the pipeline where the request goes, if necessary after a deciding stage, an ENUM lookup, a query to
 *    the other peers or a search of the body (deferred-routing.ts).
 * 2. The delivery tries the candidate instances in order, and retries the request if it may (delivery.ts).
 * 3. `requestData` and `requestEnd` stream the request body to the server, and `head`, `data` and `end` stream the
 *    response to the client, both with back-pressure. After a 101 response, the same methods carry the tunnel.
 *
 * If all attempts fail, the peer responds with 502, 503 or 504, or uses the configured fallback. If the response has
 * already begun, the connection or stream is reset, so that the client cannot mistake it for a complete response.
 *
 * The exchange reports each event to its observer, which keeps the windows, the trace and the access log.
 */

const statusOfDecision = {
  forbidden: 403,
  'bad-request': 400,
  options: 200,
} as const;

/** The label under which each end of a tunnel is counted. Each opened tunnel is counted exactly once. */
const tunnelEnds = {
  completed: 'closed',
  'client-gone': 'aborted',
  broken: 'broken',
  idle: 'idle',
};

const twoKeys: HttpDenial = { kind: 'denied', reason: 'routing-key' };

function deadlineOf({ requestMs }: HttpTimeouts, nowMs: number): number {
  return requestMs === 0 ? Infinity : nowMs + requestMs;
}

/** One request and its response, from the routing decision to the last byte. */
export class ClientExchange implements DeliveryOwner, RoutingOwner {
  request: KeyedRequest;
  isOver = false;
  isTunnel = false;
  readonly #host: ExchangeHost;
  #remote: HttpRemote;
  readonly #writer: ClientWriter;
  readonly #observer: ExchangeObserver;
  readonly #delivery: Delivery;
  #deferred: DeferredRouting | undefined;
  #deadlineMs: number;
  /** Whether the server has closed its direction of the tunnel. */
  #hasResponseEnded = false;
  #isGrpcResponse = false;
  /** The readers that search the response body for session IDs. */
  #idReaders: readonly BodyReader[] | undefined;
  /** The number of body bytes that the client may still send; undefined if there is no limit. */
  #bodyBytesLeft: number | undefined;

  /** @param timeouts the timeouts of the request's context root, if it has any */
  constructor(
    request: ReceivedRequest,
    host: ExchangeHost,
    writer: ClientWriter,
    timeouts: HttpTimeouts = host.context.timeouts,
  ) {
    this.request = request;
    this.#host = host;
    this.#writer = writer;
    const { nowMs, retries, pipeline, rules } = host.context;
    this.#remote = rules === undefined ? host.remote : rules(host.remote, request);
    this.#observer = pipeline.observer(request, this.#remote);
    this.#delivery = new Delivery(this, host, this.#observer);
    this.#deadlineMs = deadlineOf(timeouts, nowMs);
    retries.countRequest(nowMs);
  }

  /** Whether the final response headers have been written. */
  get hasResponse(): boolean {
    return this.#writer.isStarted;
  }

  // --- Routing

  /** Makes the routing decision and starts the first attempt. */
  start(): void {
    const { pipeline } = this.#host.context;
    const own = pipeline.stageResponse(this.request);
    if (own !== undefined) return this.#respond(textResponse(own.status, own.text));
    const admitted = pipeline.admit(this.request, this.#remote);
    if (typeof admitted === 'object') return this.#deny(admitted);
    this.#bodyBytesLeft = admitted;
    const stage = pipeline.decidingStageFor(this.request, this.#remote);
    if (stage === undefined) this.decide();
    else this.#defer().consult(stage, this.request, this.#remote);
  }

  stageDecided(verdict: StageVerdict): void {
    this.#observer.stageDecided(verdict.summary);
    switch (verdict.kind) {
      case 'unchanged':
        return this.decide();
      case 'changes':
        return this.#change(verdict);
      case 'response':
        this.#observer.isCounted = false;
        return this.#respond(verdict.response, 'cancelled', verdict.cause);
      case 'failure':
        return this.#rejectQuietly(verdict.status, verdict.cause);
      case 'denied':
        return this.#deny(verdict);
    }
  }

  /** A new target selects the context root again, with its header rules, timeouts and access rules. */
  #change({ request, decided }: StageChanges): void {
    const { pipeline, rules, nowMs } = this.#host.context;
    const former = this.request;
    const isRetargeted = request.target !== former.target;
    const remote = isRetargeted ? rules?.(this.#host.remote, request) : undefined;
    this.request = request;
    this.#remote = { ...(remote ?? this.#remote), decided };
    this.#observer.changed(this.#remote);
    if (isRetargeted) {
      const admitted = pipeline.admit({ ...former, target: request.target }, this.#remote, former);
      if (typeof admitted === 'object') return this.#deny(admitted);
      if (admitted !== undefined)
        this.#bodyBytesLeft = Math.min(admitted, this.#bodyBytesLeft ?? Infinity);
      this.#deadlineMs = deadlineOf(this.#host.retargeted(request), nowMs);
    }
    this.decide();
  }

  decide(): void {
    if (this.isOver) return;
    const { pipeline } = this.#host.context;
    this.#follow(pipeline.decide(this.request, this.#remote, this.#deferred?.hasQueriedIssuer));
  }

  #follow(decision: HttpDecision): void {
    switch (decision.kind) {
      case 'route':
        this.#delivery.sendToInstances(decision);
        return;
      case 'pending':
      case 'asking':
        this.#defer().lookUp(decision);
        return;
      case 'reading':
        this.#beginSearch(decision);
        return;
      case 'denied':
        this.#deny(decision);
        return;
      case 'unavailable':
        this.#rejectAsUnavailable(decision.isOptional);
        return;
      case 'redirect':
        this.#respond(redirectResponse(decision));
        return;
      case 'elsewhere':
        this.#delivery.sendToFallback(decision);
        return;
      case 'unknown-pool':
        this.#rejectQuietly(404, 'unknown-pool');
        return;
      default:
        this.fail(statusOfDecision[decision.kind]);
    }
  }

  #defer(): DeferredRouting {
    return (this.#deferred ??= new DeferredRouting(this, this.#host, this.#remote.address));
  }

  #beginSearch(search: BodyKeySearch): void {
    this.#defer().beginSearch(search);
    if (this.#delivery.body.isComplete || !search.mayWait) return this.#defer().endSearch();
    if (this.request.expectation === 'continue') this.#writer.interim(continueHead);
    this.#host.routed();
  }

  /** Routes the request with its `bodyKey`. The bytes that the search has read wait for the first attempt. */
  bodySearched(request: KeyedRequest, body: Buffer): void {
    this.request = request;
    if (body.length > 0) this.#delivery.body.data(body, false);
    this.#host.holdBody(true);
    this.decide();
  }

  /** Uses the fallback or responds with an error, because no candidate has accepted the request. */
  undelivered({ route, isUntouched, latestFailure }: HttpAttempts): void {
    if (isUntouched && isOptionalPool(route.view, route.pool))
      return this.#rejectAsUnavailable(true);
    const resort = isUntouched
      ? this.#host.context.pipeline.whenAllRejected(this.request, route)
      : undefined;
    if (resort !== undefined) return this.#follow(resort);
    // A pool whose servers all refuse the connection has no usable instance.
    const isPoolDown = isUntouched && route.view.pools !== undefined;
    this.fail(latestFailure === undefined || isPoolDown ? 503 : statusOfReset[latestFailure]);
  }

  // --- The request body

  /** Forwards a chunk of the request body. */
  requestData(chunk: Buffer): void {
    if (this.isOver) return;
    this.#observer.requestData(chunk.length);
    if (this.#bodyBytesLeft !== undefined && (this.#bodyBytesLeft -= chunk.length) < 0)
      return this.#deny({ kind: 'denied', reason: 'body-size' });
    if (this.#deferred?.isSearching === true) this.#deferred.searchChunk(chunk);
    else if (this.request.bodyCheck?.piece(chunk) === false) return this.#deny(twoKeys);
    else this.#delivery.requestData(chunk);
    this.#host.context.passed(chunk.length);
  }

  /** Forwards the end of the request body. */
  requestEnd(trailers: HeaderList): void {
    if (this.isOver) return;
    if (this.request.bodyCheck?.end() === false) return this.#deny(twoKeys);
    this.#delivery.requestEnd(endToEndTrailers(trailers));
    if (this.#deferred?.isSearching === true) return this.#deferred.endSearch();
    if (this.#hasResponseEnded) this.#tunnelEnded();
  }

  pause(): void {
    if (!this.isOver) this.#host.holdBody(true);
  }

  resume(): void {
    if (!this.isOver) this.#host.holdBody(false);
  }

  // --- The server's response

  head(head: ResponseHead): void {
    if (this.isOver) return;
    const isTunnel = head.status === 101;
    const isUnasked = isTunnel && this.request.framing.kind !== 'tunnel';
    const isUnclear = isTunnel !== (head.framing.kind === 'tunnel');
    if (isUnasked || isUnclear || this.#writer.isStarted) return this.fail(502, 'broken');
    this.#delivery.responseBegan();
    if (!isTunnel && head.status >= 200) this.#endDeclinedUpgrade();
    try {
      this.#writeHead(head);
    } catch (error) {
      const instance = this.#delivery.attempts?.instance;
      this.#host.context.log.error(
        { error, instance },
        'HTTP response of the instance could not be forwarded; sending 502',
      );
      this.fail(502, 'broken');
      return;
    }
    this.#host.progressed();
    this.#beginBody(head, isTunnel);
  }

  #writeHead(head: ResponseHead): void {
    if (head.status < 200 && head.status !== 101) return this.#writer.interim(head);
    const { pipeline, date } = this.#host.context;
    this.#deferred?.release();
    this.#observer.responseReceived(head.status, head.headers.get('grpc-status'));
    if (head.status >= 400) this.#delivery.poll?.ended(false);
    this.#decidePersistence(asksForConnectionLogin(head.status, head.headers));
    const { attempts } = this.#delivery;
    const returned = returnHead(head, this.request, this.#remote, attempts?.route);
    let cookies = HeaderBlock.empty;
    if (attempts !== undefined) {
      const { route, instance } = attempts;
      cookies = pipeline.responseCookies(route, instance, head, returned);
      this.#idReaders = pipeline.issuedIds.readers(instance, this.request, head, route.pool);
    }
    this.#writer.head(returned, cookies, date);
    this.#observer.responseSent(head.status);
  }

  /**
   * Decides whether the connection stays open after this response.
   * @param isLoggingIn whether connection-based authentication is in progress, which a new connection would restart
   */
  #decidePersistence(isLoggingIn = false): void {
    // A client that is still waiting for 100 Continue may or may not send its body, so the framing is uncertain.
    const mayComeLater = this.request.expectation === 'continue' && !this.#delivery.body.hasBegun;
    const isLeaving = this.#host.context.isDraining && !isLoggingIn;
    if (mayComeLater || isLeaving) this.#writer.isPersistent = false;
  }

  /** Opens the tunnel or event stream that follows the response headers, if there is one. */
  #beginBody(head: ResponseHead, isTunnel: boolean): void {
    if (isTunnel) this.#beginTunnel();
    this.#isGrpcResponse = this.request.method === 'POST' && hasGrpcType(head);
    const kind = kindOpenedBy(head, this.request.method);
    if (kind !== undefined) this.#delivery.openConnection(kind, head);
    if (isTunnel) this.#releaseRequest();
  }

  data(chunk: Uint8Array): void {
    if (this.isOver) return;
    if (this.#idReaders !== undefined) for (const reader of this.#idReaders) reader.piece(chunk);
    if (this.#delivery.connection === undefined) this.write(chunk);
    else this.#delivery.connection.data(chunk);
  }

  write(chunk: Uint8Array): void {
    this.#observer.responseData(chunk.length);
    if (!this.#writer.isStarted || !this.#writer.data(chunk)) this.fail(502, 'broken');
    this.#host.context.passed(chunk.length);
  }

  /** Pauses the response when the send buffer to the client is full, and resumes it when the buffer has room again. */
  clientFull(isFull: boolean): void {
    if (this.#hasResponseEnded) return;
    if (isFull) this.#delivery.serving?.pause();
    else this.#delivery.serving?.resume();
  }

  end(trailers: HeaderList): void {
    if (this.isOver) return;
    if (this.#idReaders !== undefined) for (const reader of this.#idReaders) reader.end();
    if (trailers.length > 0) this.#observer.trailersReceived(grpcStatusIn(trailers));
    this.#delivery.connection?.ended();
    if (!this.#writer.isStarted || !this.#writer.end(trailers)) return this.fail(502, 'broken');
    if (this.isTunnel) {
      this.#hasResponseEnded = true;
      if (this.#delivery.body.isComplete) this.#tunnelEnded();
      else this.#host.responseEnded();
      return;
    }
    this.#delivery.poll?.ended(true);
    this.#finish('completed');
    if (!this.#delivery.body.isComplete) this.#delivery.release('cancelled');
    this.#host.answered(this.#writer.isPersistent);
  }

  reset(code: ResetCode): void {
    if (!this.isOver) this.#delivery.attemptFailed(code);
  }

  // --- Tunnels

  #beginTunnel(): void {
    this.isTunnel = true;
    this.#deadlineMs = Infinity;
    this.#bodyBytesLeft = undefined;
    this.#host.context.counters.count('http_tunnels', 'opened');
    if (this.#delivery.serving !== undefined) this.#host.tunnelled();
  }

  /** Frees the state for routing and retries, which an open tunnel does not need. */
  #releaseRequest(): void {
    this.#deferred = undefined;
    this.#delivery.forgetRoute();
    this.#observer.releaseRequest(this.#host.remote);
    this.request = upgradedRequest;
    this.#remote = this.#host.remote;
  }

  /** Ends the request body of an upgrade request that got a response other than 101. */
  #endDeclinedUpgrade(): void {
    if (this.request.framing.kind !== 'tunnel' || this.isTunnel) return;
    this.#delivery.body.end([]);
    this.#delivery.serving?.end([]);
  }

  #tunnelEnded(): void {
    if (this.isOver) return;
    this.#finish('completed');
    this.#host.answered(false);
  }

  /** Ends a tunnel that has reached its idle timeout. */
  idle(): void {
    if (this.isOver) return;
    this.#finish('idle');
    this.#delivery.release('timeout');
  }

  // --- Failures and the peer's own responses

  /** Enforces the overall request timeout, and ends the wait for a server that is down. Called periodically. */
  sweep(): void {
    if (!this.isOver && this.#delivery.isStranded()) {
      this.#delivery.serving?.reset('cancelled');
      this.reset('broken');
    }
    if (this.isOver || this.#host.context.nowMs < this.#deadlineMs) return;
    this.#host.context.counters.count('http_timeouts', 'request');
    this.fail(504, 'timeout');
  }

  /** Cancels the exchange without a response, because the client disconnected or violated the framing. */
  abort(): void {
    if (this.isOver) return;
    this.#finish('client-gone');
    this.#host.context.counters.count('http_aborts', 'client');
    this.#delivery.release('cancelled');
  }

  /** Catches internal errors in steps that are not called from the client's connection, and responds with 500. */
  guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#host.context.counters.count('http_defects', 'request');
      this.#host.context.log.error({ error }, 'HTTP request failed');
      this.fail(500, 'broken');
    }
  }

  /** Ends the exchange with a locally generated response, or aborts it if the response has already begun. */
  fail(status: number, code: ResetCode = 'cancelled'): void {
    if (this.isOver) return;
    const { context, remote } = this.#host;
    if (status >= 400 && !this.isTunnel) {
      context.counters.count('http_errors', String(status));
      if (status >= 500)
        context.log.warn({ status, client: remote.address }, 'HTTP request failed');
    }
    if (!this.#writer.isStarted) {
      this.#respond(errorResponse(status, context.pipeline.retryAfterSeconds), code);
      return;
    }
    // A gRPC client reports a reset as INTERNAL, which it does not retry.
    const hasLostGrpcServer = this.#isGrpcResponse && this.#delivery.serving === undefined;
    this.#finish('broken');
    this.#delivery.release(code);
    if (
      hasLostGrpcServer &&
      this.#writer.end(grpcUnavailable('the server did not complete the call'))
    )
      this.#host.answered(this.#writer.isPersistent);
    else this.#host.broken();
  }

  #deny({ reason, retryAfterSeconds = 0 }: HttpDenial): void {
    const { status, cause } = denials[reason];
    const { counters } = this.#host.context;
    counters.count('http_denied', reason);
    if (this.hasResponse) return this.fail(status);
    counters.count('http_errors', String(status));
    this.#respond(errorResponse(status, retryAfterSeconds, cause), 'cancelled', `denied-${reason}`);
  }

  /** Responds with 503. For an optional pool that is no failure, so it must raise no alarm. */
  #rejectAsUnavailable(isOptional?: boolean): void {
    if (isOptional !== true || this.isOver) return this.fail(503);
    this.#observer.isCounted = false;
    this.#rejectQuietly(503, 'optional-pool');
  }

  /** Responds with an error that is only counted and traced, because a log line for each would flood the log. */
  #rejectQuietly(status: number, cause: string): void {
    const { counters, pipeline } = this.#host.context;
    counters.count('http_errors', String(status));
    this.#respond(errorResponse(status, pipeline.retryAfterSeconds), 'cancelled', cause);
  }

  #respond({ head, body }: OwnResponse, code: ResetCode = 'cancelled', cause = ''): void {
    this.#observer.respondedLocally(head.status, body.length, cause);
    this.#finish('completed');
    this.#delivery.release(code);
    this.#endDeclinedUpgrade();
    this.#decidePersistence();
    if (!this.#delivery.body.isComplete) this.#writer.isPersistent = false;
    this.#writer.head(ownHead(head, this.#remote), HeaderBlock.empty, this.#host.context.date);
    this.#writer.data(body);
    this.#writer.end([]);
    this.#host.answered(this.#writer.isPersistent);
  }

  #finish(end: HttpEnd): void {
    this.isOver = true;
    this.#deferred?.release();
    this.#delivery.poll?.ended(false);
    this.#delivery.stopWaiting();
    this.#observer.ended(end);
    if (this.isTunnel) this.#host.context.counters.count('http_tunnels', tunnelEnds[end]);
  }
}
