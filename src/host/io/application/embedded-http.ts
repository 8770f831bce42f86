import { continueHead } from '../../../proxy/http-proxy/exchange/error-response.ts';
import {
  type BodyFraming,
  HeaderBlock,
  type HeaderList,
  type RequestHead,
  type RequestReceiver,
  type ResetCode,
  type ResponseReceiver,
} from '../../../protocol/http/index.ts';
import {
  closeUnread,
  EmbeddedBody,
  type Pace,
} from '../../../sessions/module/web/embedded-body.ts';
import type { Outcome } from '../../../sessions/store/round.ts';
import { SessionStoreError } from '../../../sessions/store/store-error.ts';
import type { ConnectionGates } from '../../../sessions/module/web/http-session-scope.ts';
import type { RequestParts } from '../../../sessions/module/web/module-request.ts';
import { StreamedBody } from '../../../sessions/module/web/streamed-body.ts';
import type {
  EmbeddedHttpResponse,
  EmbeddedWebSocket,
} from '../../../sessions/module/interface.ts';
import { kindOpenedBy } from '../../../proxy/http-proxy/long-connection.ts';
import type { BodyPacer } from './body-pacer.ts';
import {
  acceptingFields,
  webSocketKey,
  WebSocketTunnel,
  type WebSocketParts,
} from './embedded-web-socket.ts';

const { STATUS_CODES, validateHeaderName, validateHeaderValue } =
  process.getBuiltinModule('node:http');

/**
 * Passes an HTTP request to the embedded module and returns its response. The function adds the request's `session`
 * member before it calls the module.
 */
export type HttpHandler = (
  request: RequestParts,
) => EmbeddedHttpResponse | Promise<EmbeddedHttpResponse>;

export interface EmbeddedExchangeEvents {
  /** Undefined if the request has no access to a session. */
  readonly gates?: ConnectionGates | undefined;
  /** Reports that the handler or its response body has thrown. The client gets a 500 or a reset. */
  failed(error: unknown): void;
  /** Reports that the client has exceeded a limit or violated a protocol. */
  count(reason: string): void;
  socketOpened(socket: EmbeddedWebSocket): void;
  /** Reports that a listener of a WebSocket, or other work after the response, goes on asynchronously. */
  listenerRuns(result: Promise<unknown>): void;
  /** Reports the end of the exchange, successful or not. It is called once. */
  ended(): void;
}

/** The parts of the peer that all exchanges share. */
export interface ExchangeParts extends Omit<WebSocketParts, 'pace'> {
  readonly pacer: BodyPacer;
}

/** The headers that are removed from a module's response, because the peer controls framing and connections. */
const strippedHeaders: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

const plainText = HeaderBlock.of([['Content-Type', 'text/plain; charset=utf-8']]);

const upgradeRequired: EmbeddedHttpResponse = {
  status: 426,
  headers: [
    ['Content-Type', 'text/plain; charset=utf-8'],
    ['Sec-WebSocket-Version', '13'],
  ],
  body: 'Open this URL as a WebSocket\n',
};

/** The largest piece of a body that is written at once, so that `pause` takes effect soon. */
const pieceBytes = 65_536;

/** One HTTP exchange that a module's handler serves. */
export class EmbeddedExchange implements RequestReceiver {
  readonly #request: RequestHead;
  readonly #response: ResponseReceiver;
  readonly #events: EmbeddedExchangeEvents;
  readonly #body: EmbeddedBody;
  readonly #parts: ExchangeParts;
  /** The pace of the response body. */
  readonly #pace: Pace;
  readonly #abort = new AbortController();
  #state: 'waiting' | 'answering' | 'done' = 'waiting';
  /** The open WebSocket, if the module has accepted one. */
  #tunnel: WebSocketTunnel | undefined;
  #isEventStream = false;
  #mustLeave = false;
  #isPaused = false;
  #continue: (() => void) | undefined;

