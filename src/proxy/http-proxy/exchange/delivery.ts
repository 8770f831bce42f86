import { acceptsNewSessions } from '../../../cluster/view/index.ts';
import {
  bringsConnectionLogin,
  type HeaderList,
  type ReceivedRequest,
  type RequestReceiver,
  type ResetCode,
  type ResponseHead,
  type ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import { HttpAttempts } from '../attempts.ts';
import type { Verdict, WaitingRequest } from '../link-waits.ts';
import { type ConnectionKind, isGrpc, type LongConnection } from '../long-connection.ts';
import type { HttpElsewhere } from '../pipeline.ts';
import type { Poll } from '../polled-rooms.ts';
import { mayRetry } from '../retry.ts';
import type { HttpRoute } from '../route.ts';
import { statusOfReset } from './error-response.ts';
import { HeldResponse } from './held-response.ts';
import type { ExchangeObserver } from './observer.ts';
import type { ExchangeHost, MovableRequest } from './ports.ts';
import { ReplayBody } from './replay-body.ts';

/** The exchange whose request is delivered. It receives the response directly from the server. */
export interface DeliveryOwner extends ResponseReceiver {
  readonly request: ReceivedRequest;
  readonly isOver: boolean;
  readonly isTunnel: boolean;
  readonly hasResponse: boolean;
  fail(status: number): void;
  guard(step: () => void): void;
  write(chunk: Uint8Array): void;
  undelivered(attempts: HttpAttempts): void;
}

/**
 * Sends one request to the candidate instances in order until one accepts it, or to the fallback server. It retains the
 * start of the request body, so that a failed attempt can be replayed.
 *
 * A request is never retried once any response, even a 1xx, has been passed to the client. A retry of a request that
 * may already have been processed is charged to the retry budget. A request that has broken off at a module is not
 * retried, because it may have crashed that peer, and the next candidate has the replicas of that peer's calls.
 */
export class Delivery implements MovableRequest {
  readonly body = new ReplayBody();
  /** Undefined before the request is routed, at the fallback server, and in an open tunnel. */
  attempts: HttpAttempts | undefined;
  /** The server that has accepted the request, until its attempt ends. */
  serving: RequestReceiver | undefined;
  /** Set if the request carries both a routing key and a session ID of the current attempt's instance. */
  poll: Poll | undefined;
  /** Set while the request is a WebSocket, an event stream or a gRPC call. */
  connection: LongConnection | undefined;
  readonly #owner: DeliveryOwner;
  readonly #host: ExchangeHost;
  readonly #observer: ExchangeObserver;
  #isAttempting = false;
  /** How the current or latest attempt has failed, if the request may be retried. */
  #failure: ResetCode | 'status' | undefined;
  /** The latest response that caused a retry. The client gets it if no later attempt has a response. */
  #held: { readonly instance: string; readonly response: HeldResponse } | undefined;
  /** Whether any response, even 100 Continue, has been sent to the client. */
  #hasAnswer = false;
  /** Set once an attempt of a request with affinity has failed. */
  #waiting: WaitingRequest | undefined;

  constructor(owner: DeliveryOwner, host: ExchangeHost, observer: ExchangeObserver) {
    this.#owner = owner;
    this.#host = host;
    this.#observer = observer;
  }

  sendToInstances(route: HttpRoute): void {
    this.attempts = new HttpAttempts(route, this.#host.context.pipeline.attemptsMax);
    this.#attempt();
  }

  /** Sends the request to the fallback server. This attempt is the last, so its outcome goes to the client. */
  sendToFallback({ head }: HttpElsewhere): void {
    const { serveElsewhere } = this.#host.context;
    this.forgetRoute();
    this.poll?.ended(false);
    this.#observer.fallbackBegan();
    this.#beginAttempt();
    if (!this.#hasTaken(serveElsewhere?.(head, this.#owner))) this.#owner.fail(503);
  }

  get pool(): string {
    return this.attempts!.route.pool;
  }

  takers(isUrgent = false): ReadonlySet<string> {
    const instance = isUrgent ? undefined : this.attempts!.instance;
    return this.#host.context.pipeline.takersFrom(instance, this.pool);
  }

  excludes(instance: string): boolean {
    const attempts = this.attempts!;
    const { windows } = this.#host.context.pipeline;
    return (
      attempts.hasTried(instance) ||
      windows.of(instance).keepsFailingBeside(windows.of(attempts.instance))
    );
  }

  movedTo(instance: string): Envelope {
    const attempts = this.attempts!;
    attempts.moveTo(instance);
    this.#observer.attemptMoved(attempts.route, instance);
    if (this.connection !== undefined) this.openConnection('grpc');
    return this.#host.context.pipeline.envelope(attempts.route, instance, !attempts.hasNext);
  }

  requestData(chunk: Uint8Array): void {
    this.body.data(chunk, this.serving !== undefined, this.serving?.isBuffering);
    this.serving?.data(chunk);
  }

  requestEnd(trailers: HeaderList): void {
    this.body.end(trailers);
    if (this.serving !== undefined) this.#observer.requestSent();
    this.serving?.end(trailers);
  }

  /** Records that the client gets a response, after which the request cannot be replayed to another instance. */
  responseBegan(): void {
    this.#hasAnswer = true;
    this.#held = undefined;
    this.body.forget();
  }

  /** Retries the request after its current attempt was reset, or fails it if it may not be retried. */
  attemptFailed(cause: ResetCode): void {
    // Only the decision to leave the instance depends on whether the server or a third peer has refused.
    const code = cause === 'unrelayed' ? 'refused' : cause;
    this.serving = undefined;
    this.connection?.ended();
    this.connection = undefined;
    this.#host.context.counters.count('http_resets', code);
    this.#observer.attemptFailed(code);
    const mayBeFatal = code === 'broken' && this.attempts?.isAtModule === true;
    const verdict = !mayBeFatal && this.#mayTryAgain(code) ? this.#verdictOn(cause) : 'reject';
    if (verdict === 'reject')
      return this.#held === undefined ? this.#owner.fail(statusOfReset[code]) : this.#forwardHeld();
    if (verdict === 'stay') this.attempts?.repeat();
    this.attempts?.failed(code);
    this.#retry(code);
  }

  /** Returns whether the request waits in vain, because its server has gone down. */
  isStranded(): boolean {
    if (this.attempts === undefined || this.serving === undefined) return false;
    const isPoll = this.poll !== undefined;
    // A server may send the headers of a poll long before its body.
    if (this.connection !== undefined || (this.#hasAnswer && !isPoll)) return false;
    const { route, instance } = this.attempts;
    return this.#host.context.pipeline.isStranded(this.#owner.request, route, instance, isPoll);
  }

  /** Lets the request hold its routing key, and lets the peer close the connection when that key has to move. */
  openConnection(kind: ConnectionKind, response?: ResponseHead): void {
    const owner = this.#owner;
    if (this.attempts === undefined || owner.isOver) return;
    const { route, instance } = this.attempts;
    this.poll?.ended(false);
    this.connection?.ended();
    this.connection = this.#host.context.pipeline.connection(kind, route, instance, {
      hasResponse: () => owner.hasResponse,
      write: (chunk) => owner.write(chunk),
      end: (trailers) => {
        this.release('cancelled');
        owner.end(trailers);
      },
      cut: () => owner.fail(503),
    });
    this.connection?.open(response);
  }

  /** Ends the current attempt, and resets the request at the server that has accepted it. */
  release(code: ResetCode): void {
    this.#observer.attemptEnded();
    this.connection?.ended();
    const { serving } = this;
    this.serving = undefined;
    serving?.reset(code);
  }

  stopWaiting(): void {
    if (this.#waiting === undefined) return;
    this.#host.context.pipeline.linkWaits?.cancel(this.#waiting, this.attempts!.instance);
    this.#waiting = undefined;
  }

  /** Frees the route, once no further instance will be tried. */
  forgetRoute(): void {
    this.stopWaiting();
    this.attempts = undefined;
  }

  #retry(failure: ResetCode | 'status'): void {
    this.#failure = failure;
    if (!this.#isAttempting) this.#owner.guard(() => this.#attempt());
  }

  /** @param hasWaited the attempt at the current candidate has begun, but the request has not been sent */
  #attempt(hasWaited = false): void {
    const attempts = this.attempts!;
    const { counters, pipeline } = this.#host.context;
    this.#isAttempting = true;
    let isTaken = hasWaited && this.#sendTo(attempts);
    while (!isTaken && attempts.next()) {
      if (attempts.isRepeated) counters.count('http_retries', this.#failure ?? 'refused');
      const { route, instance } = attempts;
      this.#observer.attemptBegan(route, instance);
      this.poll?.ended(false);
      this.poll = pipeline.poll(this.#owner.request, route, instance);
      if (this.body.isComplete) this.#observer.requestSent();
      isTaken = this.#sendTo(attempts);
    }
    this.#isAttempting = false;
    if (isTaken) return;
    if (this.#held === undefined) this.#owner.undelivered(attempts);
    else this.#forwardHeld();
  }

  /** Sends the request to the current candidate. Returns false if the next candidate should be tried. */
  #sendTo(attempts: HttpAttempts): boolean {
    const { pipeline, serve } = this.#host.context;
    const { route, instance, hasNext } = attempts;
    this.#beginAttempt();
    if (bringsConnectionLogin(route.head.headers)) route.remote.login?.begin(instance);
    const envelope = pipeline.envelope(route, instance, !hasNext);
    const isFree = !route.isBound && envelope.client === undefined;
    // With bounded load, a routing key binds nothing, but its request still waits for the warm cache.
    const movable = isFree && route.reason !== 'rule' ? this : undefined;
    const receiver =
      isFree && pipeline.retryStatuses.length > 0 ? this.#holdingReceiver(attempts) : this.#owner;
    const serving = serve(instance, route.head, envelope, receiver, route.isBound, movable);
    // Beginning the attempt reads more of the body, which ends the exchange if that body is invalid or too large.
    if (serving === undefined) return this.#owner.isOver || this.#staysUnsent(attempts);
    const isTaken = this.#hasTaken(serving);
    // A gRPC server may send no response headers until it has a message, so the request opens the connection.
    if (isTaken && isGrpc(route.head)) this.openConnection('grpc');
    return isTaken;
  }

  /** Returns the receiver for an attempt that may be retried because of its status. */
  #holdingReceiver(attempts: HttpAttempts): ResponseReceiver {
    const { pipeline, counters } = this.#host.context;
    const { method, framing } = this.#owner.request;
    // The server may have processed the request, as if its connection had broken.
    if (mayRetry(method, 'broken') === 'never' || framing.kind === 'tunnel') return this.#owner;
    const response: HeldResponse = new HeldResponse(this.#owner, {
      isWanted: (status) =>
        pipeline.retryStatuses.includes(status) && attempts.hasNext && this.body.canReplay,
      tooLarge: () => counters.count('http_retry_budget', 'response-size'),
      start: (status) => {
        attempts.keepOnly((instance) => acceptsNewSessions(attempts.route.view, instance));
        if (this.#owner.isOver || !this.#mayTryAgain('broken')) return false;
        this.#held = { instance: attempts.instance, response };
        this.#observer.responseReceived(status);
        this.release('cancelled');
        this.#retry('status');
        return true;
      },
    });
    return response;
  }

  #forwardHeld(): void {
    if (this.#owner.isOver) return;
    const { instance, response } = this.#held!;
    this.movedTo(instance);
    response.forward();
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
    if (this.#failure === 'status') serving?.reset('cancelled');
    if (serving === undefined || this.#hasFailed()) return false;
    if (this.#owner.isOver) {
      if (this.body.isComplete) this.body.replayTo(serving);
      else serving.reset('cancelled');
      return true;
    }
    this.serving = serving;
    this.body.replayTo(serving);
    if (this.#owner.isTunnel) this.#host.tunnelled();
    if (this.#hasFailed()) return false;
    // The rest of the body is read from the client, unless sending its buffered part has already ended the exchange.
    if (this.serving === serving) this.#host.routed();
    return true;
  }

  /** Returns whether the attempt has failed. Calls to the upstream may reset it synchronously. */
  #hasFailed(): boolean {
    return this.#failure !== undefined;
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
    if (verdict === 'reject') this.#owner.fail(503);
    return verdict === 'reject';
  }

  #mayTryAgain(code: ResetCode): boolean {
    if (this.attempts === undefined || !this.body.canReplay) return false;
    const { method, framing } = this.#owner.request;
    const retry = mayRetry(method, code);
    if (retry !== 'budgeted') return retry === 'free';
    // An upgrade request uses GET but is not idempotent, so it is not retried.
    if (framing.kind === 'tunnel' || !this.attempts.hasNext) return false;
    const { retries, nowMs, counters, pipeline } = this.#host.context;
    const { route, instance } = this.attempts;
    if (pipeline.linkWaits?.explainsReset(route, instance) === true || retries.take(nowMs))
      return true;
    counters.count('http_retry_budget', 'exhausted');
    return false;
  }

  /** Returns whether the request stays with the current candidate, whose link may be all that has failed. */
  #verdictOn(failure: 'unsent' | ResetCode): Verdict {
    const { linkWaits } = this.#host.context.pipeline;
    const { route, instance } = this.attempts!;
    if (linkWaits === undefined || !route.isBound) return 'fail-over';
    this.#waiting ??= { route, resends: 0, resume: () => this.#owner.guard(() => this.#resume()) };
    return failure === 'unsent'
      ? linkWaits.unsent(this.#waiting, instance)
      : linkWaits.reset(this.#waiting, instance, failure);
  }

  #resume(): void {
    if (!this.body.canReplay) this.#owner.fail(502);
    else if (!this.#owner.isOver) this.#attempt(true);
  }
}
