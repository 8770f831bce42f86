import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/**
 * Aborts an established connection with a TCP reset, because a FIN would look to the other side as if all data had been sent.
 *
 * Two kinds of socket are closed without a reset. Node cannot reset a TLS socket, but there the missing close_notify
 * alert shows the abort (RFC 8446 section 6.1). A socket that is sending its FIN has written all its data, so the FIN
 * hides no truncation. Its reset would fail with EINVAL, and Node would then neither close it nor emit `close`.
 */
export function resetConnection(socket: Socket): void {
  const { writableEnded, writableFinished, writableLength } = socket;
  const isSendingFin = writableEnded && writableLength === 0 && !writableFinished;
  if (socket instanceof TLSSocket || isSendingFin) socket.destroy();
  else socket.resetAndDestroy();
}
