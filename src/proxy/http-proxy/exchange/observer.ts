import type { Counters } from '../../../base/counters.ts';
import { effectiveStatus, responseClass } from '../../../base/response-class.ts';
import type { ResponseStats } from '../../../base/response-stats.ts';
import type {
  HttpAccessLog,
  HttpEnd,
  LoggedRequest,
} from '../../../observability/diagnostics/logs/http-access-log.ts';
import type { HopFailure } from '../../../observability/diagnostics/trace/hop-codes.ts';
import type { HttpTraceBuffer } from '../../../observability/diagnostics/trace/http-trace-buffer.ts';
import { type ReceivedRequest, upgradedRequest } from '../../../protocol/http/index.ts';
import type { HttpRemote } from '../forward.ts';
import type { HttpRoute } from '../route.ts';
import { httpSteeringLimits } from '../../overload/http-limits.ts';
import type { HttpWindow } from '../../overload/http-window.ts';
import type { HttpWindows } from '../../overload/http-windows.ts';

/** The places in which requests are recorded. */
export interface ObserverParts {
  /** The windows of the instances. Their clock also measures the duration of each request. */
  readonly windows: HttpWindows;
  readonly counters: Counters;
  /** The buffer that records to which instance each request was sent. Undefined if tracing is off. */
  readonly traceBuffer: HttpTraceBuffer | undefined;
  /** The access log. Undefined if it is off. */
  readonly accessLog?: HttpAccessLog | undefined;
}

/** The cause of an error that the peer generates although no attempt has failed. */
const causeOfStatus: Readonly<Record<number, string>> = { 503: 'unavailable', 504: 'timeout' };

/**
 * Records the events of one HTTP request in its instance's window, the trace buffer, the response metrics and the
 * access log. The observer returns nothing, so it cannot change how the request is proxied.
 */
export class ExchangeObserver {
  /** Whether the response counts in the request metrics, on which the status and the alerts rely. */
  isCounted = true;
  readonly #parts: ObserverParts;
  #request: ReceivedRequest;
  #remote: HttpRemote;
  /** The access log's copy of a request that has been released. */
  #logged: LoggedRequest | undefined;
  readonly #beganMs: number;
  /** The route and the instance of the latest attempt; undefined before the first one and for the fallback server. */
  #route: HttpRoute | undefined;
  #instance: string | undefined;
  /** The ID of the latest attempt in the trace buffer. */
  #traceId: number | undefined;
  /** The window that counts the current attempt among its instance's connections, until the attempt ends. */
  #window: HttpWindow | undefined;
  /** The sequence number under which the attempt waits in that window, or 0 if it does not wait. */
  #sequence = 0;
  #enteredMs = 0;
  #respondedMs = 0;
  #attempts = 0;
  /** How the latest attempt has failed. */
  #failure: HopFailure | undefined;
  /** The status of the final response, once the client has got it. */
  #status: number | undefined;
  /** What the deciding stage has decided, and how long it took. */
  #decision: string | undefined;
  #requestBytes = 0;
  #responseBytes = 0;

  constructor(parts: ObserverParts, request: ReceivedRequest, remote: HttpRemote) {
    this.#parts = parts;
    this.#request = request;
    this.#remote = remote;
    this.#beganMs = parts.windows.now();
  }

  /** Records the verdict of the deciding stage, whose run has begun with the request. */
  stageDecided(summary: string): void {
    this.#decision = `${summary} (${Math.round(this.#parts.windows.now() - this.#beganMs)} ms)`;
  }

  /** Records the listener's rules for a request that a stage has changed. The records keep the path that the client has sent. */
  changed(remote: HttpRemote): void {
    this.#remote = remote;
  }

  requestData(bytes: number): void {
    this.#requestBytes += bytes;
  }

  responseData(bytes: number): void {
    this.#responseBytes += bytes;
  }

