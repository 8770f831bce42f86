import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { mappedAddress } from '../../../base/network.ts';
import { numericLookup } from '../address.ts';

export interface UdpBinding {
  readonly address: string;
  readonly port: number;
  /** Whether other sockets of this process bind the same port. */
  readonly isShared: boolean;
}

/**
 * Binds a UDP socket at the local address on which the peer exchanges SIP with its applications. When several sockets
 * share a port, the kernel delivers a datagram to the socket connected to its sender, or else to the unconnected
 * socket. Rejects with the system's error if binding fails.
 */
export async function bindUdp({ address, port, isShared }: UdpBinding): Promise<Socket> {
  const socket = createSocket({
    type: isIPv6(address) ? 'udp6' : 'udp4',
    reuseAddr: isShared,
    lookup: numericLookup,
    recvBufferSize: sipSocketLimits.udpReceiveBufferBytes,
    sendBufferSize: sipSocketLimits.udpSendBufferBytes,
  });
  // Listen for 'listening' before calling `bind`. The socket's `numericLookup` calls back synchronously, so the event
  // is emitted before `bind` returns.
  const listening = once(socket, 'listening');
  socket.bind(port, address);
  try {
    await listening;
    return socket;
  } catch (error) {
    socket.close();
    throw error;
  }
}

/** Returns the address in the form that a socket bound to `local` needs: IPv4-mapped for an IPv6 socket. */
export function writtenFor(local: string, address: string): string {
  return isIPv6(local) ? mappedAddress(address) : address;
}
