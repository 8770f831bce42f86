import type { Socket } from 'node:net';
import type { HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import type { ListenerContext } from './listener-context.ts';

/** One client connection in any HTTP version, from the end of its handshake until it closes. */
export interface HttpClient {
  /** The bytes buffered for this client: unsent responses and pipelined requests. */
  readonly bufferedBytes: number;
  /** Enforces the connection's timeouts. Called every `sweepIntervalMs`. */
  sweep(): void;
  /**
   * Asks the client to reconnect (`Connection: close`, GOAWAY), at the latest with the next response. Requests that the
   * client has already sent are served. Called when the listener starts to drain, or on accept while it drains.
   */
  drain(): void;
  /** Closes the connection after its last exchange, or immediately if it has none. Called when the listener stops. */
  stop(): void;
  /** Closes the connection immediately. */
  destroy(): void;
  /** Cleans up after either side has closed the socket. */
  closed(): void;
  /** Fails the running exchanges and closes the connection after an internal error. */
  defect(): void;
}

/**
 * Takes over an accepted socket, which may be paused and hold unread bytes. The caller listens for `error` and `close`.
 * The returned client handles all other events and passes internal errors to {@link closeOnDefect}.
 */
export type OpenClient = (
  socket: Socket,
  remote: HttpRemote,
  context: ListenerContext,
) => HttpClient;

/** Handles an internal error, so that a bug closes one connection but does not crash the peer. */
export function closeOnDefect(client: HttpClient, context: ListenerContext, error: unknown): void {
  context.counters.count('http_defects', 'connection');
  context.log.error({ error }, 'HTTP connection failed');
  try {
    client.defect();
  } catch {
    client.destroy();
  }
}
