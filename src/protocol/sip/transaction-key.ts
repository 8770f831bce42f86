import type { SipMessage } from './message.ts';
import type { Via } from './via.ts';

const magicCookie = 'z9hG4bK';
const separator = '\n';

/**
 * Whether the branch alone identifies the transaction (RFC 3261 section 17.2.3). It must start with the magic cookie
 * and continue after it; RFC 4475 section 3.2.1 has a branch that is only the cookie.
 */
export function hasMagicCookie(via: Via): boolean {
  const { branch } = via;
  return (
    branch !== undefined && branch.length > magicCookie.length && branch.startsWith(magicCookie)
  );
}

/**
 * Returns the key that matches a request to its server transaction (RFC 3261 section 17.2.3). Only the sent-by and
 * branch of the top Via count, because a retransmission may enter at another peer, whose other Via parameters differ.
 *
 * @param method the request's method, or INVITE to find the INVITE of an ACK or CANCEL
 * @param isBehindPeers whether a peer wrote the top Via. Its branch then identifies the client's transaction, and sent-by
 *   is ignored because it names the target instance, which can differ between retransmissions
 */
export function transactionKey(
  request: SipMessage,
  via: Via,
  method: string,
  isBehindPeers: boolean,
): string {
  const sentBy = isBehindPeers ? '' : via.sentBy.toLowerCase();
  if (hasMagicCookie(via)) {
    return [via.branch, sentBy, method].join(separator);
  }
  // An RFC 2543 branch is not unique, so more fields identify the transaction. The To tag is omitted because the ACK
  // has one and the initial INVITE does not. CSeq distinguishes re-INVITEs.
  return [
    '2543',
    via.branch ?? '',
    sentBy,
    method,
    request.requestUri,
    request.callId,
    request.fromTag ?? '',
    request.cseqNumber,
  ].join(separator);
}

/**
 * Returns the key that matches an ACK for a 2xx to its INVITE. That ACK is a separate transaction with the INVITE's
 * CSeq number (RFC 3261 section 13.2.2.4). `localTag` is the To tag of the 2xx.
 */
export function acknowledgementKey(request: SipMessage, localTag: string): string {
  return [request.callId, request.fromTag ?? '', localTag, request.cseqNumber].join(separator);
}

/**
 * Returns the key that detects merged requests: one out-of-dialog request arriving by several paths (RFC 3261 section
 * 8.2.2.2). It is undefined for in-dialog requests, whose To tag distinguishes forks, and for RFC 2543 clients that
 * send no From tag.
 */
export function mergeKey(request: SipMessage): string | undefined {
  const { fromTag } = request;
  if (fromTag === undefined || request.toTag !== undefined) return undefined;
  return [request.callId, fromTag, request.cseqNumber, request.method].join(separator);
}
