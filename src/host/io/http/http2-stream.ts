import { constants, type ServerHttp2Stream } from 'node:http2';
import type { Reservation } from '../../../base/source-quota.ts';
import { forgetListeners } from '../forget-listeners.ts';
import { http2Limits } from './limits.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import {
  asksForConnectionLogin,
  type HeaderList,
  type HttpFault,
  httpFault,
  isFault,
  type ReceivedRequest,
  type ResponseHead,
} from '../../../protocol/http/index.ts';
import type { HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import { ClientExchange } from '../../../proxy/http-proxy/exchange/client-exchange.ts';
import type { ExchangeHost, HttpTimeouts } from '../../../proxy/http-proxy/exchange/ports.ts';
import { type Activity, ConnectionClock } from './connection-clock.ts';
import { rejectUnreadable } from '../../../proxy/http-proxy/exchange/error-response.ts';
import { receivedHttp2Request, receivedHttp2Trailers } from './http2-request.ts';
import { Http2ResponseWriter, type Http2WriterHost } from './http2-response-writer.ts';
import type { ListenerContext } from './listener-context.ts';

/** The reasons for which the peer resets a stream. */
type ResetReason = 'malformed' | 'broken' | 'timeout' | 'pieces' | 'memory' | 'unread' | 'login';

const codeOf: Readonly<Record<ResetReason, number>> = {
  malformed: constants.NGHTTP2_PROTOCOL_ERROR,
  broken: constants.NGHTTP2_INTERNAL_ERROR,
  timeout: constants.NGHTTP2_CANCEL,
  pieces: constants.NGHTTP2_ENHANCE_YOUR_CALM,
  memory: constants.NGHTTP2_ENHANCE_YOUR_CALM,
  // Reset with NO_ERROR when the response is complete and the rest of the request is not needed (RFC 9113 section 8.1).
  unread: constants.NGHTTP2_NO_ERROR,
  login: constants.NGHTTP2_HTTP_1_1_REQUIRED,
};

/** The members of `Http2Connection` that its streams use. */
interface StreamOwner {
  readonly context: ListenerContext;
  readonly remote: HttpRemote;
  sent(bytes: number): void;
  left(stream: Http2Stream, isFault: boolean): void;
}

/**
 * One HTTP/2 request and its response. The request body is not read until an instance accepts the request, or while
 * that instance applies back-pressure; the stream's flow-control window bounds the buffered bytes. After an early
 * response, the rest of the body is read and discarded, up to a limit.
 */
export class Http2Stream implements ExchangeHost, Http2WriterHost {
  readonly context: ListenerContext;
  readonly remote: HttpRemote;
  readonly #owner: StreamOwner;
  readonly #stream: ServerHttp2Stream;
  readonly #clock: ConnectionClock;
  #writer: Http2ResponseWriter | undefined;
  #exchange: ClientExchange | undefined;
  #trailers: HeaderList = [];
  #bodyBytes = 0;
  #droppedBytes = 0;
  #isRequestWhole = false;
  #isRouted = false;
  #isHeld = false;
  #isReading = false;
  #isTooMuch = false;
  /** Whether the request is a gRPC call, whose body is a message stream that may be idle for a long time. */
  #isGrpc = false;
  #resetFor: ResetReason | undefined;
  #memory: Reservation | undefined;

  constructor(stream: ServerHttp2Stream, owner: StreamOwner) {
    this.#stream = stream;
    this.#owner = owner;
    this.context = owner.context;
    this.remote = owner.remote;
    this.#clock = new ConnectionClock(owner.context);
    // Ignore the stream's 'error' event, because its 'close' event reports the same failure.
    stream.on('error', () => undefined);
    stream.on('aborted', () => this.#guarded(() => this.#exchange?.abort()));
    stream.on('close', () => this.#closed());
    stream.on('drain', () => this.#guarded(() => this.#drained()));
    stream.on('wantTrailers', () => this.#guarded(() => this.#writer?.sendTrailers()));
  }

  /** The bytes buffered for this stream: the unsent response and the unread request body. */
  get bufferedBytes(): number {
    return this.#stream.writableLength + this.#stream.readableLength;
  }

  /**
   * Parses the request headers and starts the exchange.
   *
   * @param raw alternating names and values, in latin1
   * @param endsHere whether the headers end the stream, with no body and no trailers
   */
  begin(raw: readonly string[], endsHere: boolean): void {
    this.#guarded(() => {
      this.#isRequestWhole = endsHere;
      const request = receivedHttp2Request(raw, endsHere);
      const method = isFault(request) ? methodOf(raw) : request.method;
      const takesTrailers = !isFault(request) && request.acceptsTrailers;
      this.#writer = new Http2ResponseWriter(this.#stream, method, takesTrailers, this);
      if (isFault(request)) return this.#reject(request);
      this.context.counters.count('http_requests', 'received');
      this.#isGrpc = request.headers.get('content-type')?.startsWith('application/grpc') ?? false;
      const timeouts = this.context.timeoutsOf?.(request);
      this.#clock.rootTimeouts = timeouts;
      const exchange = new ClientExchange(request, this, this.#writer, timeouts);
      this.#exchange = exchange;
      if (endsHere) {
        exchange.requestEnd([]);
        this.#stream.resume();
      } else {
        this.#stream.on('trailers', (_fields, _flags, lines: string[]) =>
          this.#guarded(() => this.#takeTrailers(lines)),
        );
      }
      exchange.start();
      this.progressed();
    });
  }

  sent(bytes: number): void {
    this.#owner.sent(bytes);
  }

  /**
   * Resets the stream with HTTP_1_1_REQUIRED if the response asks for NTLM or Negotiate, and returns whether it did. It
   * does so only over TLS, where clients retry with HTTP/1.1; a cleartext client cannot know that HTTP/1.1 is
   * available.
   */
  requiresHttp1({ status, headers }: ResponseHead): boolean {
    if (!this.remote.isTls || !asksForConnectionLogin(status, headers)) return false;
    this.#reset('login');
    return true;
  }

  filled(): void {
    this.#exchange?.clientFull(true);
  }

  /** Enforces the stream's timeouts and limits. Called periodically. */
  sweep(): void {
    this.#guarded(() => {
      if (this.#isTooMuch) this.#stopReading();
      const exceeded = this.#accountForUnreadBody();
      if (exceeded !== undefined) {
        this.#exchange?.abort();
        this.#reset(exceeded);
      }
      this.#exchange?.sweep();
      this.progressed();
      const expired = this.#clock.expired(this.#stream.writableLength);
      if (expired !== undefined) this.#expire(expired);
    });
  }

  /** Fails the request after an internal error. */
  defect(): void {
    this.#exchange?.fail(500, 'broken');
    if (this.#writer?.isComplete !== true) this.#reset('broken');
  }

  routed(): void {
    this.#isRouted = true;
    this.#flow();
    if (this.#writer?.isFull === true) this.#exchange?.clientFull(true);
    this.progressed();
  }

  retargeted(request: ReceivedRequest): HttpTimeouts {
    return this.#clock.restartFor(request);
  }

  holdBody(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#flow();
    this.progressed();
  }

  /**
   * Updates the stream's timeout.
   * @param newBytes the number of request body bytes just received
   */
  progressed(newBytes = 0): void {
    this.#clock.set(this.#activity(), newBytes > 0, newBytes);
  }

  /** This method is never called, because an HTTP/2 request cannot ask for an upgrade. */
  tunnelled(): void {
    throw new TypeError('HTTP/2 does not support protocol upgrades');
  }

  /** This method is never called, because HTTP/2 streams do not become tunnels; see {@link tunnelled}. */
  responseEnded(): void {
    this.tunnelled();
  }

  answered(): void {
    this.#clock.rootTimeouts = undefined;
    this.#exchange = undefined;
    this.#isHeld = false;
    this.#isRouted = true;
    this.#flow();
    this.progressed();
  }

  broken(): void {
    this.#exchange = undefined;
    this.#reset('broken');
  }

  /** Reserves the memory that the unread body now occupies. Returns the limit that it exceeds, if any. */
  #accountForUnreadBody(): 'pieces' | 'memory' | undefined {
    this.#releaseMemory();
    const pieces = piecesOf(this.#stream);
    if (this.#isHeld && pieces > http2Limits.heldPiecesMax) return 'pieces';
    const bytes = this.#stream.readableLength + pieces * http2Limits.pieceOverheadBytes;
    if (bytes <= http2Limits.uncountedBytesMax) return undefined;
    this.#memory = this.context.unreadBodies.reserve(this.remote.address, bytes);
    return this.#memory === undefined ? 'memory' : undefined;
  }

  #releaseMemory(): void {
    if (this.#memory !== undefined) this.context.unreadBodies.release(this.#memory);
    this.#memory = undefined;
  }

  #expire(activity: Activity): void {
    this.context.counters.count('http_timeouts', activity);
    switch (activity) {
      case 'body':
        // If the request body times out after its exchange has ended, the response has already been sent, so a 408 is
        // no longer possible.
        if (this.#exchange === undefined) this.#stopReading();
        else this.#exchange.fail(408, 'timeout');
        return;
      case 'response':
        this.#exchange?.fail(504, 'timeout');
        return;
      default:
        this.#exchange?.abort();
        this.#reset('timeout');
    }
  }

  #activity(): Activity | undefined {
    const stream = this.#stream;
    if (stream.destroyed) return undefined;
    if (stream.writableNeedDrain) return 'write';
    if (this.#exchange === undefined) {
      if (stream.writableLength > 0) return 'write';
      return this.#isRequestWhole ? undefined : 'body';
    }
    if (this.#exchange.hasResponse) return undefined;
    if (this.#isRequestWhole || !this.#isRouted || this.#isHeld) return 'response';
    return this.#isGrpc ? 'tunnel' : 'body';
  }

  /** Responds to a request that cannot be served. A malformed request gets a stream reset instead of a response. */
  #reject(fault: HttpFault): void {
    this.context.counters.count('http_faults', fault.code);
    if (fault.status === 400) return this.#reset('malformed');
    rejectUnreadable(this, this.#writer!, fault.status);
    this.#writer!.end([]);
    this.answered();
  }

  /** Fails a request whose body is invalid or too large, or aborts it if the response has already begun. */
  #failBody(fault: HttpFault): void {
    this.context.counters.count('http_faults', fault.code);
    if (fault.status === 400) {
      this.#exchange?.abort();
      this.#reset('malformed');
    } else {
      this.#exchange?.fail(fault.status);
    }
  }

  #flow(): void {
    if (this.#isRequestWhole || !this.#isRouted) return;
    if (this.#isHeld) {
      this.#stream.pause();
    } else if (this.#isReading) {
      this.#stream.resume();
    } else {
      this.#isReading = true;
      this.#stream.on('end', () => this.#guarded(() => this.#takeEnd()));
      this.#stream.on('data', (chunk: Buffer) => this.#guarded(() => this.#takeData(chunk)));
      // A 'data' listener does not resume a stream that was paused explicitly before the first read.
      this.#stream.resume();
    }
  }

  #takeData(chunk: Buffer): void {
    if (this.#exchange === undefined) {
      this.#droppedBytes += chunk.length;
      if (this.#droppedBytes > httpLimits.drainedBytesMax) this.#stopReading();
      this.progressed(chunk.length);
      return;
    }
    this.#bodyBytes += chunk.length;
    if (this.#bodyBytes > httpLimits.requestBodyBytesMax) {
      this.#failBody(httpFault('HTTP_BODY_TOO_LARGE'));
      return;
    }
    this.#exchange.requestData(chunk);
    this.progressed(chunk.length);
  }

  #takeTrailers(raw: readonly string[]): void {
    const trailers = receivedHttp2Trailers(raw);
    if (trailers === undefined) this.#failBody(httpFault('HTTP_TRAILER_INVALID'));
    else this.#trailers = trailers;
  }

  #takeEnd(): void {
    // A reset stream also emits 'end', although its request is incomplete.
    if (this.#stream.closed || this.#stream.destroyed) return;
    this.#isRequestWhole = true;
    this.#exchange?.requestEnd(this.#trailers);
    this.progressed();
  }

  /**
   * Stops reading a body that is too large or too slow after an early response. The reset is sent only after the whole
   * response, because it would otherwise overtake the end of the response.
   */
  #stopReading(): void {
    this.#isTooMuch = true;
    if (this.#stream.state.localClose === 1) this.#reset('unread');
    else this.#stream.pause();
  }

  #drained(): void {
    if (this.#writer !== undefined) this.#writer.isFull = false;
    this.#exchange?.clientFull(false);
    this.progressed();
  }

  #reset(reason: ResetReason): void {
    if (this.#resetFor !== undefined || this.#stream.destroyed) return;
    this.#resetFor = reason;
    this.context.counters.count('http2_resets', reason);
    const isHalf = this.#writer?.isStarted === true && !this.#stream.writableFinished;
    // Node's `close` would send END_STREAM before the reset, so a partial response would look complete. `destroy` sends
    // only the reset, but always with INTERNAL_ERROR.
    if (isHalf) this.#stream.destroy(new Error(reason));
    else this.#stream.close(codeOf[reason]);
  }

  #closed(): void {
    this.#guarded(() => this.#exchange?.abort());
    this.#exchange = undefined;
    this.#releaseMemory();
    forgetListeners(this.#stream);
    this.#owner.left(this, this.#isFault());
  }

  #isFault(): boolean {
    const reason = this.#resetFor;
    if (reason !== undefined) return reason === 'malformed' || reason === 'pieces';
    if (this.#writer?.isComplete !== true) return true;
    // After a complete response, a client may legitimately cancel the rest of its upload.
    return this.#stream.rstCode !== constants.NGHTTP2_NO_ERROR && !this.#stream.writableFinished;
  }

  /** Catches internal errors, so that a bug fails this stream but not its connection. */
  #guarded(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.context.counters.count('http_defects', 'stream');
      this.context.log.error({ error }, 'HTTP request failed');
      this.#closeOnDefect();
    }
  }

  #closeOnDefect(): void {
    try {
      this.defect();
    } catch {
      this.#reset('broken');
    }
  }
}

/** Returns the method of a rejected request, which is needed because a response to HEAD has no body. */
function methodOf(raw: readonly string[]): string {
  return raw[1 + raw.indexOf(':method')] ?? '';
}

/** Returns the number of chunks in the stream's read buffer. `readableBuffer` is not documented by Node. */
function piecesOf(stream: ServerHttp2Stream): number {
  const { readableBuffer } = stream as { readonly readableBuffer?: { readonly length: number } };
  return readableBuffer?.length ?? 0;
}
