import type { Socket } from 'node:net';
import type { Counters } from '../../base/counters.ts';
import { StreamFramer, type StreamFrame } from '../../protocol/sip/index.ts';

export interface FramedSocketOptions {
  readonly socket: Socket;
  readonly limits: Readonly<
    Record<'connectionBacklogBytesMax' | 'partialMessageMs' | 'pongsWaitingMax', number>
  >;
  readonly counters: Counters;
  /** Records that bytes have arrived, and returns the current time. */
  readonly active: () => number;
  /** Receives each frame. A keep-alive ping has already got its response. */
  readonly receive: (frame: StreamFrame) => void;
  /** Called if bytes were not written because the send backlog is full. */
  readonly overflowed: () => void;
}

/** The response to a keep-alive ping. Receivers ignore a CRLF between messages (RFC 3261 section 7.5). */
export const pong: Buffer = Buffer.from('\r\n');

/**
 * A TCP or TLS socket that carries SIP, to a client or to a server. It frames messages, responds to keep-alives and
 * bounds the send backlog. Its owner decides when to close it.
 */
export class FramedSocket {
  readonly #options: FramedSocketOptions;
  readonly #framer = new StreamFramer();
  /** The time at which the current incomplete message began to arrive. */
  #partialSinceMs: number | undefined;
  /** The number of pongs that the kernel has not yet accepted. Each queued write costs far more than its 2 bytes. */
  #pongsWaiting = 0;

  constructor(options: FramedSocketOptions) {
    this.#options = options;
    options.socket.setNoDelay(true);
    options.socket.on('data', (chunk: Buffer) => this.#take(chunk));
  }

  /** Returns whether a message has been incomplete for too long. */
  isStalled(nowMs: number): boolean {
    return nowMs - (this.#partialSinceMs ?? nowMs) > this.#options.limits.partialMessageMs;
  }

  /** Returns false if the socket is closed for writing or its backlog is full. */
  write(bytes: Buffer, written?: (error: Error | null | undefined) => void): boolean {
    const { socket, limits, overflowed } = this.#options;
    if (!socket.writable) return false;
    if (socket.writableLength + bytes.length > limits.connectionBacklogBytesMax) {
      overflowed();
      return false;
    }
    socket.write(bytes, written);
    return true;
  }

  #take(chunk: Buffer): void {
    const nowMs = this.#options.active();
    const frames = this.#framer.push(chunk);
    // If this chunk completed a frame, an incomplete message after that frame began just now, so its timeout restarts.
    if (frames.length > 0 || !this.#framer.isInMessage) this.#partialSinceMs = undefined;
    if (this.#framer.isInMessage) this.#partialSinceMs ??= nowMs;
    for (const frame of frames) {
      if (frame.kind === 'ping') this.#pong();
      this.#options.receive(frame);
    }
  }

  #pong(): void {
    const { counters, limits } = this.#options;
    if (this.#pongsWaiting >= limits.pongsWaitingMax) return counters.count('sip_drops', 'pong');
    if (this.write(pong, this.#ponged)) this.#pongsWaiting++;
  }

  readonly #ponged = (): void => {
    this.#pongsWaiting--;
  };
}
