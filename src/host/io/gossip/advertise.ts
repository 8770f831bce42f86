import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { canonicalAddress, isUnspecified, type Endpoint } from '../../../protocol/gossip/index.ts';

/**
 * Returns the endpoint at which other members reach this peer. This is the configured advertise address, after
 * resolving its host name. If none is configured, it is the listen address, and a wildcard listen address is replaced
 * by this machine's first non-loopback address.
 */
export async function advertisedEndpoint(
  listened: Endpoint,
  configured: Endpoint | undefined,
): Promise<Endpoint> {
  const port = configured === undefined || configured.port === 0 ? listened.port : configured.port;
  const host = configured?.address ?? listened.address;
  const address = canonicalAddress(host) ?? canonicalAddress((await lookup(host)).address);
  if (address === undefined)
    throw new Error(
      `cannot advertise gossip at ${host}: it does not resolve to an IP address; check gossip.advertise`,
    );
  if (!isUnspecified(address)) return { address, port };
  if (configured !== undefined)
    throw new Error(
      `cannot advertise gossip at the wildcard address ${address}; set gossip.advertise to an address that other peers can reach`,
    );
  return { address: firstAddress(address === '::'), port };
}

function firstAddress(isDualStack: boolean): string {
  const all = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  const usable = all.filter(({ internal, address }) => !internal && !address.startsWith('fe80:'));
  const ipv4 = usable.find(({ family }) => family === 'IPv4');
  const ipv6 = usable.find(({ family }) => family === 'IPv6');
  const found = isDualStack ? (ipv6 ?? ipv4) : ipv4;
  return canonicalAddress(found?.address ?? '') ?? (isDualStack ? '::1' : '127.0.0.1');
}
