import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';

export type HandshakeStage = 'proxy' | 'first-byte' | 'tls' | 'upgrade';

/** The remote address and port of a connection. */
export interface Source {
  /** The IP address. An IPv6 address has no brackets, and an IPv4-mapped IPv6 address is converted to plain IPv4. */
  readonly address: string;
  readonly port: number;
}

export interface HandshakeEvents {
  /** The handshake deadline has passed. The socket is destroyed after this call. */
  expired(stage: HandshakeStage): void;
  /** The handshake has completed or the connection has closed. This method may be called twice. */
  over(handshake: Handshake): void;
}

/**
 * The state of an accepted connection until the SIP or HTTP code takes it over. The handshake stages (PROXY header,
 * TLS, WebSocket upgrade) share one deadline.
 */
export class Handshake {
  readonly socket: Socket;
  stage: HandshakeStage = 'proxy';
  /** The remote address. A PROXY header replaces it with the address of the real client. */
  address: string;
  port: number;
  /** The client's TLS certificate, if a CA that the listener trusts has signed it. */
  certificate: X509Certificate | undefined;
  readonly #timer: NodeJS.Timeout;
  readonly #events: HandshakeEvents;

  constructor(socket: Socket, source: Source, timeoutMs: number, events: HandshakeEvents) {
    this.socket = socket;
    this.address = source.address;
    this.port = source.port;
    this.#events = events;
    this.#timer = setTimeout(() => {
      events.expired(this.stage);
      socket.destroy();
    }, timeoutMs);
    socket.once('close', () => this.done());
  }

  done(): void {
    clearTimeout(this.#timer);
    this.#events.over(this);
  }
}
