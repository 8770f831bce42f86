import { createSocket, type Socket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { numericLookup } from '../address.ts';
import type { SipSocketLimits } from './transport-context.ts';

/** Binds a UDP socket for SIP synchronously. Returns the system's error if binding fails. */
export function bindSipSocket(
  address: string,
  port: number,
  sharesPort: boolean,
  limits: SipSocketLimits,
): Socket | Error {
  // On Linux, SO_REUSEPORT shares the port with the same user only. Node does not offer it on macOS or Windows.
  const sharing = process.platform === 'linux' ? { reusePort: true } : { reuseAddr: true };
  const socket = createSocket({
    type: isIPv6(address) ? 'udp6' : 'udp4',
    lookup: numericLookup,
    ...(sharesPort ? sharing : {}),
    recvBufferSize: limits.udpReceiveBufferBytes,
    sendBufferSize: limits.udpSendBufferBytes,
  });
  const errors: Error[] = [];
  const failed = (error: Error): number => errors.push(error);
  socket.once('error', failed);
  // The numeric lookup calls back at once, so `bind` has succeeded or failed when it returns.
  socket.bind({ port, address, exclusive: true });
  if (errors[0] === undefined) return socket.off('error', failed);
  socket.close();
  return errors[0];
}
