import { isIP } from 'node:net';
import { canonicalHost, isLoopback, parseHostPort } from '../../config/address.ts';
import type { Arrival } from '../../../proxy/sip-proxy/arrival.ts';
import type { ClusterView, InstanceView } from '../../../cluster/view/index.ts';

/** The source of a message and the listener that received it. */
export type SenderPlace = Pick<Arrival, 'transport' | 'address' | 'port' | 'listener'>;

/**
 * Returns the instance whose application sent a message, by matching the source against the addresses that the peers
 * announce. For UDP the port must match too; a TCP connection may come from any port.
 *
 * @param addressesOf resolves an application that is announced by host name
 */
export function applicationAt(
  origin: SenderPlace,
  { instance: own, instances }: ClusterView,
  addressesOf: (name: string) => readonly string[],
): string | undefined {
  const { transport, address, port, listener } = origin;
  const ownHost = instances.get(own)?.host;
  for (const { name, host, applications } of candidatesFor(origin, instances, ownHost)) {
    const hosts = applications
      .map((text) => parseHostPort(text))
      .filter((known) => known !== undefined)
      .filter((known) => transport !== 'UDP' || known.port === port)
      .flatMap((known) =>
        isIP(known.host) === 0 ? [known.host, ...addressesOf(known.host)] : known.host,
      );
    // If a peer announces its application at a loopback address, that address can match only if the peer runs on this
    // host.
    const isHere = host === ownHost;
    if (hosts.includes(address) && (isHere || !isLoopback(address))) return name;
    // A server bound to a wildcard address may send from any address of its host, such as the listener's address.
    const here = isHere ? [parseHostPort(listener.own)?.host] : [];
    const machine = [canonicalHost(host), ...here];
    const isBesidePeer = hosts.some((known) => isLoopback(known) || machine.includes(known));
    if (isBesidePeer && machine.includes(address)) return name;
  }
  return undefined;
}

/** The instances that have a SIP server, indexed so that a message does not have to be compared with each of them. */
interface SenderIndex {
  readonly positions: ReadonlyMap<InstanceView, number>;
  /** By `address port` for UDP and by address for TCP, for the addresses of the server and of its peer. */
  readonly bySource: ReadonlyMap<string, readonly InstanceView[]>;
}

/** The index key of servers that have a host name, and so may send from any address. */
const anyAddress = '*';
const indexes = new WeakMap<ClusterView['instances'], SenderIndex>();

/** Returns the instances that can match a source, in the order of the view. */
function candidatesFor(
  { transport, address, port, listener }: SenderPlace,
  instances: ClusterView['instances'],
  ownHost: string | undefined,
): readonly InstanceView[] {
  const index = indexes.get(instances) ?? indexOf(instances);
  const addresses = [address, anyAddress];
  if (ownHost !== undefined && parseHostPort(listener.own)?.host === address)
    addresses.push(canonicalHost(ownHost));
  const { bySource, positions } = index;
  return addresses
    .flatMap((each) => bySource.get(transport === 'UDP' ? `${each} ${port}` : each) ?? [])
    .sort((one, other) => positions.get(one)! - positions.get(other)!);
}

function indexOf(instances: ClusterView['instances']): SenderIndex {
  const positions = new Map<InstanceView, number>();
  const bySource = new Map<string, InstanceView[]>();
  for (const instance of instances.values()) {
    positions.set(instance, positions.size);
    const sources = instance.applications
      .flatMap((text) => parseHostPort(text) ?? [])
      .flatMap(({ host, port }) =>
        [isIP(host) === 0 ? anyAddress : host, canonicalHost(instance.host)].flatMap((address) => [
          address,
          `${address} ${port}`,
        ]),
      );
    for (const source of new Set(sources)) bySource.getOrInsert(source, []).push(instance);
  }
  indexes.set(instances, { positions, bySource });
  return { positions, bySource };
}
