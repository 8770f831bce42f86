import { type ClientHttp2Stream, constants } from 'node:http2';
import { Readable } from 'node:stream';
import {
  grpcTrailersOfReset,
  hasGrpcType,
  type HeaderList,
  type ResetCode,
} from '../../../protocol/http/index.ts';
import { isGrpc } from '../../../proxy/http-proxy/long-connection.ts';
import { forgetListeners } from '../forget-listeners.ts';
import type { RequestCarrier, UpstreamExchange } from './exchange.ts';
import { responseHead, responseTrailers, trailerFields } from './http2-head.ts';
import type { UpstreamHttpTimeoutsConfig } from '../../config/config.ts';

/** In the `rest` state, the response is complete and the server may still read the remainder of the request. */
type Activity = 'response' | 'body' | 'rest';

/** The members of `UpstreamHttp2Session` that its streams use. */
interface StreamOwner {
  readonly timeouts: UpstreamHttpTimeoutsConfig;
  readonly restMs: number;
  readonly receivedCount: number;
  readonly isBroken: boolean;
  readonly isDestroyed: boolean;
  nowMs(): number;
  count(reason: string): void;
  markReceived(): void;
  responded(exchange: UpstreamExchange, status: number, grpcStatus?: string): void;
  mayHaveProcessed(streamId: number | undefined): boolean;
  resend(exchange: UpstreamExchange): void;
  closed(stream: UpstreamHttp2Stream): void;
}

/** The HTTP/2 stream that carries one request and its response (RFC 9113 section 8.1). */
export class UpstreamHttp2Stream implements RequestCarrier {
  readonly isProbe: boolean;
  readonly #stream: ClientHttp2Stream;
  readonly #session: StreamOwner;
  readonly #timeouts: UpstreamHttpTimeoutsConfig;
  readonly #receivedBefore: number;
  /** Whether the request's HEADERS frame ended the stream, so that no body follows. */
  readonly #isHeadAlone: boolean;
  #exchange: UpstreamExchange | undefined;
  #hasBegun = false;
  #hasHead = false;
  #hasGrpcHead = false;
  #hasEnd = false;
  #trailersToSend: HeaderList = [];
  #trailers: HeaderList = [];
  #isPaused = false;
  #isRequesterPaused = false;
  #activity: Activity = 'response';
  #deadlineMs = 0;

  constructor(
    stream: ClientHttp2Stream,
    session: StreamOwner,
    exchange: UpstreamExchange,
    isHeadAlone: boolean,
  ) {
    this.isProbe = exchange.isProbe === true;
    this.#stream = stream;
    this.#session = session;
    this.#exchange = exchange;
    this.#timeouts = exchange.timeouts ?? session.timeouts;
    this.#isHeadAlone = isHeadAlone;
    this.#receivedBefore = session.receivedCount;
    this.#wait('response');
    this.#listen(stream);
  }

  /** The number of bytes that are written but not yet sent to the server. */
  get bufferedBytes(): number {
    return this.#stream.writableLength;
  }

  /** Whether the exchange is waiting for the server rather than for the requester. */
  get isAwaitingServer(): boolean {
    return this.#exchange !== undefined && !this.#isWaitingForRequester();
  }

