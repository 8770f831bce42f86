import type { Socket } from 'node:net';
import { httpLimits } from '../../../protocol/http/limits.ts';
import {
  addressedTo,
  type BodyReader,
  type BodySink,
  causeOf,
  createBodyReader,
  createRequestHeadParser,
  GatheredOutput,
  type HeaderList,
  type HttpFault,
  noBody,
  type ReceivedRequest,
  tunnelBody,
  unreadableRequest,
} from '../../../protocol/http/index.ts';
import type { HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import { DirectWriter } from '../node-internals/direct-write.ts';
import { resetConnection } from '../reset-connection.ts';
import { atTurnEnd } from '../turn.ts';
import { ClientExchange } from '../../../proxy/http-proxy/exchange/client-exchange.ts';
import type { ExchangeHost, HttpTimeouts } from '../../../proxy/http-proxy/exchange/ports.ts';
import { ClientLogin } from './client-login.ts';
import { type HttpClient, closeOnDefect, type OpenClient } from './client.ts';
import { type Activity, ConnectionClock } from './connection-clock.ts';
import { localAuthority } from './local-authority.ts';
import { rejectUnreadable } from '../../../proxy/http-proxy/exchange/error-response.ts';
import { lendBytes, owned } from '../node-internals/lent-bytes.ts';
import type { ListenerContext } from './listener-context.ts';
import { ResponseWriter } from './response-writer.ts';
import { WaitingBytes } from './waiting-bytes.ts';

/** Serves HTTP/1.1 on a connection. */
export const openHttp1: OpenClient = (socket, remote, context) => {
  const connection = new ClientConnection(socket, remote, context);
  const guard = (step: () => void): void => {
    try {
      step();
    } catch (error) {
      closeOnDefect(connection, context, error);
    }
  };
  lendBytes(socket, (bytes) => guard(() => connection.receive(bytes)));
  socket.on('drain', () => guard(() => connection.writable()));
  socket.on('end', () => guard(() => connection.ended()));
  socket.resume();
  return connection;
};

/**
 * One HTTP/1.1 client connection. It parses requests and serves them one at a time, so that responses keep the order of
 * pipelined requests. The connection is in one of these states:
 *
 * - Between requests: there is no exchange, and bytes go to the header parser.
 * - In an exchange: bytes go to the request body, and later requests wait in a bounded buffer.
 * - In a tunnel: all bytes belong to the request until the connection ends.
 * - Draining: the response is written, and the rest of the request body is read and discarded.
 * - Lingering: the peer has closed its direction and discards any further bytes.
 */
class ClientConnection implements ExchangeHost, BodySink, HttpClient {
  readonly context: ListenerContext;
  readonly remote: HttpRemote;
  readonly output: GatheredOutput;
  readonly #socket: Socket;
  readonly #direct: DirectWriter;
  readonly #parser = createRequestHeadParser();
  readonly #clock: ConnectionClock;
  readonly #login = new ClientLogin();
  #exchange: ClientExchange | undefined;
  #writer: ResponseWriter | undefined;
  #body: BodyReader | undefined;
  readonly #waiting = new WaitingBytes();
  #drained = 0;
  #isDraining = false;
  #isLingering = false;
  #isRouted = false;
  #isBodyHeld = false;
  #isAdvancing = false;
  #isTunnel = false;
  #hasClientEnded = false;
  #receivedAtMs = 0;
  #nextProbeMs = 0;

  constructor(socket: Socket, remote: HttpRemote, context: ListenerContext) {
    this.#socket = socket;
    this.#direct = new DirectWriter(socket);
    const cachedHeaders = remote.isTrusted ? undefined : { last: undefined };
    this.remote = { ...remote, login: this.#login, cachedHeaders };
    this.context = context;
    this.#clock = new ConnectionClock(context);
    this.output = new GatheredOutput((output, tail) => this.#write(output, tail), atTurnEnd);
    this.#clock.set('idle');
  }

  /** The bytes buffered for this client: unsent responses and pipelined requests. */
  get bufferedBytes(): number {
    return this.#socket.writableLength + this.output.pendingBytes + this.#waiting.bytes;
  }

  /** Processes bytes from the client. The buffer is reused after this call, so any retained bytes must be copied. */
  receive(bytes: Buffer): void {
    if (this.#isLingering) return this.progressed(true);
    this.#receivedAtMs = this.context.nowMs;
    if (this.#waiting.bytes > 0) this.#waiting.add(bytes);
    else this.#advance(bytes);
    this.#adjustFlow();
    this.progressed(true, bytes.length);
  }

  /**
   * Handles the client's half-close. The client may still expect responses (RFC 9112 section 9.6), so complete requests
   * are served.
   */
  ended(): void {
    this.#hasClientEnded = true;
    const { nowMs, timeouts } = this.context;
    // A client that closes long after its request has probably given up, and the server must not go on working for it.
    // The first probe then causes a reset, which the second one detects at the next sweep.
    const hasWaited = nowMs - this.#receivedAtMs >= timeouts.halfClosedMs / 2;
    if (hasWaited && this.#exchange?.hasResponse === false) this.#writer?.sendAhead();
    this.#nextProbeMs = hasWaited ? nowMs : nowMs + timeouts.halfClosedMs;
    if (this.#isLingering) this.#socket.destroySoon();
    else this.#takeEnd();
  }

  /** Cleans up after either side has closed the socket. */
  closed(): void {
    this.#exchange?.abort();
    this.#exchange = undefined;
    this.output.clear();
    this.#login.end(this.context.clientGone);
  }

  /** Resumes the response when the socket's send buffer has room again. */
  writable(): void {
    this.#exchange?.clientFull(false);
    this.#continue();
  }

  /** Enforces the connection's timeouts. The listener calls it periodically. */
  sweep(): void {
    this.#exchange?.sweep();
    this.#probeClient();
    if (this.#isLingering || this.#isTunnel) this.#clock.set(this.#activity());
    const expired = this.#clock.expired(this.#socket.writableLength, this.#socket);
    if (expired === undefined) return;
    this.context.counters.count('http_timeouts', expired);
    this.#expire(expired);
  }

  #expire(expired: Activity): void {
    switch (expired) {
      case 'head':
        this.#reject(408);
        return;
      case 'body':
        // If the request body times out after its exchange has ended, the response has already been sent, so a 408 is
        // no longer possible.
        if (this.#exchange === undefined) this.#close();
        else this.#exchange.fail(408, 'timeout');
        return;
      case 'response':
        this.#exchange?.fail(504, 'timeout');
        return;
      case 'idle':
        this.#close();
        return;
      case 'tunnel':
        this.#exchange?.idle();
        this.broken();
        return;
      case 'write':
      case 'linger':
        this.#socket.destroy();
        return;
    }
  }

  drain(): void {
    // Draining needs no action here: each response checks `context.isDraining` and adds `Connection: close`.
  }

  /** Closes the connection immediately if it is between requests. Called when the listener stops. */
  stop(): void {
    if (this.#exchange === undefined && !this.#parser.isInside) this.#close();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  data(chunk: Buffer): void {
    if (!this.#isDraining) return this.#exchange?.requestData(chunk);
    this.#drained += chunk.length;
    if (this.#drained > httpLimits.drainedBytesMax) this.#close();
  }

  end(trailers: HeaderList): void {
    if (!this.#isDraining) this.#exchange?.requestEnd(trailers);
  }

  routed(): void {
    this.#isRouted = true;
    this.#continue();
  }

  retargeted(request: ReceivedRequest): HttpTimeouts {
    return this.#clock.restartFor(request);
  }

  holdBody(isHeld: boolean): void {
    this.#isBodyHeld = isHeld;
    if (isHeld) this.#adjustFlow();
    else this.#continue();
  }

  progressed(isNew = false, newBytes = 0): void {
    this.#clock.set(this.#activity(), isNew || this.#isTunnel, newBytes);
  }

  tunnelled(): void {
    this.#isTunnel = true;
    // No further request can use the cached headers.
    if (this.remote.cachedHeaders !== undefined) this.remote.cachedHeaders.last = undefined;
    this.#isRouted = true;
    this.#body = createBodyReader(tunnelBody);
    this.#continue();
  }

  responseEnded(): void {
    this.output.flush();
    this.#socket.end();
  }

  answered(isPersistent: boolean): void {
    this.#clock.rootTimeouts = undefined;
    this.#exchange = undefined;
    this.#isBodyHeld = false;
    if (!isPersistent || this.context.isStopping) {
      this.#close();
    } else if (this.#body !== undefined) {
      this.#isDraining = true;
      this.#drained = 0;
    }
    this.#continue();
  }

  broken(): void {
    this.#exchange = undefined;
    // Flush first, because the pending output may hold the complete response to the previous request.
    this.output.flush();
    resetConnection(this.#socket);
  }

  /** Fails the current request and closes the connection after an internal error. */
  defect(): void {
    this.#isAdvancing = false;
    this.#exchange?.fail(500, 'broken');
    this.#close();
  }

  /**
   * Returns which timeout applies to a tunnel. It reads `writableLength` to detect unsent bytes, because a socket no
   * longer sets `writableNeedDrain` after `end`.
   */
  #tunnelActivity(): Activity {
    return this.#socket.writableEnded && this.#socket.writableLength > 0 ? 'write' : 'tunnel';
  }

  #activity(): Activity | undefined {
    // A client that is still reading its last response gets the normal write timeout.
    if (this.#isLingering) return this.#socket.writableLength > 0 ? 'write' : 'linger';
    if (this.#socket.writableNeedDrain) return 'write';
    if (this.#exchange === undefined) {
      if (this.#isDraining) return 'body';
      return this.#parser.isInside ? 'head' : 'idle';
    }
    if (this.#isTunnel) return this.#tunnelActivity();
    if (this.#exchange.hasResponse) return undefined;
    return this.#body !== undefined && this.#isRouted && !this.#isBodyHeld ? 'body' : 'response';
  }

  /**
   * Resumes parsing the client's buffered bytes. The code that delivers a response may call this, so internal errors in
   * the next pipelined request are caught here instead of reaching that code.
   */
  #continue(): void {
    if (this.#isAdvancing || this.#isLingering) return;
    try {
      this.#processWaiting();
    } catch (error) {
      closeOnDefect(this, this.context, error);
    }
  }

  /** Processes the buffered bytes, then resumes reading from the socket. */
  #processWaiting(): void {
    const waiting = this.#waiting.take();
    if (waiting !== undefined) this.#advance(waiting);
    if (this.#hasClientEnded) this.#takeEnd();
    this.#adjustFlow();
    this.progressed();
  }

  /** Acts on the client's half-close once all bytes before it have been processed. */
  #takeEnd(): void {
    if (this.#waiting.bytes > 0) return;
    const body = this.#body;
    this.#body = undefined;
    if (this.#exchange === undefined) this.#close();
    // An incomplete body can never be completed. Abort, so that the application does not act on a truncated request.
    else if (body !== undefined && !body.close(this)) this.#socket.destroy();
  }

  /** Periodically checks whether a half-closed client is still connected, by sending it a byte. */
  #probeClient(): void {
    const { nowMs, timeouts } = this.context;
    if (!this.#hasClientEnded || this.#exchange === undefined || nowMs < this.#nextProbeMs) return;
    this.#nextProbeMs = nowMs + timeouts.halfClosedMs;
    this.#writer?.sendAhead();
    // A reset may arrive after the last byte that can be sent early. Without TLS, an empty write reveals it.
    if (this.#socket.writable && this.#socket.writableLength === 0) this.#socket.write('');
  }

  /** Parses as many bytes as the current state allows, and buffers the rest. */
  #advance(lent: Buffer): void {
    this.#isAdvancing = true;
    let bytes = lent;
    let at = 0;
    while (at < bytes.length && !this.#isLingering && !this.#socket.destroyed) {
      if (this.#mustWait()) {
        this.#waiting.add(at === 0 ? bytes : bytes.subarray(at));
        break;
      }
      if (this.#body !== undefined) bytes = owned(bytes);
      at = this.#body === undefined ? this.#takeHead(bytes, at) : this.#takeBody(bytes, at);
    }
    this.#isAdvancing = false;
  }

  /** Pauses the socket while the upstream applies back-pressure or the pipeline buffer is full, or else resumes it. */
  #adjustFlow(): void {
    const isHeld = this.#isBodyHeld && this.#body !== undefined;
    if (!this.#isLingering && (isHeld || this.#waiting.isFull)) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  /**
   * Returns whether the client's next bytes must stay buffered, because the request or request body to which they
   * belong cannot be processed yet.
   */
  #mustWait(): boolean {
    if (this.#body !== undefined && this.#exchange === undefined) return false;
    if (this.#body !== undefined) return !this.#isRouted || this.#isBodyHeld;
    return this.#exchange !== undefined || this.#socket.writableNeedDrain;
  }

  #takeBody(bytes: Buffer, at: number): number {
    const body = this.#body!;
    const next = body.feed(bytes, at, this);
    if (body.isDone) {
      this.#body = undefined;
      this.#isDraining = false;
    } else if (body.fault !== undefined) {
      this.#body = undefined;
      this.#countFault(body.fault);
      if (this.#exchange === undefined) this.#close();
      else this.#exchange.fail(body.fault.status);
    }
    return next;
  }

  #takeHead(bytes: Buffer, at: number): number {
    const progress = this.#parser.feed(bytes, at);
    switch (progress.kind) {
      case 'more':
        return bytes.length;
      case 'fault':
        this.#countFault(progress);
        this.#reject(progress.status, causeOf(progress));
        return bytes.length;
      case 'head':
        this.#begin(progress.head);
        return progress.next;
    }
  }

  #begin(received: ReceivedRequest): void {
    // HTTP/1.0 may omit Host, but HTTP/1.1 servers reject an empty one. Use the local address (RFC 9112 section 3.3).
    const isNameless = received.host === '' && received.version === '1.0';
    const request = isNameless
      ? addressedTo(received, localAuthority(this.#socket, this.remote.isTls))
      : received;
    this.context.counters.count('http_requests', 'received');
    const isTunnel = request.framing.kind === 'tunnel';
    // Bytes after an upgrade request wait until the response shows whether they are tunnel data or another request.
    const framing = isTunnel ? noBody : request.framing;
    this.#body = createBodyReader(framing, httpLimits.requestBodyBytesMax);
    this.#isRouted = false;
    this.#writer = new ResponseWriter(this.output, request);
    const timeouts = this.context.timeoutsOf?.(request);
    this.#clock.rootTimeouts = timeouts;
    const exchange = new ClientExchange(request, this, this.#writer, timeouts);
    this.#exchange = exchange;
    if (this.#body === undefined && !isTunnel) exchange.requestEnd([]);
    exchange.start();
  }

  #countFault(fault: HttpFault): void {
    this.context.counters.count('http_faults', fault.code);
  }

  /** Responds to an unreadable request and closes the connection, because the start of the next request is unknown. */
  #reject(status: number, cause?: string): void {
    rejectUnreadable(this, new ResponseWriter(this.output, unreadableRequest), status, cause);
    this.#close();
  }

  /** Half-closes the connection and lingers until the client closes, so that the client can read the last response. */
  #close(): void {
    if (this.#isLingering) return;
    this.#isLingering = true;
    this.#waiting.take();
    this.#body = undefined;
    this.output.flush();
    this.#socket.end();
    this.#socket.resume();
    this.progressed();
  }

  #write(output: Uint8Array | string, tail: Uint8Array | undefined): void {
    if (this.#socket.destroyed || this.#socket.writableEnded) return;
    const isFull = !this.#direct.write(output, tail);
    if (isFull) this.#exchange?.clientFull(true);
    if (isFull || this.#isTunnel) this.progressed();
  }
}
