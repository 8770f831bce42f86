import { createSocket } from 'node:dgram';
import { connect as connectTcp, isIP, isIPv6 } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { CaptureAddress } from '../../../config/sections/hep.ts';
import { hepLimits } from '../limits.ts';
import { numericLookup } from '../../../io/address.ts';
import { rejectSelfConnection } from '../../../io/self-connection.ts';
import { checkServerIdentity } from '../../../io/server-identity.ts';
import { atTurnEnd } from '../../../io/turn.ts';
import { UdpTraffic } from '../../../io/udp/index.ts';

export interface TransportEvents {
  /**
   * The transport is open.
   * @param send sends a packet, and returns false if the backlog is full
   */
  readonly opened: (send: (packet: Buffer) => boolean) => void;
  /** The kernel rejected one packet as too large. */
  readonly refused: () => void;
  /** The transport could not be opened, or has closed. */
  readonly lost: (reason: string) => void;
}

/**
 * Opens a UDP, TCP or TLS transport to a capture server.
 *
 * @param address the resolved IP address of the server
 * @returns a function that closes the transport in any state and suppresses further events
 */
export function openTransport(
  target: CaptureAddress,
  address: string,
  events: TransportEvents,
): () => void {
  return target.transport === 'udp'
    ? openUdp(address, target.port, events)
    : openStream(target, address, events);
}

function openUdp(
  address: string,
  port: number,
  { opened, refused, lost }: TransportEvents,
): () => void {
  const socket = createSocket({
    type: isIPv6(address) ? 'udp6' : 'udp4',
    lookup: numericLookup,
    sendBufferSize: hepLimits.backlogBytesMax,
  });
  let traffic: UdpTraffic | undefined;
  let isClosed = false;
  const close = (): void => {
    if (isClosed) return;
    isClosed = true;
    if (traffic === undefined) socket.close();
    else void traffic.close();
  };
  const sent = (error: Error | null): void => {
    if (error === null || isClosed) return;
    if ('code' in error && error.code === 'EMSGSIZE') return refused();
    close();
    lost(error.message);
  };
  socket.on('error', sent);
  socket.once('connect', () => {
    // A capture server sends no responses.
    const copies = new UdpTraffic(socket, () => undefined);
    traffic = copies;
    opened((packet) => {
      if (socket.getSendQueueSize() > hepLimits.backlogBytesMax) return false;
      copies.send(packet, sent);
      return true;
    });
  });
  // Only a connected UDP socket reports ICMP "port unreachable" errors.
  socket.connect(port, address);
  return close;
}

function openStream(
  { transport, host, port }: CaptureAddress,
  address: string,
  { opened, lost }: TransportEvents,
): () => void {
  const isTls = transport === 'tls';
  const endpoint = { host: address, port };
  // RFC 6066 section 3 does not allow an IP address as the SNI name.
  const serverName = isIP(host) === 0 ? { servername: host } : {};
  const socket = isTls
    ? connectTls({ ...endpoint, ...serverName, checkServerIdentity })
    : connectTcp(endpoint);
  let reason = 'the server closed the connection';
  let isGivenUp = false;
  socket.setTimeout(hepLimits.connectTimeoutMs, () => {
    reason = 'connect timed out';
    socket.destroy();
  });
  socket.on('error', (error: Error) => {
    reason = error.message;
  });
  socket.once('close', () => {
    if (!isGivenUp) lost(reason);
  });
  // The server sends no data, but Node detects the end of the connection only while the socket is read.
  socket.resume();
  let isCorked = false;
  const uncork = (): void => {
    isCorked = false;
    socket.uncork();
  };
  socket.once(isTls ? 'secureConnect' : 'connect', () => {
    if (rejectSelfConnection(socket)) return;
    socket.setTimeout(0);
    opened((packet) => {
      if (socket.writableLength > hepLimits.backlogBytesMax) return false;
      if (!isCorked) {
        isCorked = true;
        socket.cork();
        atTurnEnd(uncork);
      }
      socket.write(packet);
      return true;
    });
  });
  return () => {
    isGivenUp = true;
    // Queued packets are still flushed, unless the connection stalls for the length of the timeout.
    socket.setTimeout(hepLimits.connectTimeoutMs);
    socket.unref();
    socket.destroySoon();
  };
}
