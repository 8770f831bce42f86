import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { canonicalHost, isLoopback, parseHostPort } from '../../config/address.ts';
import { interfaceAddresses } from './local-sockets.ts';

/**
 * Returns the listeners' addresses that are a sprayer's with direct server return: the cluster's only public address, on
 * the loopback interface. A host that is routed to an address of its own on that interface does not have the only one.
 */
export async function sprayedAddresses(
  listeners: readonly { readonly address: string }[],
  publicAddress: string | undefined,
): Promise<ReadonlySet<string>> {
  const { host } = parseHostPort(publicAddress ?? '') ?? {};
  const onLoopback = new Set(listeners.map(({ address }) => canonicalHost(address)))
    .intersection(new Set(interfaceAddresses('loopback')))
    .values()
    .filter((address) => !isLoopback(address))
    .toArray();
  if (host === undefined || onLoopback.length === 0) return new Set();
  const found = await lookup(host, { all: true }).catch(() => []);
  const isOnlyOne = (address: string): boolean => {
    const ofFamily = found.filter(({ family }) => family === isIP(address));
    return ofFamily.length > 0 && ofFamily.every((it) => canonicalHost(it.address) === address);
  };
  return new Set(onLoopback.filter(isOnlyOne));
}
