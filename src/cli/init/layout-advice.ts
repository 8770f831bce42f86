import { isLoopback, parseHostPort } from '../../host/config/address.ts';
import { lacksSharedAddress, lossWithoutSharedAddress } from '../failure-advice.ts';
import { ownHost } from './set-up.ts';
import { remoteHosts, type Site } from './site.ts';

/** Says what the layout of a site loses when a peer dies, and which option prevents that. */
export function layoutAdvice(site: Site): string[] {
  const [first, second] = remoteHosts(site);
  if (first === undefined || second === undefined) return [];
  const { servers, floating } = site.setUp;
  const option =
    floating === undefined
      ? "--sprayer-internal with an address of the sprayer in the servers' network (docs/deploy/sprayer.md)"
      : '--floating-internal with a second floating address';
  const ofSidecars = (['sip', 'http'] as const).flatMap((protocol) => {
    const server = parseHostPort(servers[protocol] ?? '');
    if (server === undefined || !isLoopback(server.host)) return [];
    return `other peers cannot reach the ${protocol.toUpperCase()} server on ${server.host}, so its sessions wait or fail while its peer is down; let it listen on the address of its host, and pass --${protocol}-server ${ownHost}:${server.port}`;
  });
  if (!servers.remote?.includes('sip') || !lacksSharedAddress(first.config)) return ofSidecars;
  return [`${lossWithoutSharedAddress}; to keep them, add ${option}, and --overwrite`];
}
