import type { Socket } from 'node:net';
import { plainAddress } from '../../../base/network.ts';

/** Returns a socket's local address as a Host value, without the port if that is the scheme's default. */
export function localAuthority(
  { localAddress = '', localPort = 0 }: Pick<Socket, 'localAddress' | 'localPort'>,
  isTls: boolean,
): string {
  const address = plainAddress(localAddress);
  // A link-local address may carry a zone after `%`, which has meaning only on this host.
  const host = address.includes(':') ? `[${address.split('%', 1)[0]}]` : address;
  return localPort === (isTls ? 443 : 80) ? host : `${host}:${localPort}`;
}
