import type { Counters } from '../../../base/counters.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { unbound, type SipMirror, type SocketEnd } from '../sip-mirror.ts';
import { UdpTraffic, type DatagramSent } from '../udp/index.ts';
import { bindUdp, writtenFor } from './socket.ts';

export interface UpstreamSipOpenUdpOptions {
  readonly local: { readonly address: string };
  readonly counters: Counters;
  readonly mirror: SipMirror;
  readonly receive: (message: Buffer, source: SocketEnd) => void;
}

/**
 * The unconnected UDP socket on the `sip.internal` port. It serves every address that has no connected socket: those in
 * `extraServerNodes`, servers that are reached over TCP, and unknown sources.
 */
export class UpstreamSipOpenUdp {
  readonly #options: UpstreamSipOpenUdpOptions;
  #traffic: UdpTraffic | undefined;
  /** The local address of this socket, which the connected per-server sockets share. */
  near: SocketEnd = unbound;
  readonly #sent: DatagramSent = (error) => {
    if (error !== null) this.#options.counters.count('application_failures', 'udp-answer');
  };

  constructor(options: UpstreamSipOpenUdpOptions) {
    this.#options = options;
  }

  /** Binds the port. Rejects with the system's error if binding fails, and may then be called again. */
  async bind(port: number): Promise<void> {
    const { address } = this.#options.local;
    // A shared bind would succeed even if another program used the port, so an exclusive bind first checks it.
    const alone = await bindUdp({ address, port, isShared: false });
    alone.close();
    const socket = await bindUdp({ address, port, isShared: true });
    socket.on('error', this.#sent);
    this.#traffic = new UdpTraffic(socket, this.#options.receive);
    this.near = socket.address();
  }

  /** @param isSip false for a datagram that does not belong in a capture */
  send(message: Buffer, address: string, port: number, isSip = true): void {
    const { counters, local, mirror } = this.#options;
    if (message.length > sipSocketLimits.datagramBytesMax) {
      return counters.count('application_failures', 'udp-too-large');
    }
    if (this.#traffic === undefined) return;
    if (isSip) mirror.copy?.(message, 'udp', this.near, { address, port });
    this.#traffic.send(message, this.#sent, port, writtenFor(local.address, address));
  }

  async stop(): Promise<void> {
    const traffic = this.#traffic;
    this.#traffic = undefined;
    await traffic?.close();
  }
}
