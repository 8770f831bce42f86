import type { Socket } from 'node:net';
import { descriptorOf } from '../node-internals/socket-descriptor.ts';
import { libc } from '../udp/libc.ts';
import type { SipSocketLimits } from './transport-context.ts';

const ipProtocolTcp = 6;
const tcpUserTimeout = 18;

/**
 * Makes the kernel close a connected socket whose remote host has vanished, or which a NAT or firewall has forgotten.
 * This relies on TCP acknowledgements alone, because many carriers never respond to a CRLF ping.
 *
 * Keep-alive probes cover an idle connection, but pause while data is unacknowledged, and Linux retransmits for about
 * 15 minutes. TCP_USER_TIMEOUT (RFC 5482) shortens that time. Node does not expose it, so it needs `koffi`.
 */
export function detectDeadConnection(socket: Socket, limits: SipSocketLimits): void {
  socket.setKeepAlive(true, limits.tcpKeepAliveMs);
  const descriptor = descriptorOf(socket);
  if (descriptor < 0) return;
  const timeoutMs = Buffer.from(Uint32Array.of(limits.unacknowledgedMs).buffer);
  libc?.setsockopt(descriptor, ipProtocolTcp, tcpUserTimeout, timeoutMs);
}
