import { healthLimits } from '../../availability/limits.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { acceptsNewSessions, type ClusterView } from '../../cluster/view/index.ts';
import { consistentHash, selectInstances } from '../../routing/selection.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';

interface EarlierAttempts {
  readonly keyDigest: KeyDigest;
  readonly rejectedBy: readonly string[];
}

/** A server on a connection could act twice on any other method (RFC 3261 timer J). */
const repeatable = new Set(['INVITE', 'BYE', 'UPDATE', 'REGISTER', 'OPTIONS']);

/**
 * Returns the `needsResend` of a request from a connection to a server on a connection. Nobody retransmits
 * it, and a connection loses its unread bytes when it breaks. The request is therefore sent again once the link to the
 * server's peer, or this peer's own connection to the server, has been replaced, or once this peer has adopted the server.
 * A re-INVITE has no failover policy, so it is also sent again when its server is down. So is an attempt without a
 * successor, which then gets its final response. It waits for as long as it can, because a frozen host may still answer.
 *
 * @param earlier the previous attempts, after which a UDP sender may have stopped retransmitting
 */
export function watchLink(
  { message, arrival }: SipRequest,
  instance: string,
  { presence, view, now }: PipelineOptions,
  earlier?: EarlierAttempts,
): (() => boolean) | undefined {
  const isLaterAttempt = earlier !== undefined && earlier.rejectedBy.length > 0;
  const isRepeated = arrival.transport === 'UDP' && !isLaterAttempt;
  if (isRepeated || !repeatable.has(message.method)) return undefined;
  const target = view().instances.get(instance);
  if (target === undefined) return undefined;
  if (target.applications.length === 0 || target.sipTransport === 'UDP') return undefined;
  const end = target.isServer === true || instance === view().instance ? 'server' : 'peer';
  const isReInvite = message.method === 'INVITE' && message.toTag !== undefined;
  // A call has taken a detour only in place of an immediate rejection, so it does not wait for a frozen host.
  const waitsUntilMs = presence.ofLink(instance) === 'down' ? 0 : now() + healthLimits.waitMsMax;
  const hasFailed = (): boolean =>
    isLaterAttempt && now() >= waitsUntilMs && !hasSuccessor(instance, earlier, view());
  let link = presence.latestLinkTo(instance, end);
  return () => {
    const former = link;
    link = presence.latestLinkTo(instance, end);
    if (link > former) return true;
    const silence = presence.silenceOf(instance);
    const isAdopted = end === 'peer' && view().instances.get(instance)?.isServer === true;
    if (isAdopted || silence !== 'down') return isAdopted && silence === 'none';
    return isReInvite || hasFailed();
  };
}

function hasSuccessor(
  instance: string,
  { keyDigest, rejectedBy }: EarlierAttempts,
  view: ClusterView,
): boolean {
  const tried = [...rejectedBy, instance];
  return selectInstances(consistentHash, view, keyDigest, tried.length + 1).some(
    (name) => !tried.includes(name) && acceptsNewSessions(view, name),
  );
}