  /**
   * Starts serving a request. If `handler` is undefined, the exchange is reset as `refused`, so that another instance
   * may serve it.
   */
  constructor(
    request: RequestHead,
    response: ResponseReceiver,
    handler: HttpHandler | undefined,
    events: EmbeddedExchangeEvents,
    parts: ExchangeParts,
  ) {
    const { pacer } = parts;
    this.#request = request;
    this.#response = response;
    this.#events = events;
    this.#parts = parts;
    this.#pace = pacer.forProducer();
    this.#body = new EmbeddedBody(
      {
        pause: () => response.pause(),
        resume: () => response.resume(),
        wanted: () => this.#continueRequest(),
      },
      pacer.forReader(),
    );
    // An upgrade request has no body. Bytes follow only after a 101.
    if (request.framing.kind === 'tunnel') this.#body.end();
    // The handler runs in a microtask, because the caller must hold this object before the response begins.
    void Promise.resolve().then(() => this.#serve(handler));
  }

  /** Whether this is a WebSocket or an event stream, whose client reconnects when it ends. */
  get isConnection(): boolean {
    return this.#tunnel !== undefined || this.#isEventStream;
  }

  get tunnel(): WebSocketTunnel | undefined {
    return this.#tunnel;
  }

  data(chunk: Uint8Array): void {
    if (this.#tunnel?.data(chunk) === false) this.#response.pause();
    else if (!this.#body.push(chunk)) {
      this.#events.count('body-limit');
      this.#giveUp('limit');
    }
  }

  end(): void {
    this.#tunnel?.end();
    this.#body.end();
  }

  reset(code: ResetCode): void {
    // The ingress peer stops an upload whose response is complete, which is not the client's doing.
    if (this.#isDone() && this.#body.isStrict) this.#body.discard();
    this.#finish(`The client went away (${code})`);
  }

  pause(): void {
    this.#isPaused = true;
    this.#tunnel?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#tunnel?.resume();
    this.#goOn();
  }

  /** Aborts the exchange from the server's end. */
  break(): void {
    this.leave();
    this.#giveUp('broken');
  }

  /**
   * Ends a WebSocket or an event stream so that its client reconnects. If the response has not begun, it ends as soon as
   * it turns out to be one of these. Other responses are not affected.
   */
  leave(): void {
    this.#mustLeave = true;
    this.#tunnel?.leave();
    if (!this.#isEventStream || this.#isDone()) return;
    this.#end();
    this.#goOn();
    this.#abort.abort(abortError('The event stream must move to another instance'));
  }

  /** Sends 100 Continue to a client that expects it, once the module reads the body (RFC 9110 section 10.1.1). */
  #continueRequest(): void {
    const isAsked = this.#request.headers
      .all('expect')
      .some((value) => value.toLowerCase() === '100-continue');
    if (!isAsked || this.#state !== 'waiting') return;
    this.#response.head(continueHead);
  }

  async #serve(handler: HttpHandler | undefined): Promise<void> {
    if (handler === undefined) {
      this.#giveUp('refused');
    }
    if (handler === undefined || this.#isDone()) {
      return;
    }
    const head = this.#request;
    const isWebSocket = webSocketKey(head) !== undefined;
    try {
      await this.#answer(
        await handler({ head, body: this.#body, abort: this.#abort, isWebSocket }),
      );
    } catch (error) {
      this.#fail(error);
    }
  }

  async #answer(response: EmbeddedHttpResponse): Promise<void> {
    if (response.status === 101 && response.webSocket !== undefined)
      return this.#upgrade(response, response.webSocket);
    const head = responseHead(response);
    const { body } = response;
    if (this.#isDone() || !this.#hasBody(response.status)) {
      await closeUnread(body);
      this.#headAndEnd(head, response);
      return;
    }
    this.#state = 'answering';
    const { status, reason, headers } = head;
    const framed = { status, reason, headers, framing: framingOf(body) };
    this.#isEventStream = kindOpenedBy(framed, this.#request.method) === 'events';
    this.#response.head(framed);
    if (this.#mustLeave) this.leave();
    const sending = this.#sendBody(body);
    if (sending !== undefined) await sending;
    this.#end();
  }

  /** Returns undefined for a short body, which leaves in the same step as its head. */
  #sendBody(body: EmbeddedHttpResponse['body']): Promise<void> | undefined {
    if (!isWhole(body))
      return this.#resume(() =>
        this.#isEventStream ? this.#streamEvents(body) : this.#stream(body),
      );
    const bytes = typeof body === 'object' ? body : Buffer.from(body ?? '');
    if (bytes.length > pieceBytes || this.#isPaused) return this.#send(bytes);
    this.#write(bytes);
    return undefined;
  }

  async #upgrade(
    response: EmbeddedHttpResponse,
    opened: NonNullable<EmbeddedHttpResponse['webSocket']>,
  ): Promise<void> {
    const key = webSocketKey(this.#request);
    if (key === undefined) return this.#answer(upgradeRequired);
    const headers = headerBlock(response.headers, acceptingFields(key));
    if (this.#isDone()) return;
    this.#state = 'answering';
    const framing = { kind: 'tunnel' } as const;
    // The tunnel must exist first, because sending the 101 releases any bytes that the client has sent early.
    const tunnel = (this.#tunnel = new WebSocketTunnel(
      key,
      this.#response,
      {
        ...this.#events,
        ended: () => this.#finish('The WebSocket has closed'),
      },
      { ...this.#parts, pace: this.#parts.pacer.forReader() },
    ));
    this.#response.head({ status: 101, reason: 'Switching Protocols', headers, framing });
    this.#events.socketOpened(tunnel.socket);
    tunnel.guard(() => this.#resume(() => opened(tunnel.socket)));
    if (this.#mustLeave) tunnel.leave();
  }

  /** Sends a response without a body. The response to a HEAD request still states the body's length. */
  #headAndEnd(head: ReturnType<typeof responseHead>, response: EmbeddedHttpResponse): void {
    if (this.#isDone()) {
      return;
    }
    const framing = framingOf(response.body);
    const isAnnounced = this.#request.method === 'HEAD' && framing.kind === 'length';
    this.#state = 'answering';
    this.#response.head({ ...head, framing: isAnnounced ? framing : { kind: 'none' } });
    this.#end();
  }

  /** A body waits for its next share only after a chunk, so that no event is delayed once the module has produced it. */
  async #stream(body: AsyncIterable<Uint8Array>): Promise<void> {
    // This begins the body's share, which must include the time for its first chunk.
    await this.#pace();
    for await (const chunk of body) {
      await this.#passGate();
      await this.#send(chunk);
      if (!this.#isDone()) await this.#pace();
      if (this.#isDone()) return;
    }
    await this.#passGate();
  }

  /** Each event is read at once, even while an earlier one waits, because the gate must see the writes of the step that sent it. */
  async #streamEvents(body: AsyncIterable<Uint8Array>): Promise<void> {
    let sent = Promise.resolve();
    let unsentBytes = 0;
    await this.#pace();
    try {
      for await (const chunk of body) {
        const event = Buffer.from(chunk);
        unsentBytes += event.length + 1;
        sent = Promise.all([sent, this.#passGate()]).then(async () => {
          await this.#send(event);
          unsentBytes -= event.length + 1;
        });
        sent.catch((error: unknown) => this.#fail(error));
        if (this.#isPaused || unsentBytes > pieceBytes) await sent;
        if (!this.#isDone()) await this.#pace();
        if (this.#isDone()) return;
      }
    } catch (error) {
      // The events before a failure of the body may tell the client about it.
      await sent;
      throw error;
    }
    await Promise.all([sent, this.#passGate()]);
  }

  #resume<Result>(call: () => Result): Result {
    return this.#events.gates === undefined ? call() : this.#events.gates.resume(call);
  }

  /** @throws {SessionStoreError} if the next part of the body could report a state that is not kept */
  async #passGate(): Promise<void> {
    const { gates } = this.#events;
    if (gates === undefined) return;
    const outcome = await new Promise<Outcome>((done) =>
      gates.whenChunkCommitted(done, this.#isEventStream),
    );
    if (outcome !== 'kept') throw new SessionStoreError(outcome);
  }

  /** Writes a chunk with backpressure, unless the exchange ends meanwhile. */
  async #send(chunk: Uint8Array): Promise<void> {
    for (let start = 0; start < chunk.length; start += pieceBytes) {
      if (start > 0) await this.#pace();
      while (this.#isPaused && !this.#isDone()) {
        await new Promise<void>((resolve) => {
          this.#continue = resolve;
        });
      }
      if (this.#isDone()) return;
      this.#write(chunk.subarray(start, start + pieceBytes));
    }
  }

  /** The bytes are written later, when the module may have reused its buffer, so they are copied. */
  #write(piece: Uint8Array): void {
    if (piece.length > 0 && !this.#isDone()) this.#response.data(Buffer.from(piece));
  }

  #end(): void {
    if (!this.#isDone()) {
      this.#state = 'done';
      this.#response.end([]);
      this.#body.discard();
      this.#events.ended();
    }
  }

  #fail(error: unknown): void {
    if (this.#isDone()) {
      return;
    }
    this.#events.failed(error);
    if (this.#state === 'answering') {
      this.#giveUp('broken');
      return;
    }
    const text = Buffer.from('Internal Server Error\n');
    this.#state = 'answering';
    this.#response.head({
      status: 500,
      reason: 'Internal Server Error',
      headers: plainText,
      framing: { kind: 'length', bytes: text.length },
    });
    if (this.#request.method !== 'HEAD') {
      this.#response.data(text);
    }
    this.#end();
  }

  #giveUp(code: ResetCode): void {
    if (!this.#isDone()) {
      this.#finish(`The exchange was ended (${code})`);
      this.#response.reset(code);
    }
  }

  #finish(reason: string): void {
    const cause = abortError(reason);
    this.#body.fail(cause);
    if (this.#isDone()) {
      return;
    }
    this.#state = 'done';
    this.#tunnel?.reset();
    this.#goOn();
    this.#abort.abort(cause);
    this.#events.ended();
  }

  #goOn(): void {
    const goOn = this.#continue;
    this.#continue = undefined;
    goOn?.();
  }

  /** This is a method so that TypeScript does not narrow `#state`, which can change during an `await`. */
  #isDone(): boolean {
    return this.#state === 'done';
  }

  #hasBody(status: number): boolean {
    return this.#request.method !== 'HEAD' && status !== 204 && status !== 304;
  }
}

