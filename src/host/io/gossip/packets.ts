import type { RemoteInfo, Socket } from 'node:dgram';
import type { Counters } from '../../../base/counters.ts';
import { canonicalAddress, type Endpoint, type SwimInput } from '../../../protocol/gossip/index.ts';
import { mappedAddress } from '../../../base/network.ts';
import type { PacketFilter } from './packet-filter.ts';

export interface GossipPacketsOptions {
  /** A bound socket, which the caller closes. */
  readonly socket: Socket;
  readonly isIPv6: boolean;
  readonly filter: PacketFilter;
  readonly counters: Counters;
  readonly onInput: (input: SwimInput) => void;
  readonly onError: (error: Error) => void;
}

/** The UDP transport of gossip. It passes filtered packets to the state machine and encrypts outgoing ones. */
export class GossipPackets {
  readonly #options: GossipPacketsOptions;

  constructor(options: GossipPacketsOptions) {
    this.#options = options;
    options.socket.on('message', (bytes, from) => this.#take(bytes, from));
    options.socket.on('error', options.onError);
  }

  send(to: Endpoint, bytes: Uint8Array): void {
    const { socket, isIPv6, filter, counters } = this.#options;
    // A dual-stack socket can send to an IPv4 address only in its IPv4-mapped form.
    const address = isIPv6 ? mappedAddress(to.address) : to.address;
    socket.send(filter.sealPacket(bytes), to.port, address, (error) => {
      if (error !== null) counters.count('gossip_drops', 'send-failed');
    });
  }

  #take(bytes: Uint8Array, from: RemoteInfo): void {
    const { filter, onInput } = this.#options;
    const address = canonicalAddress(from.address) ?? from.address;
    const opened = filter.openPacket(bytes, from.address);
    if (opened === undefined) return;
    onInput({ kind: 'packet', bytes: opened, from: { address, port: from.port } });
  }
}
