import { isIPv6 } from 'node:net';

type LookupCallback = (error: Error | null, address: string, family: number) => void;

/** The prefix of an IPv4-mapped IPv6 address, as a dual-stack socket reports it. */
const mappedPrefix = '::ffff:';

/** Converts an IPv4-mapped IPv6 address to IPv4, and returns any other address unchanged. */
export function plainAddress(address: string): string {
  const isMapped = address.startsWith(mappedPrefix) && address.includes('.');
  return isMapped ? address.slice(mappedPrefix.length) : address;
}

/** The inverse of {@link plainAddress}, for an IPv6 socket that sends to an IPv4 address. */
export function mappedAddress(address: string): string {
  return address.includes(':') ? address : mappedPrefix + address;
}

/**
 * A `lookup` function for sockets that only send to IP addresses. Without it, `dgram` calls the resolver for every
 * datagram.
 */
export function numericLookup(address: string, ...rest: unknown[]): void {
  const callback = rest.at(-1) as LookupCallback;
  callback(null, address, isIPv6(address) ? 6 : 4);
}
