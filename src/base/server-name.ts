import type { Server, ServerAddress } from './server.ts';

/**
 * Names a server that the command line gives by its address. An instance name has at most 64 characters and no colon,
 * so `[2001:db8::21]:5060` becomes `ipv6-2001-db8--21_5060`.
 */
export function nameAfter({ host, port }: ServerAddress): string {
  if (host === '::1') return `ipv6-loopback_${port}`;
  const text = host.includes(':') ? `ipv6-${host.replaceAll(':', '-')}` : host;
  return `${text.slice(0, 58)}_${port}`;
}

/**
 * Whether the name of a server comes from {@link nameAfter}, or contains its IP address or qualified host name, as the
 * name from a heartbeat does. A single label such as `app` does not count, because chosen names often equal it.
 */
export function isNamedAfterHost({ name, sip, http }: Server): boolean {
  return [sip, http].some((address) => {
    if (address === undefined) return false;
    const isContained = /[.:]/u.test(address.host) && dashed(name).includes(dashed(address.host));
    return isContained || name === nameAfter(address);
  });
}

function dashed(text: string): string {
  return text.toLowerCase().replaceAll(/[.:_]/gu, '-');
}
