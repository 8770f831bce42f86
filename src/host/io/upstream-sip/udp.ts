import { once } from 'node:events';
import type { SipMonitor, SipServerTransport } from '../../../cluster/availability/sip-monitor.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { upstreamLimits } from './limits.ts';
import { unbound, type SocketEnd } from '../sip-mirror.ts';
import { UdpTraffic, type DatagramSent } from '../udp/index.ts';
import type { UpstreamAddresses } from './addresses.ts';
import type { UpstreamSipOpenUdpOptions } from './open-udp.ts';
import { SharedSource } from './shared-source.ts';
import { bindUdp, writtenFor } from './socket.ts';

export interface UpstreamSipUdpOptions extends UpstreamSipOpenUdpOptions {
  readonly port: number;
  /** Returns the local port, which the sockets for all servers share, or undefined before it is bound. */
  readonly localPort: () => number | undefined;
  /** Returns the address from which requests leave in place of the host's own, while there is one. */
  readonly sharedAddress?: (() => string | undefined) | undefined;
  readonly addresses: UpstreamAddresses;
  readonly server: SipMonitor;
  readonly isResolving: () => boolean;
  readonly refused: (message: Buffer) => void;
}

/** A double CRLF, as RFC 5626 section 3.5.1 defines for streams. It gets no reply, but a closed port causes ICMP. */
const keepAlive = Buffer.from('\r\n\r\n');

/**
 * The UDP transport to and from one upstream server. The socket is connected, which makes sending cheaper and makes the
 * kernel report ICMP "port unreachable" errors.
 */
export class UpstreamSipUdp implements SipServerTransport {
  readonly #options: UpstreamSipUdpOptions;
  readonly #shared: SharedSource;
  #traffic: UdpTraffic | undefined;
  /** The local and remote addresses of the socket. */
  #ends: readonly [near: SocketEnd, far: SocketEnd] = [unbound, unbound];
  /** The server address to which the socket is connected or connecting. */
  #connectedAddress: string | undefined;
  #connecting: Promise<void> = Promise.resolve();
  #isStopped = false;
  /** A ring buffer of recent requests, kept because an ICMP error does not identify the undelivered datagram. */
  readonly #requests: Buffer[] = [];
  /** The number of requests sent since the server's last message. */
  #unconfirmed = 0;
  #sent = 0;
  readonly #failed: DatagramSent = (error) => {
    if (error === null) return;
    const { counters, server } = this.#options;
    // An oversized datagram does not mean that the server is down, so it must not block further requests.
    if ('code' in error && error.code === 'EMSGSIZE') {
      return counters.count('application_failures', 'udp-too-large');
    }
    counters.count('application_failures', 'udp-unreachable');
    server.refused(error.message);
    this.#returnRequest();
  };
  readonly #receive = (message: Buffer, source: SocketEnd): void => {
    this.#unconfirmed = 0;
    this.#options.receive(message, source);
  };

  constructor(options: UpstreamSipUdpOptions) {
    this.#options = options;
    this.#shared = new SharedSource({
      ...options,
      receive: this.#receive,
      // The address may have left this host, or a firewall may reject it, so only the peer's own socket judges the server.
      failed: (unsent) => (unsent === undefined ? this.keepAlive() : this.#send(unsent)),
    });
  }

  /** Connects a socket to the server, and replaces the socket if the server's address has changed. */
  async connectSocket(): Promise<void> {
    const address = this.#options.addresses.first;
    const localPort = this.#isStopped ? undefined : this.#options.localPort();
    if (localPort !== undefined && address !== undefined && address !== this.#connectedAddress) {
      this.#connecting = this.#connect(address, localPort);
    }
    await Promise.all([this.#connecting, this.followSharedAddress()]);
  }

  /** Opens or closes the socket of the shared address, depending on whether this host has that address. */
  async followSharedAddress(): Promise<void> {
    const { sharedAddress, localPort, addresses, port } = this.#options;
    const [near, nearPort, far] = [sharedAddress?.(), localPort(), addresses.first];
    if (this.#isStopped || near === undefined || nearPort === undefined || far === undefined)
      this.#shared.close();
    else await this.#shared.connect({ address: near, port: nearPort }, { address: far, port });
  }

  async #connect(address: string, localPort: number): Promise<void> {
    const { port, local } = this.#options;
    this.#connectedAddress = address;
    let traffic: UdpTraffic | undefined;
    try {
      const socket = await bindUdp({ address: local.address, port: localPort, isShared: true });
      socket.on('error', this.#failed);
      traffic = new UdpTraffic(socket, this.#receive);
      const connected = once(socket, 'connect');
      socket.connect(port, writtenFor(local.address, address));
      await connected;
      this.#ends = [socket.address(), socket.remoteAddress()];
    } catch {
      // The socket's error handler counts a failure to connect. The next lookup or probe tries again.
      this.#connectedAddress = undefined;
      void traffic?.close();
      return;
    }
    void this.#traffic?.close();
    this.#traffic = traffic;
    if (this.#isStopped) this.stop();
  }

  hasSharedAddress(): boolean {
    return this.#shared.isOpen;
  }

  deliver(message: Buffer, isShared = false): boolean {
    if (this.#isTooLarge(message)) {
      this.#options.refused(message);
      return true;
    }
    if (!this.#send(message, isShared ? this.#shared : undefined)) return false;
    this.#requests[this.#sent++ % upstreamLimits.unheardRequestsMax] = message;
    this.#unconfirmed++;
    return true;
  }

  deliverResponse(message: Buffer): boolean {
    return !this.#isTooLarge(message) && this.#send(message);
  }

  confirmDelivery(): void {
    this.#unconfirmed = 0;
  }

  keepAlive(): void {
    this.#traffic?.send(keepAlive, this.#failed);
  }

  probe(options: Buffer, isShared = false): void {
    if (isShared) this.#shared.send(options, true);
    else if (this.#traffic === undefined) void this.connectSocket();
    else this.#put(this.#traffic, options);
  }

  stop(): void {
    this.#isStopped = true;
    this.#shared.close();
    void this.#traffic?.close();
    this.#traffic = undefined;
  }

  #send(message: Buffer, preferred?: SharedSource): boolean {
    const { server, isResolving } = this.#options;
    if (server.isRefusing) return false;
    if (this.#traffic === undefined) {
      if (!this.#isStopped && !isResolving()) server.refused('the host has no usable IP address');
      return false;
    }
    if (preferred?.send(message) !== true) this.#put(this.#traffic, message);
    return true;
  }

  #put(traffic: UdpTraffic, message: Buffer): void {
    this.#options.mirror.copy?.(message, 'udp', ...this.#ends);
    traffic.send(message, this.#failed);
  }

  #returnRequest(): void {
    const count = Math.min(this.#unconfirmed, upstreamLimits.unheardRequestsMax);
    this.#unconfirmed = 0;
    const reported: Buffer[] = [];
    for (let at = this.#sent - count; at < this.#sent; at++) {
      const request = this.#requests[at % upstreamLimits.unheardRequestsMax]!;
      // Report each undelivered request for failover only once. A client's retransmissions are rewritten to identical
      // bytes, so comparing the bytes finds them.
      if (!reported.some((other) => other.equals(request))) reported.push(request);
    }
    for (const request of reported) this.#options.refused(request);
  }

  #isTooLarge(message: Buffer): boolean {
    if (message.length <= sipSocketLimits.datagramBytesMax) return false;
    this.#options.counters.count('application_failures', 'udp-too-large');
    return true;
  }
}
