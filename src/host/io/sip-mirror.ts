import type { SipListenerConfig } from '../config/config.ts';

/** The transport of the socket itself. If TLS is terminated in front of the peer, this is TCP or WS. */
export type SocketTransport = SipListenerConfig['transport'];

/** One endpoint of a connection or datagram: an IP address without brackets, and a port. */
export interface SocketEnd {
  readonly address: string;
  readonly port: number;
}

/** The placeholder endpoint of a socket that is not bound yet. */
export const unbound: SocketEnd = { address: '', port: 0 };

/** Receives a mirrored SIP message. It must copy the bytes, because the socket may reuse them after the call. */
export type CopyMessage = (
  message: Buffer,
  transport: SocketTransport,
  from: SocketEnd,
  to: SocketEnd,
) => void;

/**
 * A tap on SIP traffic, such as HEP capture. Each SIP socket passes it every message that it sends or receives, once.
 */
export interface SipMirror {
  /** The capture callback, or undefined while capture is off. */
  readonly copy: CopyMessage | undefined;
}

/** Mirrors the messages of one connection, whose two endpoints never change. */
export class MirroredConnection {
  readonly #mirror: SipMirror;
  readonly #transport: SocketTransport;
  readonly #near: SocketEnd;
  readonly #far: SocketEnd;

  constructor(
    mirror: SipMirror,
    transport: SocketTransport,
    { localAddress = '', localPort = 0 }: { localAddress?: string; localPort?: number },
    { address, port }: SocketEnd,
  ) {
    this.#mirror = mirror;
    this.#transport = transport;
    this.#near = { address: localAddress, port: localPort };
    this.#far = { address, port };
  }

  received(message: Buffer): void {
    this.#mirror.copy?.(message, this.#transport, this.#far, this.#near);
  }

  sent(message: Buffer): void {
    this.#mirror.copy?.(message, this.#transport, this.#near, this.#far);
  }
}
