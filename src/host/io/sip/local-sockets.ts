import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { isIP, isIPv4, isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { performance } from 'node:perf_hooks';
import { canonicalHost, isWildcard } from '../../config/address.ts';
import { mappedAddress } from '../../../base/network.ts';
import type { SocketEnd } from '../sip-mirror.ts';
import { UdpTraffic } from '../udp/index.ts';
import type { TransportContext } from './transport-context.ts';
import { bindSipSocket } from './udp-socket.ts';

/** A bound socket of a UDP listener. */
export interface LocalSocket {
  readonly flow: string;
  readonly near: SocketEnd;
  readonly traffic: UdpTraffic;
}

export interface LocalSocketsOptions {
  /** The listener's wildcard socket. */
  readonly wildcard: LocalSocket;
  /**
   * The host that the listener advertises. If it is an address of this machine, a socket is bound to it even if no
   * network interface lists it.
   */
  readonly advertisedHost: string;
  readonly context: TransportContext;
  readonly receive: (message: Buffer, source: SocketEnd, socket: LocalSocket) => void;
}

interface Entry extends LocalSocket {
  /**
   * Whether a scan of the host's addresses has found this socket's address. If so, the socket closes when the address
   * is removed; otherwise it closes when it is idle.
   */
  wasListed: boolean;
  /** Whether the socket was used since the last periodic scan of the host's addresses. */
  wasUsed: boolean;
}

/**
 * One socket for each local address of a wildcard UDP listener, as in ntpd and BIND. The kernel chooses the source
 * address of a wildcard socket by route, but a response must leave from the address that received the request (RFC 3581
 * section 4), or NATs and connected sockets drop it. The kernel prefers these sockets, so the wildcard socket receives
 * only datagrams for an address that has no socket yet, such as a floating address that was just added.
 *
 * The flow of a socket is the listener's flow, `-`, and eight hexadecimal digits that depend only on the address. The
 * name therefore stays valid after a restart, and on the peer that takes a floating address over.
 */
export class LocalSockets {
  readonly #options: LocalSocketsOptions;
  readonly #isV6: boolean;
  readonly #max: number;
  readonly #byFlow = new Map<string, Entry>();
  /** The local addresses for which no socket could be opened since the last periodic scan of the host's addresses. */
  readonly #unusable = new Set<string>();
  readonly #warned = new Set<string>();
  readonly #timer: NodeJS.Timeout;
  /**
   * The sockets for the most recently discovered local addresses. Datagrams that arrived before these sockets were
   * bound may still be queued in the wildcard socket.
   */
  #added: { readonly sockets: readonly Entry[]; readonly untilMs: number } = {
    sockets: [],
    untilMs: 0,
  };
  #nextScanMs = 0;
  #isStopping = false;

  constructor(options: LocalSocketsOptions) {
    const { limits, descriptors } = options.context;
    this.#options = options;
    this.#isV6 = isIPv6(options.wildcard.near.address);
    this.#max = Math.min(limits.udpAddressesMax, (descriptors?.reserve ?? Infinity) / 2);
    this.#scan();
    this.#added = { sockets: [], untilMs: 0 };
    this.#timer = setInterval(() => this.refresh(), limits.udpAddressScanMs).unref();
  }

  /**
   * Returns the socket for the local address that is encoded in a flow name. Returns undefined if the name contains no
   * address, or if this host does not have that address.
   */
  ofFlow(flow: string): LocalSocket | undefined {
    const known = this.#byFlow.get(flow);
    if (known !== undefined) {
      known.wasUsed = true;
      return known;
    }
    const hex = /-([0-9a-f]{8})$/u.exec(flow)?.[1];
    return hex === undefined ? undefined : this.#open(Buffer.from(hex, 'hex').join('.'));
  }

  /**
   * Finds the socket of the local address for a datagram that the wildcard socket received.
   *
   * @param destination the address that the datagram was sent to; unknown without the optional package `koffi`
   * @returns undefined if the destination cannot be told. Without `destination` it is inferred to be the address that the
   *   host has just gained, which fails if the host gained several at once. The datagram is then
   *   dropped, and its retransmission reaches the right socket.
   */
  ofDatagram(source: string, destination: string | undefined): LocalSocket | undefined {
    const { wildcard, context } = this.#options;
    if (destination !== undefined) {
      const zone = destination.startsWith('fe80:') ? (/%.*/u.exec(source)?.[0] ?? '') : '';
      return this.#open(destination + zone) ?? wildcard;
    }
    const nowMs = performance.now();
    if (nowMs >= this.#nextScanMs) {
      const before = this.#added;
      this.#unusable.clear();
      this.#scan();
      if (this.#added === before) this.#nextScanMs = nowMs + context.limits.udpAddressRescanMs;
    }
    const [first, second] = (nowMs < this.#added.untilMs ? this.#added.sockets : []).filter(
      ({ near }) => isIPv6(near.address) === isIPv6(source),
    );
    if (first !== undefined) return second === undefined ? first : undefined;
    this.#warn(
      'unknown',
      'A UDP datagram arrived at an address that no interface lists, so the reply may leave from another address. ' +
        'Add the address to an interface, give it a listener of its own, or install the optional package koffi',
    );
    return wildcard;
  }

  /** Stops opening and closing sockets, and returns those that are open. */
  freeze(): LocalSocket[] {
    this.#isStopping = true;
    clearInterval(this.#timer);
    return [...this.#byFlow.values()];
  }

  /** Opens and closes sockets to match the host's current addresses. */
  refresh(): void {
    this.#unusable.clear();
    const listed = this.#scan();
    if (listed === undefined) return;
    for (const entry of this.#byFlow.values()) {
      const isKept = entry.wasListed ? listed.has(entry) : entry.wasUsed;
      entry.wasUsed = false;
      if (isKept) continue;
      this.#byFlow.delete(entry.flow);
      this.#options.context.counters.count('sip_udp_addresses', 'closed');
      void entry.traffic.close();
    }
  }

  /**
   * Opens a socket for each address of the host's network interfaces and for the advertised address. Returns these
   * sockets, or undefined if the system does not list its interfaces.
   */
  #scan(): Set<Entry> | undefined {
    const { advertisedHost, context } = this.#options;
    const before = new Set(this.#byFlow.values());
    const addresses = interfaceAddresses();
    const advertised = isIP(advertisedHost) === 0 ? [] : [canonicalHost(advertisedHost)];
    const listed = new Set<Entry>();
    for (const address of [...advertised, ...(addresses ?? [])]) {
      const entry = this.#open(address);
      if (entry === undefined) continue;
      listed.add(entry);
      entry.wasListed ||= addresses?.includes(address) === true;
    }
    const sockets = [...listed].filter((entry) => !before.has(entry));
    const untilMs = performance.now() + context.limits.udpAddressRescanMs;
    if (sockets.length > 0) this.#added = { sockets, untilMs };
    return addresses && listed;
  }

  #open(address: string): Entry | undefined {
    const { wildcard, context, receive } = this.#options;
    const flow = `${wildcard.flow}-${addressId(address)}`;
    const known = this.#byFlow.get(flow);
    if (known !== undefined) {
      known.wasUsed = true;
      return known;
    }
    const isOtherFamily = !this.#isV6 && isIPv6(address);
    if (this.#isStopping || isOtherFamily || isWildcard(address) || this.#unusable.has(address)) {
      return undefined;
    }
    if (this.#byFlow.size >= this.#max) {
      this.#warn(
        'limit',
        `A wildcard UDP listener has reached its limit of ${this.#max} local addresses, so replies for ${address} ` +
          'may leave from another address. Configure a listener for each address that clients use',
      );
      return undefined;
    }
    const { port } = wildcard.near;
    const local = this.#isV6 ? mappedAddress(address) : address;
    const socket = bindSipSocket(local, port, true, context.limits);
    if (socket instanceof Error) {
      if (this.#unusable.size < this.#max) this.#unusable.add(address);
      return undefined;
    }
    socket.on('error', () => context.counters.count('sip_send_failures', 'udp-socket'));
    const traffic = new UdpTraffic(socket, (message, source) => {
      entry.wasUsed = true;
      receive(message, source, entry);
    });
    const entry: Entry = {
      flow,
      near: { address, port },
      traffic,
      wasListed: false,
      wasUsed: true,
    };
    this.#byFlow.set(flow, entry);
    context.counters.count('sip_udp_addresses', 'bound');
    return entry;
  }

  /** Counts a problem with the sockets of local addresses, and logs it the first time. */
  #warn(reason: 'limit' | 'unknown', message: string): void {
    const { context, wildcard } = this.#options;
    context.counters.count('sip_udp_addresses', reason);
    if (this.#warned.has(reason)) return;
    this.#warned.add(reason);
    context.log.warn({ listener: wildcard.near }, message);
  }
}

/**
 * Encodes a local address as eight hexadecimal digits for a flow name. An IPv4 address is encoded directly. An IPv6
 * address is hashed, because a flow token has no room for it next to the client's IPv6 address.
 */
export function addressId(address: string): string {
  if (isIPv4(address)) return Buffer.from(address.split('.').map(Number)).toString('hex');
  return createHash('sha256').update(address).digest('hex').slice(0, 8);
}

/** Returns the addresses of the host's interfaces, or undefined if the system does not list them. */
export function interfaceAddresses(of: 'all' | 'loopback' = 'all'): string[] | undefined {
  try {
    return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
      addresses
        .filter(({ internal }) => internal || of === 'all')
        .map(({ address, scopeid }) => (scopeid ? `${address}%${name}` : address)),
    );
  } catch {
    // A sandbox may forbid netlink sockets, for example with systemd's RestrictAddressFamilies.
    return undefined;
  }
}
