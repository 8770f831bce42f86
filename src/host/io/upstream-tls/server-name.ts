import { isIP } from 'node:net';
import { isHost } from '../../config/address.ts';

/** Returns the TLS server name (RFC 6066 section 3) for a Host header, or undefined if it holds no DNS name. */
export function serverNameOfHost(host = ''): string | undefined {
  const name = host.replace(/\.?(?::\d*)?$/u, '').toLowerCase();
  return isHost(name) && isIP(name) === 0 && !/[^.]{64}|\.$/u.test(name) ? name : undefined;
}
