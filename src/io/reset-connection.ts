import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/**
 * Aborts a connection with a TCP reset, because a FIN would look to the other side as if all data had been sent.
 *
 * Two kinds of socket are closed without a reset. Node cannot reset a TLS socket, but there the missing close_notify
 * alert shows the abort (RFC 8446 section 6.1). A socket that is just sending its FIN has no data left to lose. Node
 * would fail to reset it with EINVAL, and would then neither release its file descriptor nor emit `close`.
 */
export function resetConnection(socket: Socket): void {
  const { writableEnded, writableFinished, writableLength } = socket;
  const isSendingFin = writableEnded && writableLength === 0 && !writableFinished;
  if (socket instanceof TLSSocket || isSendingFin) socket.destroy();
  else socket.resetAndDestroy();
}
