import type { Socket } from 'node:net';

interface Handled {
  readonly _handle?: { readonly fd?: number } | null;
}

/** Returns the file descriptor of a TCP or TLS socket. It is negative after the socket has closed, and on Windows. */
export function descriptorOf(socket: Socket): number {
  return (socket as Handled)._handle?.fd ?? -1;
}
