import type { Socket } from 'node:net';
import type { StreamFrame } from '../../../protocol/sip/index.ts';
import { FramedSocket, pong } from '../framed-socket.ts';
import { ConnectionAge } from './connection-age.ts';
import type { SipConnection, SipConnectionOptions } from './connection.ts';

export interface StreamConnectionOptions extends SipConnectionOptions<Socket, 'tcp' | 'tls'> {
  /** Set if this peer opened the connection for requests. It sees each received message. */
  readonly outgoing?: { received(message: Buffer): void } | undefined;
}

/** A keep-alive ping (RFC 5626 section 4.4.1). Servers close a connection on which they receive no data. */
const ping = Buffer.from('\r\n\r\n');

const registerMethod = Buffer.from('REGISTER');

const A = 65;
const S = 83;
const slash = 47;
const space = 32;
/** The ASCII code of `2`, the first digit of the lowest final status. */
const two = 50;

/**
 * One SIP connection with a client or a carrier, over TCP or TLS.
 *
 * A remote end that half-closes while its requests are pending still receives their responses. A full close looks the
 * same until a write fails, so the connection periodically writes a CRLF to find out.
 */
export class StreamConnection implements SipConnection {
  readonly #options: StreamConnectionOptions;
  readonly #framed: FramedSocket;
  readonly #age: ConnectionAge;
  /** The number of received requests without a final response. A request that never gets one stays counted. */
  #unanswered = 0;
  /** Whether the remote end has stopped sending but may still be waiting for responses. */
  #isHalfClosed = false;
  #probeTimer: NodeJS.Timeout | undefined;
  /** Whether this side has sent its FIN. The next periodic `sweep` then destroys the socket. */
  #isEnding = false;

  constructor(options: StreamConnectionOptions) {
    this.#options = options;
    const { socket, context, closed } = options;
    this.#age = new ConnectionAge(context);
    this.#framed = new FramedSocket({
      socket,
      limits: context.limits,
      counters: context.counters,
      active: () => this.#age.active(),
      receive: (frame) => this.#handle(frame),
      overflowed: () => this.#destroy('slow-reader'),
    });
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      context.counters.count('sip_connections_lost', code === 'ETIMEDOUT' ? 'dead' : 'error'),
    );
    socket.on('close', () => {
      clearTimeout(this.#probeTimer);
      closed();
    });
    socket.allowHalfOpen = true;
    socket.on('end', () => this.#remoteEnded());
    socket.resume();
  }

  get isOpen(): boolean {
    const { socket } = this.#options;
    return !this.#isHalfClosed && !this.#isEnding && !socket.destroyed && socket.writable;
  }

  send(message: Buffer): boolean {
    if (!this.isOpen || !this.#framed.write(message)) return false;
    this.#sent(message);
    return true;
  }

  respondHalfClosed(message: Buffer, lost: () => void): boolean {
    if (!this.#isHalfClosed || this.#isEnding) return false;
    const isWritten = this.#framed.write(message, (error) => {
      if (error) lost();
    });
    if (isWritten) this.#sent(message);
    return isWritten;
  }

  sweep(nowMs: number): void {
    const { socket, context } = this.#options;
    if (this.#isEnding) {
      socket.destroy();
      return;
    }
    if (this.#framed.isStalled(nowMs)) return this.#destroy('partial-message');
    const overdue = this.#age.overdue(nowMs);
    if (overdue === undefined) return this.#keepAlive(nowMs);
    context.counters.count('sip_connections_lost', overdue);
    this.end();
  }

  end(): void {
    this.#isEnding = true;
    this.#options.socket.end();
  }

  #keepAlive(nowMs: number): void {
    const { socket, context, outgoing } = this.#options;
    if (this.#isHalfClosed) this.#framed.write(pong);
    else if (outgoing !== undefined) {
      if (this.#age.takePing(nowMs)) this.#framed.write(ping);
    } else if (this.#age.isIdle(nowMs)) {
      // The connection stays open only for a possible call or registration, so TCP must find out whether the client still exists.
      socket.setKeepAlive(true, context.limits.pingIntervalMs);
    }
  }

  #remoteEnded(): void {
    if (this.#isEnding) return;
    if (this.#unanswered === 0) return this.end();
    this.#isHalfClosed = true;
    // If the remote end has closed completely, the first write causes a reset and the second write detects it.
    this.#framed.write(pong);
    const { halfCloseProbeMs } = this.#options.context.limits;
    this.#probeTimer = setTimeout(() => this.#framed.write(pong), halfCloseProbeMs);
    this.#probeTimer.unref();
  }

  #sent(message: Buffer): void {
    this.#options.mirrored.sent(message);
    this.#age.message(isAck(message) || acceptsRegistration(message));
    if (this.#unanswered > 0 && isFinalResponse(message)) this.#unanswered--;
    if (this.#isHalfClosed && this.#unanswered === 0) this.end();
  }

  #destroy(reason: string): void {
    this.#options.context.counters.count('sip_connections_lost', reason);
    this.#options.socket.destroy();
  }

  #handle(frame: StreamFrame): void {
    const { transport, context, mirrored, receive } = this.#options;
    switch (frame.kind) {
      case 'message':
        context.counters.count('sip_received', transport);
        this.#age.message(isAck(frame.bytes));
        this.#options.outgoing?.received(frame.bytes);
        if (expectsResponse(frame.bytes)) this.#unanswered++;
        mirrored.received(frame.bytes);
        return receive(frame.bytes);
      case 'ping':
        return context.counters.count('sip_received', 'keep-alive');
      case 'fault':
        context.counters.count('sip_drops', frame.cause);
        // A framing error ends the connection. Any headers that were read are still passed on, so that the sender can
        // get an error response.
        if (frame.bytes.length > 0) {
          mirrored.received(frame.bytes);
          receive(frame.bytes);
        }
        this.end();
    }
  }
}

/** Returns whether the message is a response with a status of 200 or higher. */
function isFinalResponse(message: Buffer): boolean {
  return isResponse(message) && message[8]! >= two;
}

function acceptsRegistration(message: Buffer): boolean {
  if (!isResponse(message) || message[8] !== two || !message.includes(registerMethod)) return false;
  return /\ncseq[ \t]*:[ \t]*\d+[ \t]+REGISTER/iu.test(message.toString('latin1'));
}

function isResponse(message: Buffer): boolean {
  return message[0] === S && message[3] === slash;
}

/** Returns whether the message is a request other than ACK. */
function expectsResponse(message: Buffer): boolean {
  return !isAck(message) && !isResponse(message);
}

function isAck(message: Buffer): boolean {
  return message[0] === A && message[3] === space;
}
