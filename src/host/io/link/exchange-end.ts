import type {
  HeaderList,
  RequestReceiver,
  ResetCode,
  ResponseHead,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import type { LinkLimits } from './options.ts';
import type { Outbox } from './outbox.ts';
import type { HttpBodyFrame, HttpDataFrame } from './frame.ts';

const noBytes = new Uint8Array(0);

/** The services that an exchange needs from its lane. */
interface ExchangeHost {
  readonly outbox: Outbox;
  readonly limits: LinkLimits;
  /** Accounts for body bytes that were sent or received. */
  passed(bytes: number): void;
  /** Registers an exchange whose `proceed` method must be called when the lane's send queue has room again. */
  stalled(exchange: ExchangeEnd): void;
  closed(exchange: ExchangeEnd): void;
}

/**
 * One end of an HTTP exchange over a link, with credit-based flow control. It sends the local body as far as the remote
 * peer's credit allows, passes the remote body to the local party, and grants credit as the local party accepts it.
 *
 * The local party is the client connection at the ingress peer, and the application at the serving peer.
 */
export class ExchangeEnd implements RequestReceiver {
  readonly id: number;
  protected readonly host: ExchangeHost;
  #local: RequestReceiver | undefined;
  #isClosed = false;

  // The following fields track the HTTP body that this end sends to the remote peer.
  #credit: number;
  #queue: Uint8Array[] = [];
  /**
   * The number of body bytes that wait to be sent, because the remote peer's flow-control window or the lane's send
   * queue is full.
   */
  #queuedBytes = 0;
  #isLocalPaused = false;
  #hasLocalEnded = false;
  #isEndSent = false;
  #trailers: HeaderList = [];
  /** The last frame's position in the outbox. A reference would keep its headers or data in memory while a tunnel idles. */
  #lastPosition = -1;
  #lastTurn = -1;

  // The following fields track the HTTP body that this end receives from the remote peer.
  #window: number;
  #owedBytes = 0;
  #isCreditHeld = false;
  #hasPeerEnded = false;

  constructor(id: number, host: ExchangeHost, credit: number, local?: RequestReceiver) {
    this.id = id;
    this.host = host;
    this.#credit = credit;
    this.#window = host.limits.exchangeWindowBytes;
    this.#local = local;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Sets the client connection or application at this end, if it was not known when the exchange was created. */
  attach(local: RequestReceiver): void {
    this.#local = local;
    if (this.#isLocalPaused && !this.#isClosed) local.pause();
  }

  // --- Called by the client connection or application at this end

  data(chunk: Uint8Array): void {
    if (this.#isClosed || this.#hasLocalEnded || chunk.length === 0) return;
    if (this.#fitsOneFrame(chunk)) {
      this.#credit -= chunk.length;
      this.#sendData(chunk);
    } else {
      this.#queue.push(chunk);
      this.#queuedBytes += chunk.length;
      this.#drain();
    }
    if (this.#queuedBytes > this.host.limits.exchangeQueueBytesMax) return this.abort('limit');
    if (this.#mustPause() && !this.#isLocalPaused) {
      this.#isLocalPaused = true;
      this.#local?.pause();
    }
  }

  end(trailers: HeaderList): void {
    if (this.#isClosed || this.#hasLocalEnded) return;
    for (const [name, value] of trailers) assertLatin1(name + value);
    this.#hasLocalEnded = true;
    this.#trailers = trailers;
    if (this.#queue.length === 0) this.#sendEnd();
  }

  reset(code: ResetCode): void {
    if (this.#isClosed) return;
    this.host.outbox.post({ kind: 'reset', exchange: this.id, code });
    this.#close();
  }

  pause(): void {
    this.#isCreditHeld = true;
  }

  resume(): void {
    this.#isCreditHeld = false;
    this.#giveCredit(1);
  }

  // --- Called by the lane

  /** Handles the body part of a frame. Returns false if the remote peer violated the protocol. */
  receiveBody(part: Pick<HttpDataFrame, 'data' | 'end' | 'trailers'>): boolean {
    const { data, end, trailers } = part;
    if (this.#hasPeerEnded && (data.length > 0 || end)) return false;
    if (data.length > this.#window) return false;
    if (data.length > 0) {
      this.#window -= data.length;
      this.#owedBytes += data.length;
      this.#local?.data(data);
      this.host.passed(data.length);
      this.#giveCredit(this.host.limits.exchangeWindowBytes / 4);
    }
    if (end && !this.#isClosed) {
      this.#hasPeerEnded = true;
      this.#local?.end(trailers);
      this.#closeWhenDone();
    }
    return true;
  }

  receiveCredit(bytes: number): void {
    this.#credit += bytes;
    this.proceed();
  }

  /** Ends the exchange locally, because the remote peer reset it or the lane closed. */
  receiveReset(code: ResetCode): void {
    if (this.#isClosed) return;
    this.#close();
    this.#local?.reset(code);
  }

  /** Resets the exchange at both the remote peer and the local client connection or application. */
  abort(code: ResetCode): void {
    if (this.#isClosed) return;
    this.host.outbox.post({ kind: 'reset', exchange: this.id, code });
    this.receiveReset(code);
  }

  /**
   * Resumes sending the HTTP body after the remote peer has extended the flow-control window, or when the lane's send
   * queue has room again.
   */
  proceed(): void {
    if (this.#isClosed) return;
    this.#drain();
    if (this.#queue.length === 0 && this.#hasLocalEnded) this.#sendEnd();
    if (this.#isLocalPaused && !this.isClosed && !this.#mustPause()) {
      this.#isLocalPaused = false;
      if (!this.#hasLocalEnded) this.#local?.resume();
    }
  }

  /**
   * Queues the frame with the request or response headers. Body data that arrives before the frame is encoded is added
   * to it.
   */
  protected begin(frame: HttpBodyFrame): void {
    this.#lastTurn = this.host.outbox.turn;
    this.#lastPosition = this.host.outbox.post(frame);
  }

  /** Returns whether a chunk can be sent at once and in one piece, as most can, so that it needs no queue. */
  #fitsOneFrame({ length }: Uint8Array): boolean {
    const bytesMax = Math.min(this.#credit, this.host.limits.dataBytesPerFrame);
    return this.#queue.length === 0 && length <= bytesMax && !this.#isLaneBehind();
  }

  #mustPause(): boolean {
    return this.#queue.length > 0 || this.#credit === 0 || this.#isLaneBehind();
  }

  #isLaneBehind(): boolean {
    if (this.host.outbox.takesBodies()) return false;
    this.host.stalled(this);
    return true;
  }

  #drain(): void {
    let sent = 0;
    while (sent < this.#queue.length && this.#credit > 0 && !this.#isLaneBehind()) {
      const chunk = this.#queue[sent]!;
      const size = Math.min(chunk.length, this.#credit, this.host.limits.dataBytesPerFrame);
      this.#credit -= size;
      this.#queuedBytes -= size;
      this.#sendData(size === chunk.length ? chunk : chunk.subarray(0, size));
      if (size === chunk.length) sent += 1;
      else this.#queue[sent] = chunk.subarray(size);
    }
    if (sent > 0) this.#queue.splice(0, sent);
  }

  /**
   * Returns this exchange's last queued frame if it has not been encoded yet, so that body data can still be added to
   * it.
   */
  #open(): HttpBodyFrame | undefined {
    return this.host.outbox.queued(this.#lastTurn, this.#lastPosition) as HttpBodyFrame | undefined;
  }

  #sendData(data: Uint8Array): void {
    this.host.passed(data.length);
    const open = this.#open();
    if (open?.data.length === 0) {
      open.data = data;
      this.host.outbox.grow(data.length);
      return;
    }
    const exchange = this.id;
    const frame: HttpDataFrame = { kind: 'data', exchange, data, end: false, trailers: [] };
    this.#lastTurn = this.host.outbox.turn;
    this.#lastPosition = this.host.outbox.post(frame, data.length);
  }

  #sendEnd(): void {
    if (this.#isEndSent) return;
    this.#isEndSent = true;
    const open = this.#open();
    // An HTTP/2 server may send trailers that would not fit in a gRPC message beside a head and data.
    if (open !== undefined && bytesOf(this.#trailers) <= httpLimits.trailerBytesMax) {
      open.end = true;
      open.trailers = this.#trailers;
    } else {
      const exchange = this.id;
      const trailers = this.#trailers;
      this.host.outbox.post({ kind: 'data', exchange, data: noBytes, end: true, trailers });
    }
    this.#closeWhenDone();
  }

  /**
   * Extends the remote peer's flow-control window by the body bytes that this end has consumed, once they amount to at
   * least `enough`.
   */
  #giveCredit(enough: number): void {
    if (this.#isClosed || this.#isCreditHeld || this.#hasPeerEnded) return;
    const bytes = this.#owedBytes;
    if (bytes < enough) return;
    this.#owedBytes = 0;
    this.#window += bytes;
    this.host.outbox.post({ kind: 'credit', exchange: this.id, bytes });
  }

  #closeWhenDone(): void {
    if (this.#isEndSent && this.#hasPeerEnded) this.#close();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.host.closed(this);
  }
}

/** The ingress peer's end of a relayed HTTP exchange, which sends the client's request and receives the response. */
export class ClientEnd extends ExchangeEnd {
  readonly #response: ResponseReceiver;
  #openTurn = -1;
  #hasHead = false;
  /** Declared only, so that a request without a large body does not pay for the field. */
  declare private hasGotCredit?: true;

  constructor(id: number, host: ExchangeHost, credit: number, response: ResponseReceiver) {
    super(id, host, credit, response);
    this.#response = response;
  }

  /**
   * Returns whether the remote peer certainly has not processed the request, so that it can be retried. That holds if
   * the request has not left the send queue. It also holds if the remote peer closed the lane gracefully without
   * responding, because that peer first resets every exchange that it has started.
   */
  isUnprocessed(isGraceful: boolean): boolean {
    return this.#openTurn === this.host.outbox.turn || (isGraceful && !this.#hasHead);
  }

  /** The remote peer pauses a body that has no connection before the first credit is due, and then grants none. */
  get isBuffering(): boolean {
    return this.hasGotCredit !== true;
  }

  override receiveCredit(bytes: number): void {
    this.hasGotCredit = true;
    super.receiveCredit(bytes);
  }

  open(frame: HttpBodyFrame): void {
    this.#openTurn = this.host.outbox.turn;
    this.begin(frame);
  }

  receiveHead(head: ResponseHead): void {
    this.#hasHead = true;
    this.#response.head(head);
  }

  override receiveBody(part: Pick<HttpDataFrame, 'data' | 'end' | 'trailers'>): boolean {
    return this.#hasHead && super.receiveBody(part);
  }
}

/**
 * The serving peer's end of a relayed HTTP exchange, which receives the request and sends the application's response.
 */
export class ServerEnd extends ExchangeEnd implements ResponseReceiver {
  head(response: ResponseHead): void {
    if (this.isClosed) return;
    assertLatin1(response.reason);
    // A frame that is too large for a gRPC message would end the lane with all its exchanges.
    if (response.headers.text.length > this.host.limits.headBytesMax) return this.abort('limit');
    const exchange = this.id;
    this.begin({ kind: 'head', exchange, response, data: noBytes, end: false, trailers: [] });
  }
}

function bytesOf(trailers: HeaderList): number {
  let bytes = 0;
  for (const [name, value] of trailers) bytes += name.length + value.length + 4;
  return bytes;
}

/** A character above U+00FF would be truncated to a different byte on the wire, possibly a line break. */
const beyondLatin1 = /[^\u0000-\u00ff]/;

/** Throws if text for an HTTP start line or header is not latin1, which is a bug in the caller. */
export function assertLatin1(text: string): void {
  if (beyondLatin1.test(text)) throw new TypeError('text of an HTTP head is not latin1');
}
