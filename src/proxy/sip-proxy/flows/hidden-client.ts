import { NetworkSet, parseAddress } from '../../../base/network.ts';
import type { SipNames } from '../arrival.ts';

/**
 * A sprayer that proxies UDP, such as nginx, replaces the client's source address with its own and forgets the mapping
 * after an idle timeout. The flow then leads nowhere, although the client may be reachable at its Contact. A peer
 * cannot distinguish such a client from a client behind NAT, for which only the flow works. If the source may be a
 * sprayer, the peer therefore sends each request both on the flow and to the Contact. A client that receives both
 * copies treats the second as a retransmission (RFC 3261 section 17.2.3).
 */

type Scope = 'loopback' | 'private' | 'public';

const loopback = new NetworkSet(['127.0.0.0/8', '0.0.0.0/8', '::1', '::']);
/** The private, shared and link-local ranges: RFC 1918, RFC 6598, RFC 3927, RFC 4193 and RFC 4291 section 2.5.6. */
const privateNetworks = new NetworkSet([
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '169.254.0.0/16',
  'fc00::/7',
  'fe80::/10',
]);

/** Whether datagrams from this address may have passed a sprayer: it is not public, or it is one of the cluster's own. */
export function mayBeSprayer(source: string, { own }: SipNames): boolean {
  if (scopeOf(source) !== 'public') return true;
  const prefix = source.includes(':') ? `[${source}]:` : `${source}:`;
  return [...own].some((hostPort) => hostPort.startsWith(prefix));
}

/**
 * Whether a client that was seen at `source` can really be at `contact`. The client chooses its Contact, so a request
 * never follows it from a public source into a private network, or between loopback and another network.
 */
export function isPlausibleContact(source: string, contact: string): boolean {
  if (contact === source) return false;
  const [from, to] = [scopeOf(source), scopeOf(contact)];
  return from === to || (from === 'private' && to === 'public');
}

/** Returns how far an IP address is routable. */
export function scopeOf(address: string): Scope {
  const groups = parseAddress(address) ?? [];
  if (loopback.has(groups)) return 'loopback';
  return privateNetworks.has(groups) ? 'private' : 'public';
}
