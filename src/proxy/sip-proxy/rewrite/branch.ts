import { hash64, hasMagicCookie, type SipMessage, type Via } from '../../../protocol/sip/index.ts';
import { usableVia } from '../flows/client-address.ts';
import { ownBranch } from '../../../cluster/routing/own-branch.ts';

/** The prefix of the branch below our Via in the ACK and BYE with which a peer ends an unwanted dialog. */
export const unwantedBranch = 'z9hG4bKunwanted';

/** The latest result, because several steps of the pipeline need the branch of the same request. */
const last: { via: Via | undefined; branch: string } = { via: undefined, branch: '' };

/** The branches of rewritten requests without a magic cookie, which their new text no longer yields. */
const kept = new WeakMap<SipMessage, string>();

/**
 * Computes the branch of our Via statelessly (RFC 3261 section 16.11). It depends only on the fields that a request
 * shares with its retransmissions, its CANCEL and the ACK for a non-2xx response, so it is the same at every peer.
 */
export function branchOf(message: SipMessage): string {
  const via = usableVia(message);
  if (via === last.via) return last.branch;
  const { callId, cseqNumber } = message;
  last.branch =
    via.branch !== undefined && hasMagicCookie(via)
      ? ownBranch + hash64(via.branch, '\n', callId, '\n', String(cseqNumber))
      : (kept.get(message) ?? ownBranch + hash64(identityWithoutCookie(message, via)));
  last.via = via;
  return last.branch;
}

/**
 * Returns the branch of a request if a rewrite could change it. Without a magic cookie, the branch depends on the
 * Request-URI, because nothing else tells apart the forks or the spiral of an RFC 2543 proxy.
 */
export function branchToKeep(message: SipMessage | undefined): string | undefined {
  const via = message?.topVia;
  return message === undefined || via === undefined || hasMagicCookie(via)
    ? undefined
    : branchOf(message);
}

/** Makes {@link branchOf} return `branch` for a rewritten request, unless that request has a magic cookie. */
export function keepBranch(message: SipMessage, branch: string | undefined): SipMessage {
  if (branch === undefined) return message;
  kept.set(message, branch);
  last.via = undefined;
  return message;
}

/**
 * Identifies the transaction of an RFC 2543 client, whose branch has no magic cookie. The To tag is ignored for INVITE,
 * CANCEL and ACK, because all three must get the same result and only the ACK has a To tag. For other methods the To
 * tag distinguishes the dialogs of a forked INVITE.
 */
function identityWithoutCookie(message: SipMessage, via: Via): string {
  const { method, callId, cseqNumber, fromTag = '', toTag = '', requestUri } = message;
  const isOfInvite = method === 'INVITE' || method === 'ACK' || method === 'CANCEL';
  const parts = [via.sentBy + via.parameters, isOfInvite ? '' : toTag, fromTag, callId];
  return [...parts, cseqNumber, requestUri].join('\n');
}
