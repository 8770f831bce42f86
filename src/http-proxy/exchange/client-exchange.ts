import { isOptionalPool } from '../../cluster/view/index.ts';
import { httpLimits } from '../../http/limits.ts';
import {
  asksForConnectionLogin,
  bringsConnectionLogin,
  endToEndTrailers,
  HeaderBlock,
  type HeaderList,
  type ReceivedRequest,
  type RequestReceiver,
  type ResetCode,
  type ResponseHead,
  type ResponseReceiver,
  upgradedRequest,
} from '../../http/index.ts';
import type { BodyReader } from '../issuers/body-reader.ts';
import type { HttpDecision, HttpElsewhere } from '../pipeline.ts';
import { HttpAttempts } from '../attempts.ts';
import {
  type ConnectionKind,
  isGrpc,
  kindOpenedBy,
  type LongConnection,
} from '../long-connection.ts';
import type { Verdict, WaitingRequest } from '../link-waits.ts';
import type { Poll } from '../polled-rooms.ts';
import { mayRetry } from '../retry.ts';
import { ownHead, returnHead } from '../return-head.ts';
import { denials, type HttpDenial } from '../access-control.ts';
import type { HttpRemote } from '../forward.ts';
import type { BodyKeySearch, KeyedRequest } from './body-key-search.ts';
import type { HttpEnd } from '../../diagnostics/logs/http-access-log.ts';
import {
  continueHead,
  errorResponse,
  type OwnResponse,
  redirectResponse,
  statusOfReset,
} from './error-response.ts';
import type { ExchangeObserver } from './observer.ts';
import type { ClientWriter, ExchangeHost, HttpTimeouts } from './ports.ts';
import { ReplayBody } from './replay-body.ts';

/*
 * Proxies one HTTP request at the ingress peer, for both HTTP/1.1 and HTTP/2 clients.
 *
 * The pipeline decides where the request goes, if necessary after an ENUM lookup, a query to the other peers or a
 * search of the body. The exchange then tries the candidate instances in order and streams the bodies in both
 * directions with back-pressure. It retains the start of the request body, so that a failed attempt can be replayed.
 *
 * A request is never retried once any response, even a 1xx, has been passed to the client. A retry of a request that
 * may already have been processed is charged to the retry budget.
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

/** One request and its response, from the routing decision to the last byte. */
export class ClientExchange implements ResponseReceiver {
  readonly #host: ExchangeHost;
  #request: KeyedRequest;
  #remote: HttpRemote;
  readonly #writer: ClientWriter;
  readonly #observer: ExchangeObserver;
  readonly #body = new ReplayBody(httpLimits.replayBytesMax);
  #attempts: HttpAttempts | undefined;
  #serving: RequestReceiver | undefined;
  #isAttempting = false;
  /** The reset code of the current or latest attempt, if that attempt failed and the request may be retried. */
  #failure: ResetCode | undefined;
  /**
   * Whether any response, even 100 Continue, has been sent to the client. No other instance may be tried after that.
   */
  #hasAnswer = false;
  /** Whether the request went to the fallback server because no instance was available. */
  #isFallback = false;
  #isOver = false;
  #deadlineMs: number;
  #isTunnel = false;
  #hasResponseEnded = false;
  #pendingRounds = 0;
  /** Whether the other peers were already queried for the instance that issued the request's session ID. */
  #hasQueriedIssuer = false;
  /** The readers that search the response body for session IDs. */
  #idReaders: readonly BodyReader[] | undefined;
  /** Set while the exchange is a WebSocket, an event stream or a gRPC call. */
  #connection: LongConnection | undefined;
  /** Set if the request carries both a routing key and a session ID of the current attempt's instance. */
  #poll: Poll | undefined;
  /** Set once an attempt of a request with affinity has failed. */
  #waiting: WaitingRequest | undefined;
  /** The number of body bytes that the client may still send; undefined if there is no limit. */
  #bodyBytesLeft: number | undefined;
  /** Set if the routing key is in the body. The search runs until the request has a `bodyKey`. */
  #search: BodyKeySearch | undefined;

