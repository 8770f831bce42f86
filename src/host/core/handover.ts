import { formatHostPort } from '../../base/network.ts';
import {
  instanceNameOf,
  isLiving,
  type AnnouncedMember,
  type ClusterView,
  type WebServer,
} from '../../cluster/view/index.ts';
import { isLoopback, isWildcard } from '../config/address.ts';
import type { Config } from '../config/index.ts';
import { isAmbiguous } from './adopted-web-servers.ts';

/*
 * A handover keeps an instance on the ring while its peer restarts, so that no routing key moves.
 *
 * A stopping peer announces `draining` and then `disabled` as usual, which is what health checks act on.
 * It adds the mark `isHandingOver`, and all peers then treat the instance as ready. The other peers adopt its servers
 * (direct-upstreams.ts) and deliver to them until the new process has joined. That process skips its ramp-up. A peer
 * that cannot reach the web server says so, and the handover becomes a drain.
 *
 * A stop signal does not show whether the server will keep running, so the operator must ask for a handover, with
 * `sailring handover` or `shutdown: handover`.
 */

/** Returns the local web server, unless it needs this peer's session values. */
export function webServerOf({ application }: Config): WebServer | undefined {
  if (application.kind !== 'upstream' || application.proxyKeep === true) return undefined;
  const { http } = application;
  if (http === undefined) return undefined;
  const address = formatHostPort(http.host, http.port).toLowerCase();
  return { address, protocol: http.protocol, isTls: http.tls?.enabled === true };
}

/** Returns why other peers cannot serve the local instance without this peer, or undefined if they can. */
export function handoverObstacle(
  { application }: Config,
  { instance }: ClusterView,
  members: readonly AnnouncedMember[],
  hasRules: boolean,
): string | undefined {
  if (application.kind !== 'upstream') return 'this peer has no server of its own';
  const { sip, http, proxyKeep } = application;
  if (sip !== undefined && isLoopback(sip.host))
    return `other peers cannot reach the SIP server at ${sip.host}`;
  if (proxyKeep === true) return "other peers cannot supply the server's session values";
  if (!hasRules && http === undefined)
    return 'without routing rules, no routing key outlives its call';
  const isOther = (member: AnnouncedMember): boolean =>
    isLiving(member) && member.announced !== undefined && instanceNameOf(member) !== instance;
  if (!members.some(isOther)) return 'no other peer is running';
  return http && webObstacle(http.host, instance, members);
}

function webObstacle(
  host: string,
  instance: string,
  members: readonly AnnouncedMember[],
): string | undefined {
  const web = members.find(({ name }) => name === instance)?.announced?.webServer;
  if (web === undefined || isLoopback(host) || isWildcard(host))
    return `other peers cannot reach the HTTP server at ${host}`;
  if (isAmbiguous(web, members)) return `another peer's HTTP server is at ${web.address} too`;
  return undefined;
}

/** Shows the peers that are handing over as ready, unless a ready worker process of their instance can take the load. */
export function withHandoversReady(
  members: readonly AnnouncedMember[],
): readonly AnnouncedMember[] {
  if (!members.some(({ announced }) => announced?.isHandingOver === true)) return members;
  const living = members.filter(isLiving);
  const ready = living.filter(({ announced }) => announced?.status === 'ready');
  const served = new Set(ready.map(instanceNameOf));
  return members.map((member) =>
    member.announced?.isHandingOver === true &&
    isLiving(member) &&
    !served.has(instanceNameOf(member))
      ? { ...member, announced: { ...member.announced, status: 'ready' } }
      : member,
  );
}
