import type { MirroredConnection } from '../sip-mirror.ts';
import type { TransportContext } from './transport-context.ts';

export interface SipConnectionOptions<Socket, Transport> {
  /** A connected socket, which may be paused. */
  readonly socket: Socket;
  /** The transport, which labels the connection's messages in the metrics. */
  readonly transport: Transport;
  readonly context: TransportContext;
  readonly mirrored: MirroredConnection;
  readonly receive: (message: Buffer) => void;
  readonly closed: () => void;
}

/** One TCP, TLS or WebSocket connection that carries SIP. Each connection is a flow. */
export interface SipConnection {
  /** Whether the connection still accepts messages. */
  readonly isOpen: boolean;
  /** Sends a message. Returns false if the connection is closed, or has just been closed for a full backlog. */
  send(message: Buffer): boolean;
  /**
   * Sends a response on a connection that the remote end has half-closed.
   *
   * @param lost called later if the remote end turns out to have closed completely
   * @returns false if the connection is not half-closed or the response could not be written
   */
  respondHalfClosed(message: Buffer, lost: () => void): boolean;
  /** Enforces the connection's timeouts. Called every `sweepIntervalMs`. */
  sweep(nowMs: number): void;
  /**
   * Starts a graceful close. The next periodic `sweep` destroys the connection if the remote end has not closed by
   * then.
   */
  end(): void;
}