  /** @param timeouts the timeouts of the request's context root, if it has any */
  constructor(
    request: ReceivedRequest,
    host: ExchangeHost,
    writer: ClientWriter,
    timeouts: HttpTimeouts = host.context.timeouts,
  ) {
    this.#request = request;
    this.#host = host;
    this.#writer = writer;
    const { nowMs, retries, pipeline, rules } = host.context;
    this.#remote = rules === undefined ? host.remote : rules(host.remote, request);
    this.#observer = pipeline.observer(request, this.#remote);
    this.#deadlineMs = timeouts.requestMs === 0 ? Infinity : nowMs + timeouts.requestMs;
    retries.countRequest(nowMs);
  }

  /** Whether the final response headers have been written. */
  get hasResponse(): boolean {
    return this.#writer.isStarted;
  }

  /** Makes the routing decision and starts the first attempt. */
  start(): void {
    const admitted = this.#host.context.pipeline.admit(this.#request, this.#remote);
    if (typeof admitted === 'object') return this.#deny(admitted);
    this.#bodyBytesLeft = admitted;
    this.#decide();
  }

  #decide(): void {
    if (this.#isOver) return;
    const { pipeline } = this.#host.context;
    this.#follow(pipeline.decide(this.#request, this.#remote, this.#hasQueriedIssuer));
  }

