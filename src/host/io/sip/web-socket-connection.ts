import { isUtf8 } from 'node:buffer';
import { WebSocket } from 'ws';
import { ConnectionAge } from './connection-age.ts';
import type { SipConnection, SipConnectionOptions } from './connection.ts';

export interface WebSocketConnectionOptions extends SipConnectionOptions<WebSocket, 'ws' | 'wss'> {
  /** Called after `closed` if the client has begun the closing handshake with the code "going away". */
  readonly wentAway: () => void;
}

const pong = Buffer.from('\r\n');
/** The WebSocket close code "going away" (RFC 6455 section 7.4.1). */
const goingAway = 1001;
const CR = 13;
const LF = 10;

/**
 * One WebSocket with the `sip` subprotocol. Each text or binary message is one SIP message (RFC 7118 section 5). A pong
 * counts as traffic, so a live client never times out as idle; it would be unreachable without its connection.
 */
export class WebSocketConnection implements SipConnection {
  readonly #options: WebSocketConnectionOptions;
  readonly #age: ConnectionAge;
  #lastReceivedMs: number;
  #pingedMs: number | undefined;
  /**
   * The number of keep-alive responses (pongs) that the kernel has not yet accepted. Each queued write costs far more
   * than its 2 bytes.
   */
  #pongsWaiting = 0;
  /** Whether this side has sent its Close frame. The next periodic `sweep` then destroys the socket. */
  #isEnding = false;

  constructor(options: WebSocketConnectionOptions) {
    this.#options = options;
    const { socket, context, closed, wentAway } = options;
    this.#age = new ConnectionAge(context);
    this.#lastReceivedMs = context.now();
    socket.on('message', (data: Buffer) => this.#take(data));
    socket.on('ping', () => this.#markAlive());
    socket.on('pong', () => {
      context.counters.count('sip_received', 'pong');
      this.#markAlive();
    });
    // The `ws` library itself closes the connection on a frame that is too large, malformed or invalid UTF-8.
    socket.on('error', () => context.counters.count('sip_connections_lost', 'error'));
    socket.on('close', (code) => {
      closed();
      // A client repeats the code of our own Close frame (RFC 6455 section 5.5.1).
      if (code === goingAway && !this.#isEnding) wentAway();
    });
  }

  get isOpen(): boolean {
    return !this.#isEnding && this.#options.socket.readyState === WebSocket.OPEN;
  }

  send(message: Buffer): boolean {
    if (!this.#write(message)) return false;
    this.#options.mirrored.sent(message);
    this.#age.message();
    return true;
  }

  /** A WebSocket has no half-close: after a Close frame, no more data is accepted (RFC 6455 section 5.5.1). */
  respondHalfClosed(): boolean {
    return false;
  }

  sweep(nowMs: number): void {
    const { socket, context } = this.#options;
    const { limits, counters } = context;
    if (this.#isEnding) return socket.terminate();
    if (this.#pingedMs !== undefined && nowMs - this.#pingedMs > limits.webSocketPongMs) {
      counters.count('sip_connections_lost', 'no-pong');
      return socket.terminate();
    }
    const overdue = this.#age.overdue(nowMs);
    if (overdue !== undefined) {
      counters.count('sip_connections_lost', overdue);
      return this.end();
    }
    if (this.#pingedMs === undefined && nowMs - this.#lastReceivedMs > limits.webSocketPingMs) {
      this.#pingedMs = nowMs;
      if (this.isOpen) socket.ping();
    }
  }

  end(): void {
    this.#isEnding = true;
    this.#options.socket.close(goingAway);
  }

  #pong(): void {
    const { counters, limits } = this.#options.context;
    if (this.#pongsWaiting >= limits.pongsWaitingMax) return counters.count('sip_drops', 'pong');
    if (this.#write(pong, this.#ponged)) this.#pongsWaiting++;
  }

  readonly #ponged = (): void => {
    this.#pongsWaiting--;
  };

  #write(bytes: Buffer, written?: () => void): boolean {
    const { socket, context } = this.#options;
    if (!this.isOpen) return false;
    if (socket.bufferedAmount + bytes.length > context.limits.connectionBacklogBytesMax) {
      context.counters.count('sip_connections_lost', 'slow-reader');
      socket.terminate();
      return false;
    }
    // Prefer text frames, which browsers deliver as strings. Invalid UTF-8 must be binary (RFC 6455 section 5.6).
    socket.send(bytes, { binary: !isUtf8(bytes) }, written);
    return true;
  }

  #markAlive(): void {
    this.#lastReceivedMs = this.#age.active();
    this.#pingedMs = undefined;
  }

  #take(data: Buffer): void {
    const { transport, context, mirrored, receive } = this.#options;
    this.#markAlive();
    if (isLineBreaks(data)) {
      context.counters.count('sip_received', 'keep-alive');
      // A double CRLF is a ping, and a single CRLF is its pong (RFC 5626 section 3.5.1).
      return data.length >= 4 ? this.#pong() : undefined;
    }
    mirrored.received(data);
    // Drop a message that arrives after this peer has sent its Close frame, because no response could be sent.
    if (this.#isEnding) return context.counters.count('sip_drops', 'connection-ending');
    context.counters.count('sip_received', transport);
    this.#age.message();
    receive(data);
  }
}

function isLineBreaks(data: Buffer): boolean {
  return data.length <= 4 && data.every((byte) => byte === CR || byte === LF);
}
