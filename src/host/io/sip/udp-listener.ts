import type { Socket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import type { Counter } from '../../../base/counters.ts';
import { canonicalHost, isWildcard, parseHostPort } from '../../config/address.ts';
import type { SipListenerConfig } from '../../config/config.ts';
import type { ListenerNames } from '../../../proxy/sip-proxy/arrival.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import { answerStun } from '../../../protocol/sip/index.ts';
import { mappedAddress, plainAddress } from '../../../base/network.ts';
import type { SocketEnd } from '../sip-mirror.ts';
import { readWithDestination, UdpTraffic, type DatagramSent } from '../udp/index.ts';
import { addressId, LocalSockets, type LocalSocket } from './local-sockets.ts';
import type { TransportContext } from './transport-context.ts';
import { bindSipSocket } from './udp-socket.ts';

export interface UdpListenerOptions {
  readonly listener: SipListenerConfig;
  /** The listener's flow name. A wildcard listener appends the local address: see {@link LocalSockets}. */
  readonly flow: string;
  /** Returns the listener's addresses for Via and Record-Route, given the port that was bound. */
  readonly names: (port: number) => ListenerNames;
  readonly context: TransportContext;
}

/** A datagram whose first byte is below this value is not SIP but may be STUN (RFC 5389 section 6). */
const stunBound = 0x40;

/** The errors of sending from an address that was removed, or that has no route to the destination. */
const sourceErrors: ReadonlySet<unknown> = new Set(['EINVAL', 'ENETUNREACH', 'EADDRNOTAVAIL']);

/** One UDP port for SIP. Each datagram is a message, and a response leaves from the address and port of its request. */
export class UdpListener {
  readonly #options: UdpListenerOptions;
  readonly #isV6: boolean;
  readonly #received: Counter;
  readonly #names: ListenerNames;
  /** The socket at the configured address. */
  readonly #main: LocalSocket;
  /**
   * The additional sockets of a listener on a wildcard address, one per local address. Undefined for any other
   * listener.
   */
  readonly #locals: LocalSockets | undefined;
  readonly #poller: NodeJS.Timeout | undefined;
  /**
   * The name of the flow on which each client last sent, indexed by the client's address and port. It selects the
   * source address for a message whose flow name contains no local address.
   */
  readonly #lastFlows: BoundedCache<string>;
  /** The flow of each floating address on which this listener receives. */
  readonly #floatingFlows = new Map<string, string>();

  /** Binds the listener. Throws the system's error when the address cannot be bound. */
  constructor(options: UdpListenerOptions) {
    this.#options = options;
    const { listener, context, flow, names } = options;
    this.#isV6 = isIPv6(listener.address);
    this.#received = context.counters.counter('sip_received', 'udp');
    this.#lastFlows = new BoundedCache(context.limits.udpClientsRemembered);
    const socket = this.#bind();
    socket.on('error', () => context.counters.count('sip_send_failures', 'udp-socket'));
    const traffic = new UdpTraffic(socket, (message, source) =>
      this.#receiveAtMain(message, source),
    );
    this.#main = { flow, near: socket.address(), traffic };
    this.#names = names(this.port);
    for (const address of context.floating?.public ?? []) {
      if (isWildcard(listener.address))
        this.#floatingFlows.set(address, `${flow}-${addressId(address)}`);
      else if (canonicalHost(listener.address) === address) this.#floatingFlows.set(address, flow);
    }
    if (!isWildcard(listener.address)) return;
    this.#poller = readWithDestination(socket, (message, source, destination) =>
      this.#receiveAtMain(message, source, destination && plainAddress(destination)),
    );
    this.#locals = new LocalSockets({
      wildcard: this.#main,
      advertisedHost: parseHostPort(this.#names.advertised)?.host ?? '',
      context,
      receive: (message, source, local) => this.#receive(message, source, local),
    });
  }

  get port(): number {
    return this.#main.near.port;
  }

  get names(): ListenerNames {
    return this.#names;
  }

  /**
   * Sends a datagram from the local address that is encoded in the flow name. If there is no such address, the source
   * is the local address to which the client last sent.
   * @param failed called asynchronously if the datagram cannot be sent
   */
  send(flow: string, message: Buffer, port: number, address: string, failed?: () => void): void {
    if (port === 0) return this.#reject(failed);
    const local =
      this.#locals?.ofFlow(flow) ??
      this.#locals?.ofFlow(this.#lastFlows.get(`${address} ${port}`) ?? '') ??
      this.#main;
    this.#options.context.mirror.copy?.(message, 'udp', local.near, { address, port });
    this.#put(local, message, port, address, failed);
  }

  /**
   * Returns the flow of the floating address from which a datagram must leave. That is the address in the given flow or,
   * if the flow names none, the default for the destination. Returns undefined for any other source address.
   */
  floatingFlow(flow: string, destination: string): string | undefined {
    for (const each of this.#floatingFlows.values()) if (each === flow) return flow;
    if (flow.includes('-')) return undefined;
    return this.#floatingFlows.get(this.#options.context.floating?.sourceFor(destination) ?? '');
  }

  /** Must be called when the host has gained or lost an address. */
  addressesChanged(): void {
    this.#locals?.refresh();
  }

  /** Hands a shared port over to the other processes, after reading the datagrams that have already arrived. */
  async leave(): Promise<void> {
    if (this.#options.listener.isShared !== true) return;
    await Promise.all(this.#freeze().map(({ traffic }) => traffic.leave()));
  }

  async stop(): Promise<void> {
    clearInterval(this.#poller);
    await Promise.all(this.#freeze().map(({ traffic }) => traffic.close()));
  }

  #freeze(): LocalSocket[] {
    return [this.#main, ...(this.#locals?.freeze() ?? [])];
  }

  #bind(): Socket {
    const { listener, context } = this.#options;
    const bind = (port: number, sharesPort: boolean): Socket => {
      const socket = bindSipSocket(listener.address, port, sharesPort, context.limits);
      if (socket instanceof Error) throw socket;
      return socket;
    };
    const first = bind(listener.port, listener.isShared === true);
    if (listener.isShared === true || !isWildcard(listener.address)) return first;
    // The first bind was exclusive, which proved that no other program uses the port. Bind again in shared mode,
    // because the wildcard socket must share the port with the sockets of the individual local addresses.
    const { port } = first.address();
    first.close();
    return bind(port, true);
  }

  #put(
    local: LocalSocket,
    message: Buffer,
    port: number,
    address: string,
    failed?: () => void,
  ): void {
    const to = this.#isV6 ? mappedAddress(address) : address;
    const sent: DatagramSent =
      failed === undefined ? this.#sent : (error) => this.#sentOr(error, failed);
    if (local === this.#main) return local.traffic.send(message, sent, port, to);
    const sentOrRetried: DatagramSent = (error) => {
      const isSourceUnusable = error !== null && 'code' in error && sourceErrors.has(error.code);
      if (isSourceUnusable) this.#main.traffic.send(message, sent, port, to);
      else sent(error);
    };
    local.traffic.send(message, sentOrRetried, port, to);
  }

  /** The shared callback for sends without a `failed` handler, which avoids allocating a closure per message. */
  readonly #sent: DatagramSent = (error) => {
    if (error !== null) this.#options.context.counters.count('sip_send_failures', 'udp');
  };

  /** Fails a send to port 0. A URI can name that port, but Node would throw. */
  #reject(failed: (() => void) | undefined): void {
    this.#options.context.counters.count('sip_send_failures', 'udp');
    if (failed !== undefined) queueMicrotask(failed);
  }

  #sentOr(error: Error | null, failed: () => void): void {
    this.#sent(error);
    if (error !== null) failed();
  }

  #receiveAtMain(message: Buffer, source: SocketEnd, destination?: string): void {
    if (this.#locals === undefined) return this.#receive(message, source, this.#main);
    const local = this.#locals.ofDatagram(plainAddress(source.address), destination);
    if (local === undefined)
      this.#options.context.counters.count('sip_drops', 'unknown-destination');
    else this.#receive(message, source, local);
  }

  #receive(message: Buffer, source: SocketEnd, local: LocalSocket): void {
    const { context } = this.#options;
    const { flow } = local;
    const { port } = source;
    // A response cannot be sent to port 0, and Node would throw on the attempt.
    if (port === 0) return context.counters.count('sip_drops', 'source-port-0');
    const address = this.#isV6 ? plainAddress(source.address) : source.address;
    // Remember the local address to which the client sent. Ignore responses, because this peer's Via header chose their
    // destination.
    if (local !== this.#main && message.toString('latin1', 0, 4) !== 'SIP/') {
      const client = `${address} ${port}`;
      if (this.#lastFlows.get(client) !== flow) this.#lastFlows.set(client, flow);
    }
    if (message.length > 0 && message[0]! < stunBound) {
      const answer = answerStun(message, address, port);
      if (answer !== undefined) {
        context.counters.count('sip_received', 'stun');
        return this.#put(local, answer, port, address);
      }
    }
    this.#received.value++;
    context.mirror.copy?.(message, 'udp', { address, port }, local.near);
    context.receive(message, { transport: 'UDP', address, port, flow, listener: this.#names });
  }
}