  /** Enforces the overall request timeout, and ends the wait for a server that is down. Called periodically. */
  sweep(): void {
    if (this.#isStranded()) {
      this.#serving?.reset('cancelled');
      this.reset('broken');
    }
    if (this.#isOver || this.#host.context.nowMs < this.#deadlineMs) return;
    this.#host.context.counters.count('http_timeouts', 'request');
    this.fail(504, 'timeout');
  }

  #isStranded(): boolean {
    const attempts = this.#isFallback ? undefined : this.#attempts;
    const isPoll = this.#poll !== undefined;
    if (this.#isOver || attempts === undefined || this.#serving === undefined) return false;
    // A server may send the headers of a poll long before its body.
    if (this.#connection !== undefined || (this.#hasAnswer && !isPoll)) return false;
    const { pipeline } = this.#host.context;
    return pipeline.isStranded(this.#request, attempts.route, attempts.instance, isPoll);
  }

  #follow(decision: HttpDecision): void {
    switch (decision.kind) {
      case 'route':
        this.#attempts = new HttpAttempts(decision, this.#host.context.pipeline.attemptsMax);
        this.#attempt();
        return;
      case 'pending':
        this.#startAfter((again) => {
          void this.#host.context.whenNumberKnown(decision.number).then(again, again);
        });
        return;
      case 'asking':
        this.#hasQueriedIssuer = true;
        this.#startAfter((again) =>
          this.#host.context.whenIssuerAsked(
            decision.question,
            decision.client,
            again,
            decision.activeAt,
          ),
        );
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
        this.#sendToFallback(decision);
        return;
      case 'unknown-pool':
        this.#rejectQuietly(404, 'unknown-pool');
        return;
      default:
        this.fail(statusOfDecision[decision.kind]);
    }
  }

  #deny({ reason, retryAfterSeconds = 0 }: HttpDenial): void {
    const { status, cause } = denials[reason];
    const { counters } = this.#host.context;
    counters.count('http_denied', reason);
    if (this.hasResponse) return this.fail(status);
    counters.count('http_errors', String(status));
    this.#respond(errorResponse(status, retryAfterSeconds, cause), 'cancelled', `denied-${reason}`);
  }

  #beginSearch(search: BodyKeySearch): void {
    this.#search = search;
    if (this.#body.isComplete) return this.#endSearch(search);
    if (this.#request.expectation === 'continue') this.#writer.interim(continueHead);
    this.#host.routed();
  }

  #endSearch(search: BodyKeySearch): void {
    const { request, body, limit } = search.finish();
    if (limit !== undefined)
      this.#host.context.log.warn(
        { limit, client: this.#remote.address },
        'The search for jsonKey in a request body reached a limit, so the request is routed without it; send the member earlier in the body, or in the URL',
      );
    this.#request = request;
    if (body.length > 0) this.#body.data(body, false);
    this.#host.holdBody(true);
    this.#decide();
  }

  get #runningSearch(): BodyKeySearch | undefined {
    return this.#search !== undefined && this.#request.bodyKey === undefined
      ? this.#search
      : undefined;
  }

  /** Forwards a chunk of the request body. */
  requestData(chunk: Buffer): void {
    if (this.#isOver) return;
    this.#observer.requestData(chunk.length);
    if (this.#bodyBytesLeft !== undefined && (this.#bodyBytesLeft -= chunk.length) < 0)
      return this.#deny({ kind: 'denied', reason: 'body-size' });
    const search = this.#runningSearch;
    if (search === undefined) {
      this.#body.data(chunk, this.#serving !== undefined);
      this.#serving?.data(chunk);
    } else if (!search.add(chunk)) this.#endSearch(search);
    this.#host.context.passed(chunk.length);
  }

  /** Forwards the end of the request body. */
  requestEnd(trailers: HeaderList): void {
    if (this.#isOver) return;
    const kept = endToEndTrailers(trailers);
    this.#body.end(kept);
    const search = this.#runningSearch;
    if (search !== undefined) return this.#endSearch(search);
    if (this.#serving !== undefined) this.#observer.requestSent();
    this.#serving?.end(kept);
    if (this.#hasResponseEnded) this.#tunnelEnded();
  }

  /** Cancels the exchange without a response, because the client disconnected or violated the framing. */
  abort(): void {
    if (this.#isOver) return;
    this.#finish('client-gone');
    this.#host.context.counters.count('http_aborts', 'client');
    this.#countTunnel('aborted');
    this.#release('cancelled');
  }

  /** Ends a tunnel that has reached its idle timeout. */
  idle(): void {
    if (this.#isOver) return;
    this.#finish('idle');
    this.#countTunnel('idle');
    this.#release('timeout');
  }

  /** Pauses the response when the send buffer to the client is full, and resumes it when the buffer has room again. */
  clientFull(isFull: boolean): void {
    if (this.#hasResponseEnded) return;
    if (isFull) this.#serving?.pause();
    else this.#serving?.resume();
  }

  /** Ends the exchange with a locally generated response, or aborts it if the response has already begun. */
  fail(status: number, code: ResetCode = 'cancelled'): void {
    if (this.#isOver) return;
    const { context, remote } = this.#host;
    if (status >= 400 && !this.#isTunnel) {
      context.counters.count('http_errors', String(status));
      if (status >= 500)
        context.log.warn({ status, client: remote.address }, 'HTTP request failed');
    }
    this.#countTunnel('broken');
    if (!this.#writer.isStarted) {
      this.#respond(errorResponse(status, context.pipeline.retryAfterSeconds), code);
      return;
    }
    this.#finish('broken');
    this.#release(code);
    this.#host.broken();
  }

  /** Responds with 503. For an optional pool that is no failure, so it must raise no alarm. */
  #rejectAsUnavailable(isOptional?: boolean): void {
    if (isOptional !== true || this.#isOver) return this.fail(503);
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
    this.#release(code);
    this.#endDeclinedUpgrade();
    this.#decidePersistence();
    if (!this.#body.isComplete) this.#writer.isPersistent = false;
    this.#writer.head(ownHead(head, this.#remote), HeaderBlock.empty, this.#host.context.date);
    this.#writer.data(body);
    this.#writer.end([]);
    this.#host.answered(this.#writer.isPersistent);
  }

  head(head: ResponseHead): void {
    if (this.#isOver) return;
    const isTunnel = head.status === 101;
    const isUnasked = isTunnel && this.#request.framing.kind !== 'tunnel';
    const isUnclear = isTunnel !== (head.framing.kind === 'tunnel');
    if (isUnasked || isUnclear || this.#writer.isStarted) return this.fail(502, 'broken');
    this.#hasAnswer = true;
    this.#body.forget();
    if (!isTunnel && head.status >= 200) this.#endDeclinedUpgrade();
    try {
      this.#writeHead(head);
    } catch (error) {
      const instance = this.#isFallback ? undefined : this.#attempts?.instance;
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

  /** Opens the tunnel or event stream that follows the response headers, if there is one. */
  #beginBody(head: ResponseHead, isTunnel: boolean): void {
    if (isTunnel) this.#beginTunnel();
    const kind = kindOpenedBy(head, this.#request.method);
    if (kind !== undefined) this.#openConnection(kind, head);
    if (isTunnel) this.#releaseRequest();
  }

  /** Frees the state for routing and retries, which an open tunnel does not need. */
  #releaseRequest(): void {
    this.#stopWaiting();
    this.#observer.releaseRequest(this.#host.remote);
    this.#request = upgradedRequest;
    this.#remote = this.#host.remote;
    this.#attempts = undefined;
  }

  #beginTunnel(): void {
    this.#isTunnel = true;
    this.#deadlineMs = Infinity;
    this.#bodyBytesLeft = undefined;
    this.#host.context.counters.count('http_tunnels', 'opened');
    if (this.#serving !== undefined) this.#host.tunnelled();
  }

  data(chunk: Uint8Array): void {
    if (this.#isOver) return;
    if (this.#idReaders !== undefined) for (const reader of this.#idReaders) reader.piece(chunk);
    if (this.#connection === undefined) this.#write(chunk);
    else this.#connection.data(chunk);
  }

  #write(chunk: Uint8Array): void {
    this.#observer.responseData(chunk.length);
    if (!this.#writer.isStarted || !this.#writer.data(chunk)) this.fail(502, 'broken');
    this.#host.context.passed(chunk.length);
  }

  end(trailers: HeaderList): void {
    if (this.#isOver) return;
    if (this.#idReaders !== undefined) for (const reader of this.#idReaders) reader.end();
    this.#connection?.ended();
    if (!this.#writer.isStarted || !this.#writer.end(trailers)) return this.fail(502, 'broken');
    if (this.#isTunnel) {
      this.#hasResponseEnded = true;
      if (this.#body.isComplete) this.#tunnelEnded();
      else this.#host.responseEnded();
      return;
    }
    this.#poll?.ended(true);
    this.#finish('completed');
    if (!this.#body.isComplete) this.#release('cancelled');
    this.#host.answered(this.#writer.isPersistent);
  }

  reset(code: ResetCode): void {
    if (this.#isOver) return;
    this.#serving = undefined;
    this.#connection?.ended();
    this.#connection = undefined;
    this.#host.context.counters.count('http_resets', code);
    this.#observer.attemptFailed(code);
    const verdict = this.#mayTryAgain(code) ? this.#verdictOn(code) : 'reject';
    if (verdict === 'reject') return this.fail(statusOfReset[code]);
    if (verdict === 'stay') this.#attempts?.repeat();
    this.#failure = code;
    this.#attempts?.failed(code);
    if (!this.#isAttempting) this.#guard(() => this.#attempt());
  }

  pause(): void {
    if (!this.#isOver) this.#host.holdBody(true);
  }

  resume(): void {
    if (!this.#isOver) this.#host.holdBody(false);
  }

  /**
   * Routes the request again after an ENUM lookup or a query to other peers, even if that fails. The failure is
   * recorded, so the next routing decision does not wait a second time.
   */
  #startAfter(lookUp: (again: () => void) => void): void {
    if (++this.#pendingRounds > httpLimits.pendingRoundsMax) return this.fail(503);
    lookUp(() => this.#guard(() => this.#decide()));
  }

  /** Catches internal errors in steps that are not called from the client's connection, and responds with 500. */
  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#host.context.counters.count('http_defects', 'request');
      this.#host.context.log.error({ error }, 'HTTP request failed');
      this.#isAttempting = false;
      this.fail(500, 'broken');
    }
  }

  #mayTryAgain(code: ResetCode): boolean {
    const attempts = this.#attempts;
    if (attempts === undefined || this.#isFallback) return false;
    const request = { method: this.#request.method, canReplay: this.#body.canReplay };
    const retry = mayRetry(request, { code, hasAnswer: this.#hasAnswer });
    if (retry !== 'budgeted') return retry === 'free';
    // An upgrade request uses GET but is not idempotent, so it is not retried.
    if (this.#request.framing.kind === 'tunnel') return false;
    if (!attempts.hasNext) return false;
    const { retries, nowMs, counters } = this.#host.context;
    if (retries.take(nowMs)) return true;
    counters.count('http_retry_budget', 'exhausted');
    return false;
  }

  /** Returns whether the request stays with the current candidate, whose link may be all that has failed. */
  #verdictOn(failure: 'unsent' | ResetCode): Verdict {
    const { linkWaits } = this.#host.context.pipeline;
    const { route, instance } = this.#attempts!;
    if (linkWaits === undefined || !route.isBound) return 'fail-over';
    this.#waiting ??= { route, resends: 0, resume: () => this.#guard(() => this.#resume()) };
    return failure === 'unsent'
      ? linkWaits.unsent(this.#waiting, instance)
      : linkWaits.reset(this.#waiting, instance, failure);
  }

  #resume(): void {
    if (!this.#body.canReplay) this.fail(502);
    else if (!this.#isOver) this.#attempt(true);
  }

  /**
   * Tries the candidate instances in order until one accepts the request.
   * @param hasWaited the attempt at the current candidate has begun, but the request has not been sent
   */
  #attempt(hasWaited = false): void {
    const attempts = this.#attempts!;
    this.#isAttempting = true;
    let isTaken = hasWaited && this.#sendTo(attempts);
    while (!isTaken && attempts.next()) {
      if (attempts.isRepeated) {
        this.#host.context.counters.count('http_retries', this.#failure ?? 'refused');
      }
      const { route, instance } = attempts;
      this.#observer.attemptBegan(route, instance);
      this.#poll?.ended(false);
      this.#poll = this.#host.context.pipeline.poll(this.#request, route, instance);
      if (this.#body.isComplete) this.#observer.requestSent();
      isTaken = this.#sendTo(attempts);
    }
    this.#isAttempting = false;
    if (!isTaken) this.#withoutInstance(attempts);
  }

  #withoutInstance({ route, isUntouched, latestFailure }: HttpAttempts): void {
    if (isUntouched && isOptionalPool(route.view, route.pool))
      return this.#rejectAsUnavailable(true);
    const resort = isUntouched
      ? this.#host.context.pipeline.whenAllRejected(this.#request, route)
      : undefined;
    if (resort !== undefined) return this.#follow(resort);
    // A pool whose servers all refuse the connection has no usable instance.
    const isPoolDown = isUntouched && route.view.pools !== undefined;
    this.fail(latestFailure === undefined || isPoolDown ? 503 : statusOfReset[latestFailure]);
  }

  /** Sends the request to the current candidate. Returns false if the next candidate should be tried. */
  #sendTo(attempts: HttpAttempts): boolean {
    const { pipeline, serve } = this.#host.context;
    const { route, instance, hasNext } = attempts;
    this.#beginAttempt();
    if (bringsConnectionLogin(route.head.headers)) route.remote.login?.begin(instance);
    const envelope = pipeline.envelope(route, instance, !hasNext);
    const serving = serve(instance, route.head, envelope, this, route.isBound);
    if (serving === undefined) return this.#staysUnsent(attempts);
    const isTaken = this.#hasTaken(serving);
    // A gRPC server may send no response headers until it has a message, so the request opens the connection.
    if (isTaken && isGrpc(route.head)) this.#openConnection('grpc');
    return isTaken;
  }

  /** Lets a request that could not be sent wait, or rejects it. Returns false if it must fail over instead. */
  #staysUnsent(attempts: HttpAttempts): boolean {
    const verdict = this.#verdictOn('unsent');
    if (verdict === 'stay') {
      this.#host.holdBody(true);
      return true;
    }
    attempts.unreached();
    this.#observer.attemptFailed('unreached');
    if (verdict === 'reject') this.fail(503);
    return verdict === 'reject';
  }

  /** Lets the exchange hold its routing key, and lets the peer close it when that key has to move. */
  #openConnection(kind: ConnectionKind, response?: ResponseHead): void {
    const attempts = this.#attempts;
    if (attempts === undefined || this.#isFallback || this.#isOver) return;
    const { route, instance } = attempts;
    this.#poll?.ended(false);
    this.#connection?.ended();
    this.#connection = this.#host.context.pipeline.connection(kind, route, instance, {
      hasResponse: () => this.hasResponse,
      write: (chunk) => this.#write(chunk),
      end: (trailers) => {
        this.#release('cancelled');
        this.end(trailers);
      },
      cut: () => this.fail(503),
    });
    this.#connection?.open(response);
  }

  /** Sends the request to the fallback server. This attempt is the last, so its outcome goes to the client. */
  #sendToFallback({ head }: HttpElsewhere): void {
    const { serveElsewhere } = this.#host.context;
    this.#isFallback = true;
    this.#poll?.ended(false);
    this.#observer.fallbackBegan();
    this.#beginAttempt();
    if (!this.#hasTaken(serveElsewhere?.(head, this))) this.fail(503);
  }

  #beginAttempt(): void {
    this.#failure = undefined;
    this.#host.holdBody(false);
  }

  /**
   * Sends the buffered request body to the instance of the current attempt. Returns false if that attempt has failed,
   * so that the next instance may be tried.
   */
  #hasTaken(serving: RequestReceiver | undefined): boolean {
    if (serving === undefined || this.#hasFailed()) return false;
    if (this.#isOver) {
      if (this.#body.isComplete) this.#body.replayTo(serving);
      else serving.reset('cancelled');
      return true;
    }
    this.#serving = serving;
    this.#body.replayTo(serving);
    if (this.#isTunnel) this.#host.tunnelled();
    if (this.#hasFailed()) return false;
    this.#admitBody();
    return true;
  }

  /**
   * Starts reading the request body from the client, unless sending its buffered part has already ended the exchange.
   */
  #admitBody(): void {
    if (this.#serving !== undefined) this.#host.routed();
  }

  /** Returns whether the attempt has failed. Calls to the upstream may reset it synchronously. */
  #hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  /** Ends the request body of an upgrade request that got a response other than 101. */
  #endDeclinedUpgrade(): void {
    if (this.#request.framing.kind !== 'tunnel' || this.#isTunnel) return;
    this.#body.end([]);
    this.#serving?.end([]);
  }

  #tunnelEnded(): void {
    if (this.#isOver) return;
    this.#finish('completed');
    this.#countTunnel('closed');
    this.#host.answered(false);
  }

  #finish(end: HttpEnd): void {
    this.#isOver = true;
    this.#search?.release();
    this.#poll?.ended(false);
    this.#stopWaiting();
    this.#observer.ended(end);
  }

  #stopWaiting(): void {
    if (this.#waiting === undefined) return;
    this.#host.context.pipeline.linkWaits?.cancel(this.#waiting, this.#attempts!.instance);
    this.#waiting = undefined;
  }

  /** Counts how a tunnel ended. Each opened tunnel is counted exactly once. */
  #countTunnel(end: 'closed' | 'idle' | 'aborted' | 'broken'): void {
    if (this.#isTunnel) this.#host.context.counters.count('http_tunnels', end);
  }

  #writeHead(head: ResponseHead): void {
    if (head.status < 200 && head.status !== 101) return this.#writer.interim(head);
    const { pipeline, date } = this.#host.context;
    this.#search?.release();
    this.#observer.responseReceived(head.status);
    if (head.status >= 400) this.#poll?.ended(false);
    this.#decidePersistence(asksForConnectionLogin(head.status, head.headers));
    const attempts = this.#isFallback ? undefined : this.#attempts;
    let cookies = HeaderBlock.empty;
    if (attempts !== undefined) {
      const { route, instance } = attempts;
      cookies = pipeline.responseCookies(route, instance, head);
      this.#idReaders = pipeline.issuedIds.readers(instance, this.#request, head, route.pool);
    }
    this.#writer.head(
      returnHead(head, this.#request, this.#remote, attempts?.route),
      cookies,
      date,
    );
    this.#observer.responseSent(head.status);
  }

  /**
   * Decides whether the connection stays open after this response.
   * @param isLoggingIn whether connection-based authentication is in progress, which a new connection would restart
   */
  #decidePersistence(isLoggingIn = false): void {
    // A client that is still waiting for 100 Continue may or may not send its body, so the framing is uncertain.
    const mayComeLater = this.#request.expectation === 'continue' && !this.#body.hasBegun;
    const isLeaving = this.#host.context.isDraining && !isLoggingIn;
    if (mayComeLater || isLeaving) this.#writer.isPersistent = false;
  }

  #release(code: ResetCode): void {
    this.#observer.attemptEnded();
    this.#connection?.ended();
    const serving = this.#serving;
    this.#serving = undefined;
    serving?.reset(code);
  }
}
