import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import { isAnyArrayBuffer } from 'node:util/types';
import { WebSocketServer, type WebSocket } from 'ws';
import type { Clock } from '../../../base/clock.ts';
import type { Field } from '../../../sessions/module/messages/content.ts';
import type { RequestHead, ResponseReceiver } from '../../../protocol/http/index.ts';
import type { EmbeddedWebSocket } from '../../../sessions/module/interface.ts';
import { applicationLimits } from '../../../sessions/module/limits.ts';
import type { Pace } from '../../../sessions/module/web/embedded-body.ts';
import type { ConnectionGates } from '../../../sessions/module/web/http-session-scope.ts';
import type { Outcome } from '../../../sessions/store/round.ts';
import { SessionStoreError } from '../../../sessions/store/store-error.ts';
import type { Claim, Content, LargeMessages } from './large-messages.ts';

export interface WebSocketEvents {
  readonly gates?: Pick<ConnectionGates, 'listen' | 'whenCommitted'> | undefined;
  /** Reports that a listener of the module has thrown or rejected. */
  failed(error: unknown): void;
  count(reason: string): void;
  /** Reports that a listener of a WebSocket goes on asynchronously. */
  listenerRuns(result: Promise<unknown>): void;
  /** Reports that the connection has ended. It is called once. */
  ended(): void;
}

/** The parts of the peer that a WebSocket uses. */
export interface WebSocketParts {
  /** The pace at which the client's messages are read. */
  readonly pace: Pace;
  readonly largeMessages: LargeMessages;
  readonly clock: Clock;
}

/** Service Restart, which invites the client to reconnect (IANA close code registry). */
export const serviceRestart = 1012;
const internalError = 1011;
const tryAgainLater = 1013;

/** The close codes for a message whose state was not kept. The client must not miss that message unawares. */
const failureCodes = { conflict: serviceRestart, down: tryAgainLater } as const;

/** A message or a close that waits at the output gate, or behind one that does. */
interface Output {
  readonly bytes: number;
  readonly send: () => void;
  outcome: Outcome | undefined;
}

/** The client's bytes are parsed in pieces of this size, because `ws` delivers all messages of a piece without a pause. */
const pieceBytes = 1_024;

/** A client's ping or pong has two bytes of header and four of mask (RFC 6455 section 5.2). */
const controlHeaderBytes = 6;

/** The payload of the ping whose pong shows that the client has read all messages. */
const lastPing = Buffer.from('last');

const serverOptions = {
  noServer: true,
  clientTracking: false,
  perMessageDeflate: false,
  maxPayload: applicationLimits.webSocketMessageBytesMax,
  maxFragments: applicationLimits.webSocketMessageBytesMax / pieceBytes,
  closeTimeout: applicationLimits.webSocketCloseMs,
};

/** Returns the Sec-WebSocket-Key of a valid opening handshake (RFC 6455 section 4.2.1), or else undefined. */
export function webSocketKey({ method, headers, framing }: RequestHead): string | undefined {
  if (framing.kind !== 'tunnel' || method !== 'GET') return undefined;
  const key = headers.get('sec-websocket-key') ?? '';
  const isValid =
    headers.get('upgrade')?.toLowerCase() === 'websocket' &&
    headers.get('sec-websocket-version') === '13' &&
    /^[+/0-9A-Za-z]{22}==$/.test(key);
  return isValid ? key : undefined;
}

