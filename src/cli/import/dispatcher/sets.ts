import { isIP } from 'node:net';
import { nameText } from '../../../host/config/values.ts';
import type { DispatcherAlgorithm } from './algorithms.ts';
import { type Destination, flagBits } from './destination.ts';
import { type ServerSettings, Shares } from './shares.ts';

/** A destination as a server of a pool. */
export interface PoolServer {
  readonly destination: Destination;
  readonly name: string;
  /** Whether the server is written as a comment. */
  readonly isLeftOut: boolean;
  /** The SRV name, if the destination has no address records. */
  readonly srvName: string | undefined;
  readonly settings: ServerSettings;
  /** The parts of the report line. */
  readonly notes: readonly string[];
}

/** A destination set as a pool. */
export interface ImportedPool {
  readonly name: string;
  readonly servers: readonly PoolServer[];
  readonly fallback: string | undefined;
  readonly probesAll: boolean;
}

const transports = ['udp', 'tcp', 'tls'];
const importedAttributes = ['duid', 'weight', 'rweight', 'maxload'];

/**
 * Converts the sets to pools, in the order of their numbers. A peer identifies a server by its SIP address, so an
 * address belongs to the first set that uses it.
 */
export function poolsOf(
  destinations: readonly Destination[],
  algorithm: DispatcherAlgorithm,
): ImportedPool[] {
  const sets = Map.groupBy(
    destinations.toSorted((a, b) => a.set - b.set),
    ({ set }) => set,
  );
  const converter = new SetConverter(algorithm);
  return [...sets].map(([set, members]) => converter.pool(set, members));
}

function poolName(set: number): string {
  return `set-${set}`;
}

class SetConverter {
  readonly #algorithm: DispatcherAlgorithm;
  readonly #names = new Set<string>();
  /** The destination that each address was imported from. */
  readonly #owners = new Map<string, Destination>();
  readonly #imported = new Map<number, readonly Destination[]>();
  readonly #fallbacks = new Map<number, number>();

  constructor(algorithm: DispatcherAlgorithm) {
    this.#algorithm = algorithm;
  }

  pool(set: number, members: readonly Destination[]): ImportedPool {
    const fallback = this.#fallback(members.filter((one) => unusable(one) === undefined));
    const reasons = members.map((one) => unusable(one) ?? this.#reserve(one, fallback));
    const imported = members.filter((_, at) => reasons[at] === undefined);
    this.#imported.set(set, imported);
    const shares = new Shares(members, imported, this.#algorithm);
    const servers = members.map((destination, at): PoolServer => {
      const name = this.#name(destination, at + 1);
      const reason = reasons[at];
      const server = { destination, name, srvName: srvNameOf(destination) };
      if (reason !== undefined)
        return {
          ...server,
          isLeftOut: true,
          settings: {},
          notes: [`written as a comment, because ${reason}`],
        };
      if (server.srvName !== undefined) {
        const note = `imported as the SRV name ${server.srvName} in pool ${poolName(set)}; DNS provides the priorities and weights`;
        return {
          ...server,
          isLeftOut: false,
          settings: {},
          notes: [note, ...otherNotes(destination)],
        };
      }
      const { settings, notes } = shares.of(destination);
      const first = `imported as ${name} in pool ${poolName(set)}`;
      return {
        ...server,
        isLeftOut: false,
        settings,
        notes: [first, ...notes, ...otherNotes(destination)],
      };
    });
    return {
      name: poolName(set),
      servers,
      fallback: fallback === undefined ? undefined : poolName(fallback),
      probesAll: imported.some(({ flags }) => (flags & flagBits.probing) !== 0),
    };
  }

  /**
   * Returns an earlier set whose servers are all members of this one. Only such a set can be the fallback, because a
   * call must not reach a server outside its set.
   */
  #fallback(members: readonly Destination[]): number | undefined {
    const addresses = new Set(members.map(({ address }) => address));
    const earlier = new Set(members.flatMap(({ address }) => this.#owners.get(address)?.set ?? []));
    const reached = (set: number | undefined): readonly Destination[] =>
      set === undefined ? [] : [...this.#imported.get(set)!, ...reached(this.#fallbacks.get(set))];
    const found = [...earlier]
      .toSorted((a, b) => b - a)
      .find((set) => reached(set).every(({ address }) => addresses.has(address)));
    if (found !== undefined) this.#fallbacks.set(members[0]!.set, found);
    return found;
  }

  /** Reserves the destination's address, or returns the reason why that is impossible. */
  #reserve(destination: Destination, fallback: number | undefined): string | undefined {
    const owner = this.#owners.get(destination.address);
    if (owner === undefined) {
      this.#owners.set(destination.address, destination);
      return undefined;
    }
    const taken = `line ${owner.line} has the same address`;
    if (owner.set === destination.set) return `${taken}; use weight to give a server more calls`;
    const remedy =
      owner.set === fallback
        ? `this pool reaches it through its fallback ${poolName(fallback)}, while it has no usable server of its own`
        : 'this pool cannot use it until you give the server a second SIP port';
    return `${taken} in pool ${poolName(owner.set)}, and an address belongs to one pool; ${remedy}`;
  }

  #name({ set, attributes }: Destination, position: number): string {
    const duid = attributes.get('duid');
    const wanted = nameText.safeParse(duid).data ?? `${poolName(set)}-${position}`;
    let name = wanted;
    for (let suffix = position; this.#names.has(name); suffix++)
      name = `${poolName(set)}-${suffix}`;
    this.#names.add(name);
    return name;
  }
}

/** Returns the reason why a destination cannot get calls, if there is one. */
function unusable({ flags, transport }: Destination): string | undefined {
  if (!transports.includes(transport))
    return `Sailring does not reach servers over ${transport}; use udp, tcp or tls`;
  if ((flags & flagBits.disabled) !== 0) return 'flag 4 disables it';
  const isInactive = (flags & (flagBits.inactive | flagBits.probing)) === flagBits.inactive;
  return isInactive ? 'flag 1 makes it inactive, and it is not probed' : undefined;
}

function srvNameOf({ flags, host, hasPort, transport }: Destination): string | undefined {
  // A URI with a port or an IP address is never looked up in SRV records (RFC 3263 section 4.2).
  if ((flags & flagBits.srvOnly) === 0 || hasPort || isIP(host) !== 0) return undefined;
  return transport === 'tls' ? `_sips._tcp.${host}` : `_sip._${transport}.${host}`;
}

function otherNotes(destination: Destination): string[] {
  const { flags, attributes, host, port, hasPort, transport } = destination;
  const notes: string[] = [];
  if ((flags & flagBits.probing) !== 0) notes.push('flag 8 turns on health.probeUp for the pool');
  const otherFlags = flags & ~flagBits.probing & ~flagBits.srvOnly;
  if (otherFlags !== 0)
    notes.push(`flags ${otherFlags} ignored, because health checks decide the state`);
  if (!hasPort && isIP(host) === 0 && srvNameOf(destination) === undefined)
    notes.push(`port ${port} assumed; use instances.dns if the name has SRV records`);
  if (transport === 'tls')
    notes.push('its certificate is verified; see instances.defaults.sip.tls');
  const others = [...attributes.keys()].filter(
    (name) => name !== '' && !importedAttributes.includes(name),
  );
  if (others.length > 0) notes.push(`attributes not imported: ${others.join(', ')}`);
  return notes;
}
