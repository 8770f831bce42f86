import { Buffer } from 'node:buffer';
import type { Socket } from 'node:dgram';
import { datagramLimits } from './limits.ts';
import type { SocketEnd } from '../sip-mirror.ts';
import { DatagramTable } from './datagram-table.ts';
import { libc } from './libc.ts';
import { udpHandleOf } from '../node-internals/udp-handle.ts';

/** Level and name of the socket options IP_PKTINFO and IPV6_RECVPKTINFO on Linux. */
const packetInfo = { IPv4: [0, 8], IPv6: [41, 49] } as const;

/**
 * Reads a wildcard socket in Node's place, with the destination address of each datagram (IP_PKTINFO; RFC 3542 section
 * 6.1). Node discards that address and cannot signal that a socket is readable without reading it, so the socket is
 * polled. Use this only for a socket that receives few datagrams.
 *
 * @returns the polling timer, to be cleared before the socket closes; undefined without `koffi` or on an untested
 *   version of Node, in which case Node keeps reading the socket
 */
export function readWithDestination(
  socket: Socket,
  receive: (message: Buffer, source: SocketEnd, destination: string | undefined) => void,
): NodeJS.Timeout | undefined {
  const handle = udpHandleOf(socket);
  if (libc === null || handle?.fd === undefined || handle.recvStop === undefined) return undefined;
  const { fd } = handle;
  const [level, name] = packetInfo[socket.address().family === 'IPv6' ? 'IPv6' : 'IPv4'];
  if (libc.setsockopt(fd, level, name, Buffer.from([1, 0, 0, 0])) < 0) return undefined;
  handle.recvStop();
  const { batchMax, receivedBytesMax, wildcardPollMs, turnMs } = datagramLimits;
  const inbox = new DatagramTable(libc, batchMax, receivedBytesMax, true);
  return setInterval(() => {
    const untilMs = performance.now() + turnMs;
    let count: number = batchMax;
    while (count === batchMax && performance.now() < untilMs) {
      count = inbox.receive(fd);
      for (let at = 0; at < count; at++) {
        receive(inbox.message(at), inbox.source(at), inbox.destination(at));
      }
    }
  }, wildcardPollMs);
}
