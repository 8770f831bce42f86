/** UDP sockets that send and receive datagrams in batches where the system supports it. */
import { isTestedNode } from '../node-internals/tested-versions.ts';
import { libc } from './libc.ts';

export { readWithDestination } from './destination-reader.ts';
export { UdpTraffic, type DatagramSent, type ReceiveDatagram } from './udp-traffic.ts';

/** Whether this process can batch UDP datagrams. */
export const isUdpBatched: boolean = libc !== null && isTestedNode;
export { datagramReads } from './datagram-reads.ts';
