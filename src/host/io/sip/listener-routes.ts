import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import { networksOverlap } from '../../../base/network.ts';
import { isWildcard } from '../../config/address.ts';
import { sipSocketLimits } from '../../../protocol/sip/limits.ts';
import { numericLookup } from '../address.ts';

/** The network interface by which the machine's routing table reaches a destination. */
interface Route {
  /** The source address that the kernel would use. */
  readonly source: string;
  /** The addresses of the interface that has the source address. */
  readonly addresses: readonly NetworkInterfaceInfo[];
}

/**
 * Selects the listener on a destination's network, like Kamailio's `mhomed`. The kernel's routing table decides, so a
 * destination behind a gateway on that network is found too.
 */
export class ListenerRoutes {
  readonly #now: () => number;
  readonly #routes = new BoundedCache<{ route: Route | undefined; untilMs: number }>(
    sipSocketLimits.routesRemembered,
  );

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Returns the first listener on the network that leads to a destination, or else the first one on the same interface.
   * A listener need not have the kernel's preferred source address, because it may be bound to a floating IP.
   */
  select<Listener extends { readonly address: string }>(
    listeners: readonly Listener[],
    destination: string,
  ): Listener | undefined {
    const route = this.#routeTo(destination);
    if (route === undefined) return undefined;
    return (
      listeners.find(({ address }) => isWildcard(address) || isOnNetwork(address, route)) ??
      listeners.find(({ address }) => route.addresses.some((own) => own.address === address))
    );
  }

  #routeTo(destination: string): Route | undefined {
    const nowMs = this.#now();
    const known = this.#routes.get(destination);
    if (known !== undefined && known.untilMs > nowMs) return known.route;
    const source = sourceAddressFor(destination);
    const route = source === undefined ? undefined : { source, addresses: interfaceOf(source) };
    this.#routes.set(destination, { route, untilMs: nowMs + sipSocketLimits.routeCacheMs });
    return route;
  }
}

/** A floating IP often has a host prefix. It then counts as part of every network on its interface. */
function isOnNetwork(address: string, { source, addresses }: Route): boolean {
  if (address === source) return true;
  return addresses.some(({ address: own, cidr, internal }) => {
    if (cidr === null) return false;
    if (own === address && !internal && /(\.\d+\/32|\/128)$/.test(cidr)) return true;
    return networksOverlap(cidr, source) && networksOverlap(cidr, address);
  });
}

/** Connecting a UDP socket sends no packet, but makes the kernel look up the route and choose a source address. */
function sourceAddressFor(destination: string): string | undefined {
  const isV6 = isIPv6(destination);
  const socket = createSocket({ type: isV6 ? 'udp6' : 'udp4', lookup: numericLookup });
  socket.on('error', () => undefined);
  try {
    // The numeric lookup calls back at once, so both calls have finished when they return.
    socket.bind({ port: 0, address: isV6 ? '::' : '0.0.0.0', exclusive: true });
    socket.connect(5060, destination);
    const { address } = socket.address();
    return isWildcard(address) ? undefined : address;
  } catch {
    // The process has no free file descriptor, or the machine lacks this address family.
    return undefined;
  } finally {
    socket.close();
  }
}

function interfaceOf(source: string): readonly NetworkInterfaceInfo[] {
  try {
    const all = Object.values(networkInterfaces());
    return all.find((addresses) => addresses?.some(({ address }) => address === source)) ?? [];
  } catch {
    // A sandbox may forbid netlink sockets. Only a listener on the source address itself can then be selected.
    return [];
  }
}
