import { once } from 'node:events';
import { isIP } from 'node:net';
import { isLoopback } from '../../config/address.ts';
import type { SocketEnd } from '../sip-mirror.ts';
import { UdpTraffic } from '../udp/index.ts';
import type { UpstreamSipOpenUdpOptions } from './open-udp.ts';
import { bindUdp } from './socket.ts';

export interface SharedSourceOptions extends UpstreamSipOpenUdpOptions {
  /** Receives each error of the socket, with the request if that has not left. */
  readonly failed: (unsent?: Buffer) => void;
}

type Ends = readonly [near: SocketEnd, far: SocketEnd];

/**
 * The UDP socket from the address that the peers share to one server. A server responds to the source of a request (RFC
 * 3261 section 18.2.2), so its responses reach another peer when this host has died.
 */
export class SharedSource {
  readonly #options: SharedSourceOptions;
  /** The addresses of the socket that is open or opening. */
  #ends: Ends | undefined;
  #traffic: UdpTraffic | undefined;

  constructor(options: SharedSourceOptions) {
    this.#options = options;
  }

  /** Opens the socket, or replaces it if an address has changed. After a failure, the next call tries again. */
  async connect(near: SocketEnd, far: SocketEnd): Promise<void> {
    if (this.#ends?.[0].address === near.address && this.#ends[1].address === far.address) return;
    this.close();
    if (!canRespond(far.address, near.address)) return;
    const ends = (this.#ends = [near, far] as const);
    let traffic: UdpTraffic | undefined;
    try {
      const socket = await bindUdp({ ...near, isShared: true });
      socket.on('error', () => this.#failed());
      traffic = new UdpTraffic(socket, this.#options.receive);
      const connected = once(socket, 'connect');
      socket.connect(far.port, far.address);
      await connected;
    } catch {
      // A new IPv6 address cannot be bound until duplicate address detection has ended (RFC 4862 section 5.4).
      if (this.#ends === ends) this.#ends = undefined;
    }
    if (this.#ends === ends) this.#traffic = traffic;
    else void traffic?.close();
  }

  get isOpen(): boolean {
    return this.#traffic !== undefined;
  }

  /** Returns false if the socket is not open. A probe tests this address, so it must not leave from another one instead. */
  send(request: Buffer, isProbe = false): boolean {
    if (this.#traffic === undefined) return false;
    this.#options.mirror.copy?.(request, 'udp', ...this.#ends!);
    this.#traffic.send(request, (error) => error && this.#failed(isProbe ? undefined : request));
    return true;
  }

  close(): void {
    void this.#traffic?.close();
    this.#traffic = this.#ends = undefined;
  }

  #failed(unsent?: Buffer): void {
    this.#options.counters.count('application_failures', 'udp-shared-source');
    this.#options.failed(unsent);
  }
}

/** A server on loopback could not follow the shared address to another host. */
function canRespond(server: string, shared: string): boolean {
  return isIP(server) === isIP(shared) && isLoopback(server) === isLoopback(shared);
}