/** Returns the headers with which a 101 accepts a handshake (RFC 6455 section 4.2.2). */
export function acceptingFields(key: string): readonly Field[] {
  return [
    ['Upgrade', 'websocket'],
    ['Sec-WebSocket-Accept', hash('sha1', `${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, 'base64')],
  ];
}

/** Runs the WebSocket protocol on an HTTP exchange whose 101 has been sent. The client may be at another peer. */
export class WebSocketTunnel {
  /** The module's handle. */
  readonly socket: EmbeddedWebSocket;
  readonly #events: WebSocketEvents;
  readonly #stream: Duplex;
  readonly #webSocket: WebSocket;
  readonly #closeListeners: Parameters<EmbeddedWebSocket['onClose']>[0][] = [];
  readonly #held: Output[] = [];
  #heldBytes = 0;
  readonly #largeMessages: LargeMessages;
  /** The claims for the large messages that have not been written yet, and their total size. */
  readonly #unsentClaims = new Set<Claim>();
  #unsentLargeBytes = 0;
  /** The bytes of the client's incomplete message, and a claim for each fragment's worth of them. */
  #incomingBytes = 0;
  readonly #incomingClaims: Claim[] = [];
  /** The number of checks since the client's last bytes. */
  #silentChecks = 0;
  #cancelCheck: (() => void) | undefined;
  #bytesSincePing = 0;
  #unansweredPings = 0;
  /** Sends the module's Close frame; undefined unless that frame waits until the client has read the messages. */
  #finishClose: (() => void) | undefined;
  #isReleased = false;
  #isPaused = false;
  #written: (() => void) | undefined;
  /** Whether the exchange needs no reset, because the client has reset it or this side has ended it. */
  #isSettled = false;

  constructor(
    key: string,
    response: ResponseReceiver,
    events: WebSocketEvents,
    { pace, largeMessages, clock }: WebSocketParts,
  ) {
    this.#events = events;
    this.#largeMessages = largeMessages;
    this.#stream = this.#streamTo(response);
    const webSocket = (this.#webSocket = upgraded(key, this.#stream));
    this.#measureIncoming();
    this.#checkLater(clock);
    this.#stream.on('data', () => {
      const nextShare = pace();
      if (nextShare === undefined) return;
      webSocket.pause();
      void nextShare.then(() => webSocket.resume());
    });
    webSocket.on('error', ({ code }: NodeJS.ErrnoException) => {
      const isLimit = code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH';
      events.count(isLimit ? 'websocket-message-limit' : 'websocket-protocol');
    });
    webSocket.on('pong', () => (this.#unansweredPings = Math.max(0, this.#unansweredPings - 1)));
    webSocket.on('close', (code, reason) => {
      this.#cancelCheck?.();
      this.#releaseClaims();
      if (!this.#isSettled) response.reset('broken');
      events.ended();
      this.release(code, reason.toString());
    });
    this.socket = {
      send: (message) => this.#send(message),
      close: (code = 1000, reason) => this.#output(0, () => this.#closeWhenRead(code, reason)),
      onMessage: (listener) =>
        void webSocket.on('message', (data: Buffer, isBinary) =>
          this.#runListener(() => listener(isBinary ? data : data.toString())),
        ),
      onClose: (listener) => void this.#closeListeners.push(listener),
    };
  }

  /**
   * Pings a silent client, and drops one that stays silent (RFC 6455 section 5.5.2). TCP keep-alive would not notice it,
   * because that rests while data is unacknowledged. The silence is measured in checks, so that the time for which this
   * process was paused does not count against the client.
   */
  #checkLater(clock: Clock): void {
    const { webSocketCheckMs, webSocketPingMs, webSocketSilenceMs } = applicationLimits;
    this.#cancelCheck = clock.schedule(clock.now() + webSocketCheckMs, () => {
      const silentMs = ++this.#silentChecks * webSocketCheckMs;
      if (silentMs >= webSocketSilenceMs) return this.#drop('websocket-no-pong');
      if (silentMs === webSocketPingMs) this.#ping();
      this.#checkLater(clock);
    });
  }

  /**
   * A slow client reads a ping only after all that precedes it, so pings within the data let it show its progress. Their
   * distance grows while they are unanswered, because clients take dozens of pending pings for an attack.
   */
  #pingWithinData(sentBytes: number): void {
    const distanceBytes = (this.#unansweredPings + 1) * applicationLimits.webSocketFragmentBytes;
    this.#bytesSincePing += sentBytes;
    if (this.#bytesSincePing >= distanceBytes) this.#ping();
  }

  /** The closing handshake has a short timeout, so it begins only when a slow client has caught up. The module does not wait. */
  #closeWhenRead(code: number, reason: string | undefined): void {
    const webSocket = this.#webSocket;
    if (this.#finishClose !== undefined) return;
    if (this.#unansweredPings === 0 || webSocket.readyState !== webSocket.OPEN)
      return webSocket.close(code, reason);
    this.#finishClose = () => webSocket.close(code, reason);
    webSocket.on('pong', (payload) => {
      if (payload.equals(lastPing)) this.#closeInTurn(code);
    });
    webSocket.ping(lastPing);
    queueMicrotask(() => this.release(code, reason));
  }

  /** The module's own code takes precedence, so that a client that it has removed is not invited to reconnect. */
  #close(code: number): void {
    const finishClose = this.#finishClose;
    // It throws if the module's code is invalid, and must not run again for the close that follows.
    this.#finishClose = undefined;
    if (finishClose === undefined) this.#webSocket.close(code);
    else finishClose();
  }

  #ping(): void {
    this.#unansweredPings++;
    this.#bytesSincePing = 0;
    if (this.#webSocket.readyState === this.#webSocket.OPEN) this.#webSocket.ping();
  }

  /** Counts the bytes that `ws` retains until a message is complete. */
  #measureIncoming(): void {
    const { webSocketFragmentBytes: bytes, webSocketMessageBytesMax } = applicationLimits;
    const claims = this.#incomingClaims;
    this.#stream.prependListener('data', ({ length }: Buffer) => {
      // `ws` discards what follows an error, so no connection retains more than one message.
      this.#incomingBytes = Math.min(this.#incomingBytes + length, webSocketMessageBytesMax);
      if (this.#incomingBytes < (claims.length + 1) * bytes || this.#stream.destroyed) return;
      const claim = this.#claimOf({ bytes, claims: 0 });
      claims.push(claim);
      this.#largeMessages.add(claim);
    });
    this.#webSocket.on('message', () => this.#releaseIncoming());
    for (const event of ['ping', 'pong'])
      this.#webSocket.on(event, ({ length }: Buffer) => {
        this.#incomingBytes -= controlHeaderBytes + length;
      });
  }

  #claimOf(content: Content): Claim {
    return { content, drop: () => this.#drop('websocket-memory') };
  }

  #releaseIncoming(): void {
    this.#incomingBytes = 0;
    for (const claim of this.#incomingClaims.splice(0)) this.#largeMessages.release(claim);
  }

  #releaseClaims(): void {
    this.#releaseIncoming();
    for (const claim of this.#unsentClaims) this.#largeMessages.release(claim);
  }

  /** Ends the connection without a closing handshake, which would wait behind the data that is stuck. */
  #drop(reason: string): void {
    this.#events.count(reason);
    this.#releaseClaims();
    this.#webSocket.terminate();
  }

  get isReleased(): boolean {
    return this.#isReleased;
  }

  /** Reports the close to the module, which gets no further message. The closing handshake may still go on. */
  release(code: number = serviceRestart, reason = ''): void {
    this.#isReleased = true;
    this.#webSocket.removeAllListeners('message');
    for (const listener of this.#closeListeners.splice(0))
      this.#runListener(() => listener(code, reason));
  }

  #runListener(call: () => unknown): void {
    this.guard(() => {
      const { gates } = this.#events;
      const result = gates === undefined ? call() : gates.listen(call);
      if (result instanceof Promise) this.#events.listenerRuns(result);
      return result;
    });
  }

  /** Runs module code. If it throws or rejects, the connection is closed with 1011. */
  guard(call: () => unknown): void {
    new Promise((resolve) => resolve(call())).catch((error: unknown) => {
      this.#events.failed(error);
      this.#closeInTurn(
        error instanceof SessionStoreError ? failureCodes[error.reason] : internalError,
      );
    });
  }

  /** Closes the connection so that its client reconnects. */
  leave(): void {
    this.#closeInTurn(serviceRestart);
  }

  #closeInTurn(code: number): void {
    this.#held.push({ bytes: 0, send: () => this.#close(code), outcome: 'kept' });
    this.#sendPassed();
  }

  /** Sends at once if the output gate is open and nothing waits, so that the caller gets any error. */
  #output(bytes: number, send: () => void): void {
    const { gates } = this.#events;
    const output: Output = { bytes, send, outcome: gates === undefined ? 'kept' : undefined };
    let isHeld = false;
    gates?.whenCommitted((outcome) => {
      output.outcome = outcome;
      if (isHeld) this.#sendPassed();
    });
    if (output.outcome === 'kept' && this.#held.length === 0) return send();
    isHeld = true;
    this.#held.push(output);
    this.#heldBytes += bytes;
    this.#sendPassed();
  }

  #sendPassed(): void {
    while (this.#held[0]?.outcome !== undefined) {
      const { bytes, send, outcome } = this.#held.shift()!;
      this.#heldBytes -= bytes;
      if (outcome === 'kept') this.guard(send);
      else this.#webSocket.close(failureCodes[outcome!]);
    }
  }

  /** Takes bytes from the client. Returns false if the caller should pause. */
  data(chunk: Uint8Array): boolean {
    // A client must not be able to delay its close for ever.
    if (this.#finishClose === undefined) this.#silentChecks = 0;
    // The chunk's memory is only lent for this call.
    const bytes = Buffer.from(chunk);
    let hasRoom = true;
    for (let start = 0; start < bytes.length && !this.#stream.destroyed; start += pieceBytes)
      hasRoom = this.#stream.push(bytes.subarray(start, start + pieceBytes));
    return hasRoom;
  }

  end(): void {
    this.#stream.push(null);
  }

  /** Drops the connection, because the exchange has been reset. */
  reset(): void {
    this.#isSettled = true;
    this.#stream.destroy();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    const written = this.#written;
    this.#isPaused = false;
    this.#written = undefined;
    written?.();
  }

  #send(message: string | Uint8Array): void {
    const webSocket = this.#webSocket;
    if (webSocket.readyState !== webSocket.OPEN) return;
    const smallBytes = webSocket.bufferedAmount + this.#heldBytes - this.#unsentLargeBytes;
    const isBehind =
      smallBytes > applicationLimits.webSocketUnsentBytesMax ||
      this.#unsentLargeBytes > applicationLimits.webSocketUnsentLargeBytesMax;
    if (isBehind) return this.#drop('websocket-slow-reader');
    const content = contentOf(message);
    if (content.length > applicationLimits.webSocketFragmentBytes) return this.#sendLarge(content);
    // The message is written later, when the module may have reused its buffer.
    const copy = Buffer.from(content);
    this.#output(copy.length, () => this.#write(copy, typeof content !== 'string'));
  }

  #sendLarge(content: string | Uint8Array): void {
    const payload = this.#largeMessages.copyOf(content);
    const claim = this.#claimOf(payload);
    this.#unsentClaims.add(claim);
    this.#unsentLargeBytes += payload.bytes;
    this.#largeMessages.add(claim);
    this.#output(payload.bytes, () =>
      this.#write(payload.data, payload.text === undefined, () => {
        this.#unsentClaims.delete(claim);
        this.#unsentLargeBytes -= payload.bytes;
        this.#largeMessages.release(claim);
      }),
    );
  }

  /** Writes a message in fragments (RFC 6455 section 5.4), because a link to another peer buffers only a little beyond its window. */
  #write(data: Buffer, binary: boolean, written?: () => void): void {
    const webSocket = this.#webSocket;
    if (this.#finishClose !== undefined) return written?.();
    for (let start = 0, fin = false; !fin && webSocket.readyState === webSocket.OPEN;) {
      const fragment = data.subarray(start, (start += applicationLimits.webSocketFragmentBytes));
      fin = start >= data.length;
      webSocket.send(fragment, { binary, fin }, fin ? written : undefined);
      this.#pingWithinData(fragment.length);
    }
  }

  #streamTo(response: ResponseReceiver): Duplex {
    let isHandshake = true;
    const stream = new Duplex({
      read: () => response.resume(),
      write: (chunk: Buffer, _encoding, done) => {
        // The first write of `ws` is its own 101, which the exchange has already sent with the module's headers.
        if (!isHandshake) response.data(chunk);
        isHandshake = false;
        if (this.#isPaused) this.#written = done;
        else done();
      },
      final: (done) => {
        response.end([]);
        done();
      },
    });
    stream.once(
      'close',
      () => (this.#isSettled ||= stream.writableFinished && stream.readableEnded),
    );
    return stream;
  }
}

let server: WebSocketServer | undefined;

function upgraded(key: string, stream: Duplex): WebSocket {
  const headers = { upgrade: 'websocket', 'sec-websocket-key': key, 'sec-websocket-version': '13' };
  const request = { method: 'GET', headers } as unknown as IncomingMessage;
  let opened: WebSocket | undefined;
  server ??= new WebSocketServer(serverOptions);
  server.handleUpgrade(request, stream, Buffer.alloc(0), (webSocket) => (opened = webSocket));
  if (opened === undefined) throw new Error('ws rejected a WebSocket handshake that was valid');
  return opened;
}

/** A JavaScript module may pass a number, or any binary type, such as an `Int16Array` of audio samples. */
function contentOf(
  message: string | number | ArrayBufferView | ArrayBufferLike,
): string | Uint8Array {
  if (isAnyArrayBuffer(message)) return new Uint8Array(message);
  if (ArrayBuffer.isView(message))
    return new Uint8Array(message.buffer, message.byteOffset, message.byteLength);
  if (typeof message === 'string' || typeof message === 'number') return String(message);
  try {
    return Buffer.from((message as readonly number[] | undefined) ?? []);
  } catch (cause) {
    throw new TypeError(
      'socket.send takes a string or bytes; convert an object with JSON.stringify',
      { cause },
    );
  }
}
