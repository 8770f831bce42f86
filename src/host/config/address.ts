import { isIP, isIPv4, isIPv6 } from 'node:net';

/** The address of a listening socket. Port 0 selects any free port. */
export interface ListenAddress {
  /** An IP address. An IPv6 address has no brackets. */
  readonly address: string;
  readonly port: number;
  /** Set when the other worker processes of this peer listen on the same address and port. */
  readonly isShared?: true;
}

const hostName =
  /^(?=.{1,253}$)[A-Za-z0-9](?:[A-Za-z0-9_-]*[A-Za-z0-9])?(?:\.[A-Za-z0-9](?:[A-Za-z0-9_-]*[A-Za-z0-9])?)*\.?$/u;

/**
 * Splits `host:port`, with IPv6 in brackets, and returns the host without brackets. Returns undefined for other text.
 */
export function parseHostPort(text: string): { host: string; port: number } | undefined {
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*)):(\d{1,5})$/u.exec(text);
  if (match === null) return undefined;
  const [, v6, plain, digits] = match;
  const port = Number(digits);
  if (port > 65_535) return undefined;
  if (v6 !== undefined) return isIPv6(v6) ? { host: v6, port } : undefined;
  return plain !== undefined && isHost(plain) ? { host: plain, port } : undefined;
}

/**
 * Parses an `advertise` value. A prefix `tls:` or `wss:` before `host:port` names the transport that clients use.
 * Without such a prefix, the whole text is returned as the address.
 */
export function parseAdvertised(text: string): { address: string; transport?: 'tls' | 'wss' } {
  const transport = (['tls', 'wss'] as const).find((name) => text.startsWith(`${name}:`));
  const address = text.slice(4);
  // In `tls:5061`, "tls" is a host name.
  if (transport === undefined || parseHostPort(address) === undefined) return { address: text };
  return { address, transport };
}

/** True for an IP address without brackets or a DNS name. */
export function isHost(text: string): boolean {
  if (isIP(text) !== 0) return true;
  // Dotted numbers that are not a valid address are a typing error, not a host name.
  return hostName.test(text) && !/^[\d.]+$/u.test(text);
}

/** True for 127/8, ::1 (also mapped) and the name `localhost`. */
export function isLoopback(host: string): boolean {
  const name = host.toLowerCase();
  if (name === 'localhost' || name.endsWith('.localhost')) return true;
  const address = name.startsWith('::ffff:') ? name.slice(7) : name;
  return isIPv4(address) ? address.startsWith('127.') : isIPv6(name) && compressed(name) === '::1';
}

/** True for 0.0.0.0 and ::. */
export function isWildcard(address: string): boolean {
  return address === '0.0.0.0' || (isIPv6(address) && compressed(address) === '::');
}

/** True when two sockets on these addresses cannot share one port. */
export function overlaps(a: ListenAddress, b: ListenAddress): boolean {
  if (a.port === 0 || a.port !== b.port) return false;
  if (isWildcard(a.address) || isWildcard(b.address)) return true;
  return canonicalHost(a.address) === canonicalHost(b.address);
}

/**
 * Returns whether a packet sent to `to` arrives at the socket `listen`. Host names other than `localhost` are not
 * resolved.
 */
export function isReachedBy(listen: ListenAddress, to: { host: string; port: number }): boolean {
  if (listen.port !== to.port) return false;
  const host = to.host.toLowerCase() === 'localhost' ? '127.0.0.1' : canonicalHost(to.host);
  return isWildcard(listen.address) ? isLoopback(host) : canonicalHost(listen.address) === host;
}

/**
 * Returns a host in the form that sockets report: lower case, an IPv6 address in its shortest form, and an IPv4-mapped
 * address as IPv4.
 */
export function canonicalHost(host: string): string {
  if (!isIPv6(host)) return host.toLowerCase();
  const address = compressed(host);
  const mapped = /^::ffff:([0-9a-f]+):([0-9a-f]+)$/u.exec(address);
  if (mapped === null) return address;
  const [high, low] = [mapped[1]!, mapped[2]!].map((group) => Number.parseInt(group, 16));
  return [high! >> 8, high! & 255, low! >> 8, low! & 255].join('.');
}

/** True for an IP address or a network such as 10.0.0.0/8 or fd00::/8. */
export function isNetwork(text: string): boolean {
  const [address, prefix, ...rest] = text.split('/');
  const version = isIP(address ?? '');
  if (version === 0 || rest.length > 0) return false;
  if (prefix === undefined) return true;
  return /^\d{1,3}$/u.test(prefix) && Number(prefix) <= (version === 4 ? 32 : 128);
}

/** The shortest form of an IPv6 address, as the URL standard writes it. */
function compressed(address: string): string {
  const withoutZone = address.replace(/%.*$/u, '');
  return new URL(`http://[${withoutZone}]/`).hostname.slice(1, -1);
}
