import { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';

/**
 * Returns the TCP socket that a TLS socket wraps, or undefined if Node's private member is missing. The addresses of the
 * TLS socket identify the connection too, but only until it closes.
 */
export function tcpSocketUnder(socket: TLSSocket): Socket | undefined {
  const parent: unknown = Reflect.get(socket, '_parent');
  return parent instanceof Socket ? parent : undefined;
}
