import type { Socket } from 'node:net';

/**
 * Detects and closes a TCP connection to itself. A client that connects to a local port without a listener can be
 * assigned that same port as its source, and then connects to itself (simultaneous open, RFC 9293 section 3.5). Such a
 * socket would be mistaken for the server and could keep the server from binding its port. It is closed like a refused
 * connection, with `error` and `close` events.
 *
 * @param socket a socket that has just connected
 * @returns whether the socket was connected to itself
 */
export function rejectSelfConnection(socket: Socket): boolean {
  const { localAddress, localPort, remoteAddress, remotePort } = socket;
  const isItself =
    remotePort !== undefined && remotePort === localPort && remoteAddress === localAddress;
  if (!isItself) return false;
  // Reset the connection, because an orderly close would hold the port in TIME_WAIT for another minute.
  socket.resetAndDestroy();
  const code = 'ECONNREFUSED';
  socket.emit(
    'error',
    Object.assign(new Error(`connect ${code} ${remoteAddress}:${remotePort}`), { code }),
  );
  return true;
}
