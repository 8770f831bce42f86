import type { Socket } from 'node:net';

/**
 * Who dials a port of this machine where nobody listens may be given that very port to dial from, and is then connected
 * to itself (simultaneous open, RFC 9293 section 3.5). Such a socket would pass for the server, and may keep that from
 * binding its port again. It ends here as one that was refused, with `error` and `close`.
 *
 * @param socket that has just connected
 * @returns whether it was one
 */
export function refuseSelfConnection(socket: Socket): boolean {
  const { localAddress, localPort, remoteAddress, remotePort } = socket;
  const isItself =
    remotePort !== undefined && remotePort === localPort && remoteAddress === localAddress;
  if (!isItself) return false;
  // A connection that ends in good order holds its port for another minute.
  socket.resetAndDestroy();
  const code = 'ECONNREFUSED';
  socket.emit(
    'error',
    Object.assign(new Error(`connect ${code} ${remoteAddress}:${remotePort}`), { code }),
  );
  return true;
}