function abortError(message: string): DOMException {
  return new DOMException(message, 'AbortError');
}

/** @throws {RangeError} for an invalid status, or a TypeError for an invalid header */
function responseHead(response: EmbeddedHttpResponse): {
  status: number;
  reason: string;
  headers: HeaderBlock;
} {
  const { status, headers } = response;
  if (!Number.isInteger(status) || status < 200 || status > 599) {
    throw new RangeError(
      `${status} is not a final HTTP status (200 to 599, or 101 with webSocket)`,
    );
  }
  return { status, reason: STATUS_CODES[status] ?? '', headers: headerBlock(headers) };
}

/** Validates a module's headers and appends the peer's own. */
function headerBlock(headers: HeaderList = [], own: HeaderList = []): HeaderBlock {
  for (const [name, value] of headers) {
    validateHeaderName(name);
    validateHeaderValue(name, value);
  }
  const kept = headers.filter(([name]) => !strippedHeaders.has(name.toLowerCase()));
  return HeaderBlock.of([...kept, ...own]);
}

function framingOf(body: EmbeddedHttpResponse['body']): BodyFraming {
  if (isWhole(body)) {
    return { kind: 'length', bytes: Buffer.byteLength(body ?? '') };
  }
  const bytes = body instanceof StreamedBody ? body.bytes : undefined;
  return bytes === undefined ? { kind: 'chunked' } : { kind: 'length', bytes };
}

function isWhole(body: EmbeddedHttpResponse['body']): body is string | Uint8Array | undefined {
  return body === undefined || typeof body === 'string' || body instanceof Uint8Array;
}
