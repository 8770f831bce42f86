import { createSocket, type Socket } from 'node:dgram';
import { sipOk } from '../instructions/messages.ts';

const host = '127.0.0.1';
const queueLengthMax = 256;

interface Request {
  readonly text: string;
  readonly sourcePort: number;
}

/** A SIP server that accepts each call. */
export class Callee {
  readonly #port: number;
  readonly #socket: Socket;
  readonly #queue: Request[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(port: number) {
    this.#port = port;
    this.#socket = createSocket({ type: 'udp4', recvBufferSize: 1_048_576 }).bind(port, host);
    this.#socket.on('message', (bytes, source) => {
      const request = { text: bytes.toString('latin1'), sourcePort: source.port };
      if (this.#timer === undefined) this.#respond(request);
      else if (this.#queue.length < queueLengthMax) this.#queue.push(request);
    });
  }

  /** Makes requests wait in a queue, from which the server takes this many INVITEs a second, retransmitted or not. */
  limit(invitesPerSecond: number): void {
    this.#timer = setInterval(() => {
      for (let request; (request = this.#queue.shift()) !== undefined;) {
        this.#respond(request);
        if (request.text.startsWith('INVITE ')) return;
      }
    }, 1_000 / invitesPerSecond);
  }

  removeLimit(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    for (const request of this.#queue.splice(0)) this.#respond(request);
  }

  /** The kernel then responds with ICMP "port unreachable", as it does after a server's process has exited. */
  close(): void {
    clearInterval(this.#timer);
    if (!this.#isClosed) this.#socket.close();
    this.#isClosed = true;
  }

  #respond({ text, sourcePort }: Request): void {
    if (/^(INVITE|BYE|OPTIONS) /.test(text))
      this.#socket.send(sipOk(text, this.#port), sourcePort, host);
  }
}
