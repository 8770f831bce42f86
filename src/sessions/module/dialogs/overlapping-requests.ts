import { fnv1aText } from '../../../base/fnv1a.ts';
import type { ResponseParts, SipMessage } from '../../../protocol/sip/index.ts';
import { carriesSdp } from '../bridge/relay.ts';
import type { IncomingRequest } from '../incoming-request.ts';
import type { StoredDialog } from './stored-dialog.ts';

/*
 * A dialog allows only one INVITE transaction and one unanswered SDP offer at a time (RFC 3261 section 14.2, RFC 3311
 * section 5.2, RFC 6337 section 4.3). A request that overlaps an earlier one of its own sender gets 500. A request that
 * crosses one in the opposite direction, which is called glare, gets 491.
 */

/** Returns whether a request begins an exchange of offer and answer. An INVITE without SDP asks for the offer. */
export function isOffer({
  method,
  body,
}: {
  readonly method: string;
  readonly body: Uint8Array;
}): boolean {
  return method === 'INVITE' || (method === 'UPDATE' && carriesSdp(body));
}

/** Records an INVITE or UPDATE until its final response. Returns false if it has been rejected as overlapping. */
export function admitInTurn(dialog: StoredDialog, request: IncomingRequest): boolean {
  const { message, method } = request;
  if (method !== 'INVITE' && method !== 'UPDATE') return true;
  if (overlapsEarlier(dialog, message)) {
    request.answer(retryLater(message));
    return false;
  }
  if (dialog.isSwitching && isOffer(message)) {
    request.answer({ status: 491 });
    return false;
  }
  dialog.pendingRequests = [...dialog.pendingRequests, message];
  request.closed = () => {
    dialog.pendingRequests = dialog.pendingRequests.filter((other) => other !== message);
    dialog.offerEnded?.();
  };
  return true;
}

/** Returns whether an INVITE or UPDATE must wait for the final response to an earlier request of its sender. */
function overlapsEarlier({ pendingRequests }: StoredDialog, request: SipMessage): boolean {
  return pendingRequests.some(
    ({ method, body }) =>
      method === request.method || (carriesSdp(body) && carriesSdp(request.body)),
  );
}

/** Returns whether a request on the leg `from` of a bridge crosses an INVITE or an offer. */
export function isGlare(
  { method, body }: SipMessage,
  from: StoredDialog,
  to: StoredDialog,
): boolean {
  if (method === 'INVITE' && (from.isInviting || to.isInviting)) return true;
  if ((method !== 'INVITE' && method !== 'UPDATE') || !carriesSdp(body)) return false;
  return from.isInviting || to.pendingRequests.some((other) => carriesSdp(other.body));
}

/** Returns the 500 for an overlapping request. Retry-After must be random from 0 to 10 s, so it is derived from the branch. */
export function retryLater({ topVia }: SipMessage): ResponseParts {
  const seconds = (fnv1aText(topVia?.branch ?? '') >>> 0) % 11;
  return { status: 500, headers: [['Retry-After', String(seconds)]] };
}
