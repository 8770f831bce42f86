import type { Socket } from 'node:net';
import type { Counters } from '../../../base/counters.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { upstreamLimits } from './limits.ts';
import type { StreamFrame } from '../../../protocol/sip/index.ts';
import { FramedSocket } from '../framed-socket.ts';
import type { MirroredConnection } from '../sip-mirror.ts';

export interface UpstreamSipConnectionOptions {
  readonly socket: Socket;
  readonly mirrored: MirroredConnection;
  readonly counters: Counters;
  readonly now: () => number;
  readonly receive: (message: Buffer) => void;
  readonly closed: () => void;
}

/** One TCP or TLS connection with an application. It stays open when its backlog is full, because all calls share it. */
export class UpstreamSipConnection {
  readonly #options: UpstreamSipConnectionOptions;
  readonly #framed: FramedSocket;
  #activeMs: number;

  constructor(options: UpstreamSipConnectionOptions) {
    this.#options = options;
    this.#activeMs = options.now();
    const { socket, counters, closed } = options;
    this.#framed = new FramedSocket({
      socket,
      limits: sipSocketLimits,
      counters,
      active: () => (this.#activeMs = options.now()),
      receive: (frame) => this.#handle(frame),
      overflowed: () => counters.count('application_failures', 'tcp-backlog'),
    });
    socket.on('error', () => counters.count('application_failures', 'tcp-broken'));
    socket.on('close', closed);
  }

  /** Whether the connection accepts messages. False once the server has closed it. */
  get isOpen(): boolean {
    return this.#options.socket.writable;
  }

  /** Sends a message. Returns false if the connection is closed or its backlog is full. */
  send(message: Buffer): boolean {
    if (!this.#framed.write(message)) return false;
    this.#activeMs = this.#options.now();
    this.#options.mirrored.sent(message);
    return true;
  }

  /** Closes the connection if it has been idle, or in the middle of a message, for too long. */
  sweep(nowMs: number): void {
    if (this.#framed.isStalled(nowMs)) this.#cut('tcp-partial-message');
    else if (nowMs - this.#activeMs > upstreamLimits.connectionIdleMs) this.#cut('tcp-idle');
  }

  close(): void {
    this.#options.socket.destroy();
  }

  #handle(frame: StreamFrame): void {
    if (frame.kind === 'fault') this.#cut(`tcp-${frame.cause}`);
    if (frame.kind !== 'message') return;
    this.#options.mirrored.received(frame.bytes);
    this.#options.receive(frame.bytes);
  }

  #cut(reason: string): void {
    this.#options.counters.count('application_failures', reason);
    this.#options.socket.destroy();
  }
}
