import { isIPv6 } from 'node:net';

type LookupCallback = (error: Error | null, address: string, family: number) => void;

/**
 * A `lookup` function for sockets that only send to IP addresses. Without it, `dgram` calls the resolver for every
 * datagram.
 */
export function numericLookup(address: string, ...rest: unknown[]): void {
  const callback = rest.at(-1) as LookupCallback;
  callback(null, address, isIPv6(address) ? 6 : 4);
}
