import { hostOf } from '../../../cluster/tables/index.ts';
import { sipTimers } from '../../../protocol/sip/limits.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { failsFast } from './fail-fast.ts';

/** A server on a connection could act twice on any other method (RFC 3261 timer J). */
const repeatable = new Set(['INVITE', 'BYE', 'UPDATE', 'REGISTER', 'OPTIONS']);

/**
 * Returns the `needsResend` of a request from a connection to a server on a connection. Nobody retransmits
 * it, and a connection loses its unread bytes when it breaks. The request is therefore sent again once the link to the
 * server's peer, or this peer's own connection to the server, has been replaced, or once this peer has adopted the server.
 * A paused process still delivers its copy, which could begin a second call, so only `failFast` sends a new call past it.
 * A re-INVITE has no failover policy, so `failFast` also sends it again when its server is down.
 *
 * A later attempt is also repeated while its instance seems healthy, because its caller's Timer B may have stopped. A
 * peer that has resumed may have dropped it, or its server may have restarted. Without a link, the call may be ringing unseen.
 *
 * @param isLaterAttempt whether the request has failed over, so that a UDP sender may have stopped retransmitting
 */
export function watchLink(
  { message, arrival }: SipRequest,
  instance: string,
  { config, presence, view, now }: PipelineOptions,
  isLaterAttempt = false,
): (() => boolean) | undefined {
  const isRepeated = arrival.transport === 'UDP' && !isLaterAttempt;
  if (isRepeated || !repeatable.has(message.method)) return undefined;
  const target = view().instances.get(instance);
  if (target === undefined) return undefined;
  if (target.applications.length === 0 || target.sipTransport === 'UDP') return undefined;
  const end = target.isServer === true || instance === view().instance ? 'server' : 'peer';
  const isReInvite = message.method === 'INVITE' && message.toTag !== undefined;
  const mayBypassPeer = (): boolean =>
    failsFast({ config }) ||
    message.method !== 'INVITE' ||
    isReInvite ||
    presence.hiddenPeers().every((peer) => hostOf(peer) !== instance);
  let link = presence.latestLinkTo(instance, end);
  let repeatAtMs = isLaterAttempt ? now() + sipTimers.t2Ms : Infinity;
  return () => {
    const former = link;
    link = presence.latestLinkTo(instance, end);
    if (link > former) return true;
    const silence = presence.silenceOf(instance);
    if (silence === 'none' && presence.ofLink(instance) === 'up' && now() >= repeatAtMs) {
      repeatAtMs = now() + sipTimers.t2Ms;
      return true;
    }
    const isAdopted = end === 'peer' && view().instances.get(instance)?.isServer === true;
    if (isAdopted) return silence === 'none' && mayBypassPeer();
    return silence === 'down' && isReInvite && failsFast({ config });
  };
}