  sweep(): void {
    if (this.#session.nowMs() < this.#deadlineMs) return;
    if (this.#exchange === undefined) {
      this.#cancel();
    } else if (!this.#isWaitingForRequester()) {
      this.#session.count(`timeout-${this.#activity}`);
      this.#fail('timeout');
    }
  }

  /** Closes the stream because its session has closed, whether or not `node:http2` reports that for the stream. */
  lost(): void {
    this.#closed();
  }

  bodyData(chunk: Uint8Array): void {
    if (this.#isHeadAlone || this.#stream.closed) return;
    this.#wait(this.#activity);
    this.#exchange?.keep(chunk);
    if (this.#stream.write(chunk)) return;
    // Pause the request body whenever a write fills the send buffer, because other code may have resumed it since the
    // last pause.
    this.#isRequesterPaused = true;
    this.#exchange?.response.pause();
  }

  bodyEnd(trailers: HeaderList): void {
    this.#wait(this.#activity);
    this.#trailersToSend = trailers;
    if (!this.#isHeadAlone && !this.#stream.closed) this.#stream.end();
  }

  abandon(): void {
    this.#exchange = undefined;
    this.#cancel();
  }

  pauseResponse(): void {
    this.#isPaused = true;
    if (this.#hasHead) this.#stream.pause();
  }

  resumeResponse(): void {
    this.#isPaused = false;
    this.#wait(this.#activity);
    if (this.#hasHead) this.#stream.resume();
  }

  #listen(stream: ClientHttp2Stream): void {
    stream.on('headers', (_headers, _flags, fields) => this.#interim(fields));
    stream.on('response', (_headers, flags, fields) =>
      this.#respond(fields, (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0),
    );
    stream.on('trailers', (_headers: unknown, _flags: unknown, fields: string[]) =>
      this.#takeTrailers(fields),
    );
    stream.push = pushAndReportEnd;
    stream.on('endStream', () => (this.#hasEnd = true));
    stream.on('end', () => this.#ended());
    stream.on('drain', () => this.#resumeRequester());
    stream.on('wantTrailers', () => this.#sendTrailers());
    // Ignore the stream's 'error' event, because its 'close' event reports the same failure.
    stream.on('error', () => undefined);
    stream.on('close', () => {
      forgetListeners(stream);
      this.#closed();
    });
  }

  #interim(fields: readonly string[]): void {
    const exchange = this.#begin();
    if (exchange === undefined) return;
    const head = responseHead(fields, exchange.request.method, false);
    if (typeof head === 'string') this.#reject(head);
    // HTTP/2 does not support 101 (RFC 9113 section 8.6).
    else if (head.status === 101) this.#reject('HTTP_UPGRADE_UNASKED');
    else exchange.response.head(head);
  }

  #respond(fields: readonly string[], isWhole: boolean): void {
    // `:status` is the only pseudo-header of a response, so it comes first (RFC 9113 section 8.3).
    const exchange = this.#begin(Number(fields[1]));
    if (exchange === undefined) return;
    const head = responseHead(fields, exchange.request.method, isWhole);
    if (typeof head === 'string') return this.#reject(head);
    this.#session.responded(exchange, head.status, head.headers.get('grpc-status'));
    this.#hasHead = true;
    this.#hasGrpcHead = exchange.request.method === 'POST' && hasGrpcType(head);
    this.#wait('body');
    exchange.response.head(head);
    this.#stream.on('data', (chunk: Buffer) => this.#data(chunk));
    if (isWhole && this.#exchange === exchange) this.#finish(exchange);
    else if (!this.#isPaused) this.#stream.resume();
  }

  #data(chunk: Buffer): void {
    this.#session.markReceived();
    this.#wait('body');
    this.#exchange?.response.data(chunk);
  }

  #takeTrailers(fields: readonly string[]): void {
    if (this.#begin() === undefined) return;
    const trailers = responseTrailers(fields);
    if (trailers === undefined) this.#reject('HTTP_TRAILER_INVALID');
    else this.#trailers = trailers;
  }

  #ended(): void {
    const exchange = this.#exchange;
    if (exchange === undefined) return;
    if (this.#hasEnd && this.#hasHead) this.#finish(exchange);
    else if (this.#hasHead && !this.#isResetCall(exchange)) this.#reject('truncated');
  }

  /** Records the arrival of response headers or trailers, and returns the exchange if it is still active. */
  #begin(status = 0): UpstreamExchange | undefined {
    this.#session.markReceived();
    this.#wait(this.#activity);
    const exchange = this.#exchange;
    if (exchange !== undefined && !this.#hasBegun) {
      this.#hasBegun = true;
      exchange.answered(status);
    }
    return exchange;
  }

  /**
   * Completes the exchange. If the response ends before the request, the upload is cancelled (RFC 9113 section 8.1).
   */
  #finish(exchange: UpstreamExchange): void {
    this.#exchange = undefined;
    this.#wait('rest');
    // No body data remains at this point. Reading on lets the stream close.
    this.#stream.resume();
    if (!exchange.isRequestComplete) this.#cancel();
    exchange.complete(this.#trailers);
  }

  #reject(reason: string): void {
    this.#session.count(reason);
    this.#fail('broken');
  }

  /** Fails the exchange immediately, without waiting for the stream to close. */
  #fail(code: ResetCode): void {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    this.#cancel();
    exchange?.fail(code);
  }

  #cancel(): void {
    // Node keeps a stream that both sides have ended allocated until its data is read. This cancelled stream will never
    // be read, so destroy it.
    if (this.#stream.closed) {
      this.#stream.destroy();
      return;
    }
    // `close` would end the request before resetting it, which would make a truncated body look complete.
    this.#stream.end = () => this.#stream;
    this.#stream.close(constants.NGHTTP2_CANCEL);
  }

  #closed(): void {
    this.#session.closed(this);
    const exchange = this.#exchange;
    if (exchange === undefined) return;
    this.#exchange = undefined;
    const isRefused = !this.#hasBegun && this.#isUnprocessed();
    const isStale = this.#isStale() && exchange.isRepeatable;
    this.#session.count(isRefused ? 'refused-stream' : isStale ? 'stale' : 'reset-stream');
    if ((isRefused || isStale) && exchange.canMove) {
      exchange.dropped();
      this.#session.resend(exchange);
    } else if (isRefused) exchange.fail('refused');
    else if (this.#isResetCall(exchange)) this.#endResetCall(exchange);
    else exchange.fail(this.#failure());
  }

  /** Returns whether a server has reset a gRPC call. Node also gives the streams of a lost connection a reset code. */
  #isResetCall({ request }: UpstreamExchange): boolean {
    if (this.#session.isDestroyed || !this.#stream.closed || this.isProbe) return false;
    return isGrpc(request) && (this.#hasGrpcHead || !this.#hasHead);
  }

  /** Sends the reset as a status, which keeps its meaning through other peers. A failure would become UNAVAILABLE, which clients retry. */
  #endResetCall(exchange: UpstreamExchange): void {
    const trailers = grpcTrailersOfReset(this.#stream.rstCode);
    if (this.#hasHead) exchange.complete(trailers);
    else exchange.failCall(trailers);
  }

  #isUnprocessed(): boolean {
    const { id, rstCode } = this.#stream;
    const isRefused = rstCode === constants.NGHTTP2_REFUSED_STREAM;
    return isRefused || !this.#session.mayHaveProcessed(id);
  }

  /** Returns whether the reused connection appears to have died before this request was sent. */
  #isStale(): boolean {
    const { receivedCount, isBroken } = this.#session;
    return isBroken && receivedCount > 0 && receivedCount === this.#receivedBefore;
  }

  #failure(): ResetCode {
    return this.#stream.rstCode === constants.NGHTTP2_ENHANCE_YOUR_CALM ? 'limit' : 'broken';
  }

  #sendTrailers(): void {
    if (this.#stream.closed || this.#stream.destroyed) return;
    try {
      this.#stream.sendTrailers(trailerFields(this.#trailersToSend));
    } catch {
      this.#reject('unwritable');
    }
  }

  #resumeRequester(): void {
    if (!this.#isRequesterPaused) return;
    this.#isRequesterPaused = false;
    this.#wait(this.#activity);
    this.#exchange?.response.resume();
  }

  #wait(activity: Activity): void {
    this.#activity = activity;
    this.#deadlineMs = this.#session.nowMs() + this.#timeoutMs(activity);
  }

  #timeoutMs(activity: Activity): number {
    switch (activity) {
      case 'response':
        return this.#timeouts.responseMs;
      case 'body':
        return this.#timeouts.bodyMs;
      case 'rest':
        return this.#session.restMs;
    }
  }

  /** Returns whether the requester is causing the delay, by not reading the response or by still uploading. */
  #isWaitingForRequester(): boolean {
    if (this.#exchange === undefined) return false;
    if (this.#activity === 'body') return this.#isPaused;
    return !this.#exchange.isRequestComplete && !this.#isRequesterPaused;
  }
}

/**
 * Replaces a stream's `push`, and emits 'endStream' for a real END_STREAM. To a reader, the end of the body and a reset
 * with NO_ERROR look the same, and a truncated body must never pass as complete. All streams share this function,
 * because V8 allocates a closure that is assigned to a property in the old generation, where it would retain its stream.
 */
function pushAndReportEnd(
  this: ClientHttp2Stream,
  chunk: unknown,
  encoding?: BufferEncoding,
): boolean {
  if (chunk === null && !this.closed) this.emit('endStream');
  return Readable.prototype.push.call(this, chunk, encoding);
}
