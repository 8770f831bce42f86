import { featureLevels } from '../cluster/features.ts';
import {
  instanceNameOf,
  isLiving,
  type AnnouncedMember,
  type ClusterView,
} from '../cluster/view/index.ts';
import { isLoopback } from '../config/address.ts';
import type { Config } from '../config/index.ts';

/*
 * A handover keeps an instance on the ring while its peer restarts, so that no routing key moves.
 *
 * A stopping peer announces `draining` and then `disabled` as usual, which is what older peers and health checks act on.
 * It adds the mark `isHandingOver`, and all peers then treat the instance as ready. The other peers adopt its SIP server
 * (direct-upstreams.ts) and deliver to it until the new process has joined. That process skips its ramp-up.
 *
 * A stop signal does not show whether the server will keep running, so the operator must ask for a handover, with
 * `sailring handover` or `shutdown: handover`.
 */

/** Returns why other peers cannot serve the local instance without this peer, or undefined if they can. */
export function handoverObstacle(
  { application }: Config,
  { level, instance }: ClusterView,
  members: readonly AnnouncedMember[],
  hasRules: boolean,
): string | undefined {
  if (application.kind !== 'upstream' || application.sip === undefined)
    return 'this peer has no SIP server of its own';
  const { sip, http, proxyKeep } = application;
  if (isLoopback(sip.host)) return `other peers cannot reach the SIP server at ${sip.host}`;
  if (http !== undefined) return "other peers cannot deliver to this peer's HTTP server";
  if (proxyKeep === true) return "other peers cannot supply the server's session values";
  if (!hasRules) return 'without routing rules, no routing key outlives its call';
  if (level < featureLevels.restarts) return 'a peer runs a release before 0.3.0';
  const isOther = (member: AnnouncedMember): boolean =>
    isLiving(member) && member.announced !== undefined && instanceNameOf(member) !== instance;
  return members.some(isOther) ? undefined : 'no other peer is running';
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
