import {
  hash64,
  type Assignment,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { noEngine } from '../own-response.ts';
import type { SipRequest } from '../request.ts';

/*
 * The copies of one INVITE can be at several peers, and a caller must not be rejected by one of them while another one
 * lets the call ring. A peer therefore proposes its rejection to the directory like an assignment, and the first
 * proposal wins. In place of an instance, such an entry names the cause and the caller's branch. The branch is needed
 * because a caller may try the same request at another address (RFC 3263 section 4.3).
 */

const rejectionPattern = /^503\.(overload|window-full|no-media-engine)\.([0-9a-z]{8,14})$/;

/** Whether other peers may have received copies of a request that would ring. */
export function mayHaveCopies({ message, arrival }: SipRequest): boolean {
  return message.method === 'INVITE' && arrival.transport === 'UDP';
}

/** Returns the name that stands in place of an instance. */
export function rejectionName(invite: SipMessage, { cause }: Rejection): string {
  return `503.${cause}.${attemptOf(invite)}`;
}

export function isRejectionEntry(entry: Assignment | undefined): entry is Assignment {
  return entry?.instance.startsWith('503.') === true && rejectionPattern.test(entry.instance);
}

/** Returns the rejection that an entry records for this very request. */
export function rejectionIn(entry: Assignment, request: SipMessage): Rejection | undefined {
  const [, cause = '', attempt] = rejectionPattern.exec(entry.instance) ?? [];
  const isSame = request.method === 'INVITE' && attempt === attemptOf(request);
  if (!isSame) return undefined;
  return cause === noEngine.cause
    ? noEngine
    : { status: 503, reason: 'Service Unavailable', cause };
}

function attemptOf({ topVia }: SipMessage): string {
  return hash64(topVia?.branch ?? '');
}
