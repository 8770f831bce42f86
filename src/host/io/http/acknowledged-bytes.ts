import type { Socket } from 'node:net';
import { descriptorOf } from '../node-internals/socket-descriptor.ts';
import { libc } from '../udp/libc.ts';

const ipProtocolTcp = 6;
const tcpInfo = 11;
/** The position of `tcpi_bytes_acked` in Linux's `struct tcp_info`. */
const bytesAckedOffset = 120;

/**
 * Returns the number of bytes that the remote host has acknowledged on a connection, or 0 if that is unknown. Node does
 * not expose TCP_INFO, so it needs `koffi`.
 */
export function acknowledgedBytes(socket: Socket): number {
  const info = Buffer.alloc(bytesAckedOffset + 8);
  libc?.getsockopt(descriptorOf(socket), ipProtocolTcp, tcpInfo, info);
  return Number(info.readBigUInt64LE(bytesAckedOffset));
}
