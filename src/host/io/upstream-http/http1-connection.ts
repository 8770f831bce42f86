import type { OnReadOpts, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { UpstreamHttpTimeoutsConfig } from '../../config/config.ts';
import {
  asksForConnectionLogin,
  type BodyReader,
  type BodySink,
  bringsConnectionLogin,
  chunkedBody,
  chunkLine,
  createBodyReader,
  endToEndResponseHeaders,
  endToEndTrailers,
  announcedFraming,
  type BodyFraming,
  GatheredOutput,
  type HeaderList,
  isFault,
  lastChunk,
  LenientResponseParser,
  noBody,
  type ReceivedFraming,
  type ReceivedResponse,
  type ResetCode,
  responseFraming,
  serializeRequestHead,
  tunnelBody,
  tunnelProtocol,
} from '../../../protocol/http/index.ts';
import { DirectWriter } from '../node-internals/direct-write.ts';
import { ReadBuffer } from '../node-internals/read-buffer.ts';
import { resetConnection } from '../reset-connection.ts';
import { rejectSelfConnection } from '../self-connection.ts';
import { atTurnEnd } from '../turn.ts';
import { isCertificateRejected } from '../upstream-tls/upstream-tls.ts';
import type { RequestCarrier, UpstreamExchange } from './exchange.ts';
import { UpstreamHttpClock } from './clock.ts';
import type { PooledConnection, UpstreamHttpPool } from './pool.ts';

/** The receive buffer that all connections share. Each read is copied out before the next read overwrites it. */
const readBuffer = new ReadBuffer();

/**
 * How a server has failed to keep a new connection.
 *
 * - `refused`: it refused the connection, or did not accept it in time.
 * - `closed`: it accepted the connection and closed it before a request was written.
 * - `dropped`: it closed the connection after the first request was written, without a byte of a response.
 */
export type Rejection = 'refused' | 'closed' | 'dropped';

/** The pool as its HTTP/1.1 connections use it. */
interface Http1Pool extends UpstreamHttpPool<UpstreamHttpConnection> {
  free(connection: UpstreamHttpConnection): void;
  connected(
    connection: UpstreamHttpConnection,
    exchange: UpstreamExchange | undefined,
    proceed: () => void,
  ): void;
  rejected(connection: UpstreamHttpConnection, exchange: UpstreamExchange, how: Rejection): boolean;
}

/**
 * One HTTP/1.1 connection to the upstream server. It carries one exchange at a time, serializing the request and
 * parsing the response. After an upgrade, the tunnel occupies the connection until it closes.
 */
export class UpstreamHttpConnection implements PooledConnection, RequestCarrier, BodySink {
  /** See {@link UpstreamExchange.serverName}. */
  readonly serverName: string | undefined;
  readonly #socket: Socket;
  readonly #direct: DirectWriter;
  readonly #pool: Http1Pool;
  readonly #clock: UpstreamHttpClock;
  readonly #output: GatheredOutput;
  readonly #parser = new LenientResponseParser();
  #exchange: UpstreamExchange | undefined;
  #body: BodyReader | undefined;
  #head: ReceivedResponse | undefined;
  /** While `pausing`, the socket has connected but the request is held back. See `soft-limit.ts`. */
  #state: 'connecting' | 'pausing' | 'ready' = 'connecting';
  #wasUsed = false;
  #hasReceived = false;
  #carriesProbe = false;
  #isRequesterPaused = false;
  #failure: ResetCode = 'broken';
  #error: NodeJS.ErrnoException | null = null;
  #client: string | undefined;

  /**
   * @param open creates the socket with `onread`, which bypasses Node's stream layer; that layer costs more than the
   *   read itself
   */
  constructor(
    open: (onread: OnReadOpts) => Socket,
    timeouts: UpstreamHttpTimeoutsConfig,
    pool: Http1Pool,
    serverName: string | undefined,
  ) {
    this.serverName = serverName;
    this.#socket = open({
      buffer: readBuffer.bytes,
      callback: (length) => {
        this.#guard(() => this.#receive(readBuffer.copy(length)));
        return true;
      },
    });
    this.#direct = new DirectWriter(this.#socket);
    this.#pool = pool;
    this.#clock = new UpstreamHttpClock(timeouts, pool);
    this.#output = new GatheredOutput((output, tail) => this.#write(output, tail), atTurnEnd);
    const connectEvent = this.#socket instanceof TLSSocket ? 'secureConnect' : 'connect';
    this.#socket.on(connectEvent, () => this.#guard(() => this.#connected()));
    this.#socket.on('drain', () => this.#guard(() => this.#resumeRequester()));
    this.#socket.on('end', () => this.#guard(() => this.#ended()));
    this.#socket.on('close', () => this.#guard(() => this.#closed()));
    this.#socket.on('error', (error) => {
      this.#error = error;
      if (!isCertificateRejected(error)) return;
      // The server has not read the request, so it can fail over.
      this.#failure = 'refused';
      this.#socket.destroy();
    });
  }

  /** Catches internal errors, so that a bug closes this connection and its exchange but does not crash the peer. */
  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#pool.defect(error);
      this.#socket.destroy();
    }
  }

  /** The number of active exchanges of clients, 0 or 1. An ended tunnel counts until its last bytes are written. */
  get exchanges(): number {
    const { activity } = this.#clock;
    return activity === 'idle' || activity === 'login' || this.#carriesProbe ? 0 : 1;
  }

  /**
   * The ID of the client that has used NTLM or Negotiate on this upstream connection. Requests of other clients never
   * use the connection, because it may be authenticated. The value is empty if that client has no ID, and undefined if
   * no client has used either scheme on it.
   */
  get client(): string | undefined {
    return this.#client;
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength + this.#output.pendingBytes;
  }

  /** False once the connection is closing, so that the pool selects another one. */
  get isUsable(): boolean {
    return !this.#socket.destroyed;
  }

  /** Starts an exchange. If the socket is still connecting, the request is sent when it has connected. */
  begin(exchange: UpstreamExchange): void {
    this.#exchange = exchange;
    this.#carriesProbe = exchange.isProbe === true;
    this.#hasReceived = false;
    if (this.#state === 'ready') this.#send(exchange);
  }

  /** Takes back the exchange, which must not have been sent. */
  detach(): UpstreamExchange | undefined {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    return exchange;
  }

  async close(): Promise<void> {
    if (this.#socket.closed) return;
    await new Promise<void>((resolve) => {
      this.#socket.once('close', () => resolve());
      this.#socket.destroy();
    });
  }

  sweep(): void {
    if (!this.#clock.isOver || this.#state === 'pausing' || this.#isWaitingForRequester()) return;
    this.#pool.count(`timeout-${this.#clock.activity}`);
    this.#failure = this.#clock.activity === 'connect' ? 'refused' : 'timeout';
    this.#socket.destroy();
  }

  bodyData(chunk: Uint8Array): void {
    this.#clock.restart();
    if (this.#exchange?.request.framing.kind !== 'chunked') {
      this.#output.bytes(chunk);
    } else if (chunk.length > 0) {
      this.#output.text(chunkLine(chunk.length));
      this.#output.bytes(chunk);
      this.#output.text('\r\n');
    }
  }

  bodyEnd(trailers: HeaderList): void {
    if (this.#clock.activity === 'tunnel') {
      this.#output.flush();
      this.#socket.end();
      this.#tunnelEnded();
      return;
    }
    this.#clock.restart();
    if (this.#exchange?.request.framing.kind === 'chunked') this.#output.text(lastChunk(trailers));
  }

  abandon(): void {
    this.#exchange = undefined;
    if (this.#clock.activity !== 'tunnel') {
      this.#socket.destroy();
      return;
    }
    this.#output.flush();
    resetConnection(this.#socket);
  }

  pauseResponse(): void {
    this.#socket.pause();
  }

  resumeResponse(): void {
    this.#clock.restart();
    this.#socket.resume();
  }

  data(chunk: Buffer): void {
    this.#exchange?.response.data(chunk);
  }

  end(trailers: HeaderList): void {
    this.#finish(trailers);
  }

  #connected(): void {
    if (rejectSelfConnection(this.#socket)) return;
    this.#state = 'pausing';
    this.#pool.reached(this.serverName);
    this.#pool.connected(this, this.#exchange, () => this.#guard(() => this.#ready()));
  }

  #ready(): void {
    if (this.#socket.destroyed) return;
    this.#state = 'ready';
    // If the request was cancelled while connecting, no byte has been sent and the connection can be reused.
    if (this.#exchange?.isOver === true) this.#exchange = undefined;
    if (this.#exchange === undefined) this.#rest();
    else this.#send(this.#exchange);
  }

  #send(exchange: UpstreamExchange): void {
    this.#clock.beginRequest(exchange.timeouts);
    if (bringsConnectionLogin(exchange.request.headers)) this.#keepFor(exchange);
    this.#output.text(serializeRequestHead(exchange.request, exchange.routingHeaders));
    exchange.carriedBy(this);
  }

  #receive(bytes: Buffer): void {
    // A full server may send 503 to a new connection without waiting for a request.
    if (this.#state !== 'ready') return void this.#socket.destroy();
    this.#hasReceived = true;
    let at = 0;
    while (at < bytes.length && this.#exchange !== undefined) {
      at = this.#body === undefined ? this.#takeHead(bytes, at) : this.#takeBody(bytes, at);
    }
    if (this.#socket.destroyed) return;
    if (at < bytes.length) {
      // Unsolicited bytes could be mistaken for the response to the next request.
      this.#pool.count('unasked');
      this.#socket.destroy();
    } else if (this.#exchange === undefined) {
      this.#rest();
    } else {
      this.#clock.restart();
    }
  }

  #takeHead(bytes: Buffer, at: number): number {
    const progress = this.#parser.feed(bytes, at);
    if (progress.kind === 'more') return bytes.length;
    if (progress.kind === 'fault') {
      this.#reject(progress.code);
      return bytes.length;
    }
    this.#respond(progress.head);
    return progress.next;
  }

  #takeBody(bytes: Buffer, at: number): number {
    const body = this.#body!;
    const next = body.feed(bytes, at, this);
    if (body.fault !== undefined) this.#reject(body.fault.code);
    return next;
  }

  #respond(received: ReceivedResponse): void {
    const exchange = this.#exchange!;
    exchange.answered(received.status);
    if (received.status >= 200 || received.status === 101)
      this.#pool.responded(exchange, received.status);
    if (asksForConnectionLogin(received.status, received.headers)) this.#keepFor(exchange);
    const { status, reason, framingHeaders, connectionOptions, hopByHopLines } = received;
    const headers = endToEndResponseHeaders(
      received.headers,
      connectionOptions,
      false,
      hopByHopLines,
    );
    if (status < 200) {
      if (status === 101) this.#switch(exchange, received);
      else exchange.response.head({ status, reason, headers, framing: noBody });
      return;
    }
    const framing = responseFraming(framingHeaders, status, exchange.request.method);
    if (isFault(framing)) return this.#reject(framing.code);
    this.#head = received;
    this.#body = createBodyReader(framing, Number.MAX_SAFE_INTEGER, true);
    this.#clock.wait('body');
    exchange.response.head({
      status,
      reason,
      headers,
      framing: forwardedFraming(received, framing),
    });
    if (this.#body === undefined && this.#exchange === exchange) this.#finish([]);
  }

  /** Handles a 101 response. The server may switch only to the requested protocol (RFC 9110 section 15.2.2). */
  #switch(exchange: UpstreamExchange, received: ReceivedResponse): void {
    const asked = exchange.request.headers.get('upgrade')?.toLowerCase();
    const answered = tunnelProtocol(received.headers.all('upgrade'))?.toLowerCase();
    if (!exchange.asksForTunnel || answered === undefined || answered !== asked) {
      this.#reject('HTTP_UPGRADE_UNASKED');
      return;
    }
    const { status, reason, connectionOptions } = received;
    const headers = endToEndResponseHeaders(received.headers, connectionOptions, true);
    this.#body = createBodyReader(tunnelBody);
    this.#clock.wait('tunnel');
    this.#pool.leaves(this);
    exchange.switched({ status, reason, headers, framing: tunnelBody });
  }

  /** Handles the end of one direction of a tunnel. Once both have ended, the body timeout limits the final writes. */
  #tunnelEnded(): void {
    if (this.#exchange?.isOver !== true) return;
    this.#exchange = undefined;
    this.#clock.wait('body');
  }

  /** Ends the exchange after a complete response. {@link #receive} then returns the connection to the pool. */
  #finish(trailers: HeaderList): void {
    const exchange = this.#exchange;
    const isReusable = this.#head !== undefined && mayCarryAnother(this.#head);
    const isKept = isReusable && exchange?.isRequestComplete === true;
    this.#exchange = undefined;
    this.#body = undefined;
    this.#head = undefined;
    this.#isRequesterPaused = false;
    if (!isKept) this.#socket.destroy();
    exchange?.complete(endToEndTrailers(trailers));
  }

  #keepFor({ envelope }: UpstreamExchange): void {
    this.#client = envelope.client ?? '';
  }

  /** Returns the idle connection to the pool. */
  #rest(): void {
    this.#wasUsed = true;
    if (this.#socket.isPaused()) this.#socket.resume();
    this.#clock.wait(this.#client === undefined ? 'idle' : 'login');
    this.#pool.free(this);
  }

  #reject(reason: string): void {
    this.#pool.count(reason);
    this.#fail();
  }

  /** Fails the exchange immediately, without waiting for the socket to close. */
  #fail(): void {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    this.#body = undefined;
    this.#socket.destroy();
    exchange?.fail('broken');
  }

  /** Handles the server's FIN, which ends a close-delimited body and, except in a tunnel, the connection. */
  #ended(): void {
    if (this.#clock.activity === 'tunnel') {
      this.#exchange?.complete([]);
      this.#tunnelEnded();
      return;
    }
    this.#body?.close(this);
    this.#socket.destroy();
  }

  #closed(): void {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    this.#output.clear();
    const isStale = this.#wasUsed && !this.#hasReceived && this.#failure === 'broken';
    if (isStale && exchange?.isRepeatable === true) {
      // Resend the request first, because `pool.gone` gives this connection's slot in the pool to a queued request.
      exchange.dropped();
      this.#pool.resend(exchange);
      this.#pool.gone(this);
      return;
    }
    const isWaiting = exchange !== undefined && this.#isRequeued(exchange);
    this.#pool.gone(this);
    if (!isWaiting) this.#failClosed(exchange);
  }

  /** Reports to the pool if the server has not kept this new connection. Returns whether the request waits again. */
  #isRequeued(exchange: UpstreamExchange): boolean {
    const how = this.#wasUsed || this.#hasReceived ? undefined : this.#rejection();
    return how !== undefined && this.#pool.rejected(this, exchange, how);
  }

  #rejection(): Rejection | undefined {
    if (this.#state === 'pausing') return 'closed';
    if (this.#state === 'ready') return this.#failure === 'broken' ? 'dropped' : undefined;
    if (this.#pool.mayFailByName(this.#socket) && this.serverName !== this.#pool.verifiedName)
      return undefined;
    const code = this.#error?.code;
    if (code === 'ECONNRESET' || code === 'EPIPE') return 'closed';
    return code === 'ECONNREFUSED' || this.#clock.isOver ? 'refused' : undefined;
  }

  #failClosed(exchange: UpstreamExchange | undefined): void {
    const error = this.#error;
    const code = this.#state === 'ready' ? this.#failure : 'refused';
    if (code === 'refused' && this.#pool.mayFailByName(this.#socket))
      return exchange?.failHandshake(this.#clock.isOver, error);
    if (this.#state === 'connecting' && error !== null) this.#pool.unreachable(error, true);
    exchange?.fail(code);
  }

  /** Returns whether the requester is causing the delay, by not reading the response or by still uploading. */
  #isWaitingForRequester(): boolean {
    if (this.#exchange === undefined) return false;
    if (this.#socket.isPaused()) return true;
    const isUploading = this.#clock.activity === 'response' && !this.#exchange.isRequestComplete;
    return isUploading && !this.#isRequesterPaused;
  }

  #resumeRequester(): void {
    if (!this.#isRequesterPaused) return;
    this.#isRequesterPaused = false;
    this.#clock.restart();
    this.#exchange?.response.resume();
  }

  #write(output: Uint8Array | string, tail: Uint8Array | undefined): void {
    if (this.#socket.destroyed) return;
    if (!this.#direct.write(output, tail) && this.#exchange?.isRequestComplete === false) {
      this.#isRequesterPaused = true;
      this.#exchange.response.pause();
    }
  }
}

/**
 * Returns whether the connection can be reused after this response. A server that announces a body with 204 may send
 * one, which would be mistaken for the next response (RFC 9112 section 6.1).
 */
function mayCarryAnother({ status, framingHeaders, isPersistent }: ReceivedResponse): boolean {
  if (!isPersistent || status !== 204) return isPersistent;
  const { lengths, codings } = framingHeaders;
  return codings.length === 0 && lengths.every((length) => /^0+$/.test(length));
}

/**
 * Returns the framing for the next hop, including the framing that a 304 or a response to HEAD announces. A
 * close-delimited body has no known length and is forwarded as chunked.
 */
function forwardedFraming(received: ReceivedResponse, framing: ReceivedFraming): BodyFraming {
  if (framing.kind !== 'none') return framing.kind === 'close' ? chunkedBody : framing;
  const announced = announcedFraming(received.framingHeaders);
  return announced.kind === 'length' || announced.kind === 'chunked' ? announced : noBody;
}