  attemptBegan(route: HttpRoute, instance: string): void {
    this.#attempts++;
    this.#failure = undefined;
    this.#route = route;
    this.#instance = instance;
    this.#traceId = this.#parts.traceBuffer?.offered(
      this.#request,
      route,
      instance,
      this.#decision,
    );
    this.#window = this.#parts.windows.of(instance);
    this.#window.connections++;
  }

  /** Attributes the latest attempt to another instance. */
  attemptMoved(route: HttpRoute, instance: string): void {
    const wasSent = this.#sequence !== 0;
    if (this.#window !== undefined && this.#traceId !== undefined)
      this.#parts.traceBuffer?.failed(this.#traceId, 'cancelled');
    this.attemptEnded();
    this.#attempts--;
    this.attemptBegan(route, instance);
    if (wasSent) this.requestSent();
  }

  /** Records an attempt at the fallback server, which is no instance and has no window. */
  fallbackBegan(): void {
    this.#attempts++;
    this.#route = this.#instance = undefined;
  }

  /**
   * Records that the current attempt has the whole request. Only then does it wait in the window, because the duration
   * of an upload depends on the client. Upgrade requests and streaming calls therefore never wait there.
   */
  requestSent(): void {
    if (this.#window === undefined || this.#status !== undefined) return;
    this.#enteredMs = this.#parts.windows.now();
    this.#sequence = this.#window.enter(this.#enteredMs);
  }

  /** Records that the latest attempt ended without a complete response. */
  attemptFailed(failure: HopFailure): void {
    this.#failure = failure;
    if (this.#window !== undefined && failure !== 'client-gone' && this.#status === undefined)
      this.#window.isFailing = true;
    this.attemptEnded();
    if (this.#traceId !== undefined) this.#parts.traceBuffer?.failed(this.#traceId, failure);
  }

  /** Removes the current attempt from its window. A repeated call has no effect. */
  attemptEnded(): void {
    if (this.#window === undefined) return;
    if (this.#sequence !== 0) this.#window.leave();
    this.#window.connections--;
    this.#window = undefined;
    this.#sequence = 0;
  }

  /** Records the final response of the current attempt, before its headers are written to the client. */
  responseReceived(status: number, grpcStatus?: string): void {
    this.#respondedMs = this.#parts.windows.now();
    const window = this.#window;
    const effective = this.#classify(status, grpcStatus);
    if (window !== undefined && this.#sequence !== 0) {
      window.leave();
      // A 503 does not show that the instance did the work.
      if (effective !== 503) window.served(this.#sequence, this.#enteredMs, this.#respondedMs);
      this.#sequence = 0;
    }
    if (this.#traceId !== undefined) this.#parts.traceBuffer?.responded(this.#traceId, status);
  }

  /** Records the status in the trailers of a gRPC call. It counts only if the call has failed at once. */
  trailersReceived(grpcStatus: string | undefined): void {
    if (grpcStatus === undefined || grpcStatus === '0' || this.#window === undefined) return;
    const tookMs = this.#parts.windows.now() - this.#respondedMs;
    if (tookMs < httpSteeringLimits.toleranceMs) this.#classify(200, grpcStatus);
  }

  /** Records the class of a response, and returns its effective status. */
  #classify(status: number, grpcStatus: string | undefined): number {
    const effective = effectiveStatus(status, grpcStatus);
    this.#window?.responded(responseClass(effective), this.#route?.isBound);
    // Healthy applications use the other gRPC errors too, so only UNAVAILABLE makes `status` report a failure.
    if (effective !== status) this.#stats()?.countRejection(effective === 503 ? 503 : 400);
    return effective;
  }

  /**
   * Records that the client has got the headers of the final response.
   * @param ownCause why this peer has generated the response, if it has
   */
  responseSent(status: number, ownCause?: string): void {
    this.#status = status;
    this.#count(status, this.#respondedMs - this.#beganMs, ownCause);
  }

  /**
   * Records a complete response that this peer generates itself.
   * @param cause the reason for the trace, or empty
   */
  respondedLocally(status: number, bodyBytes: number, cause: string): void {
    this.#respondedMs = this.#parts.windows.now();
    this.responseSent(status, cause || (this.#failure ?? causeOfStatus[status] ?? ''));
    if (this.#request.method !== 'HEAD') this.#responseBytes = bodyBytes;
    const { traceBuffer } = this.#parts;
    if (this.#traceId !== undefined) traceBuffer?.responded(this.#traceId, status);
    else traceBuffer?.answered(this.#request, this.#remote, status, cause, this.#decision);
  }

  /**
   * Frees the request and the route of an open tunnel, except for the fields that the access log needs at its end.
   * @param connection the client's connection without the listener's rules, which can refer to the request
   */
  releaseRequest(connection: HttpRemote): void {
    const logged = this.#parts.accessLog?.describe(this.#request, this.#remote, this.#route);
    // The clone has its own strings, whereas substrings would keep all headers in memory.
    this.#logged = logged && structuredClone(logged);
    this.#request = upgradedRequest;
    this.#remote = connection;
    this.#route = undefined;
  }

  /** Records the end of the request. Call it exactly once. */
  ended(end: HttpEnd): void {
    if (end === 'client-gone') {
      if (this.#status === undefined) this.#count(0, undefined);
      this.attemptFailed(end);
    }
    this.attemptEnded();
    const { accessLog } = this.#parts;
    accessLog?.ended(this.#logged ?? accessLog.describe(this.#request, this.#remote, this.#route), {
      script: this.#decision,
      instance: this.#instance,
      attempts: this.#attempts,
      status: this.#status,
      requestBytes: this.#requestBytes,
      responseBytes: this.#responseBytes,
      durationMs: this.#parts.windows.now() - this.#beganMs,
      end,
    });
  }

  /** @param status 0 if the client disconnected before the response */
  #count(status: number, latencyMs: number | undefined, ownCause?: string): void {
    this.#stats()?.count(status, latencyMs, ownCause);
  }

  #stats(): ResponseStats | undefined {
    if (!this.isCounted) return undefined;
    const { requests } = this.#parts.counters;
    return requests.answers('http', this.#instance ?? 'none', this.#request.method);
  }
}
