import { hash64, HeaderId, readVia, splitList, type SipMessage } from '../../protocol/sip/index.ts';
import { ownBranch } from '../routing/own-branch.ts';

/** Returns the fixed-length name under which peers track and query a call. A Call-ID can be of any length. */
export function callName(callId: string): string {
  return hash64(callId);
}

/** Returns the {@link callName} of a message, whose Call-ID the parser has already hashed. */
export function callOf(message: SipMessage): string {
  return message.callIdName;
}

/**
 * Identifies an INVITE transaction within its call, from the request or a response. It hashes the sender's own branch,
 * because peers add and remove their Vias on the way. Returns an empty string if the sender's Via has no branch.
 */
export function inviteOf(message: SipMessage): string {
  const top = message.topVia?.branch;
  const branch = top?.startsWith(ownBranch) === true ? branchBelow(message) : top;
  return branch === undefined || branch === '' ? '' : hash64(branch);
}

function branchBelow(message: SipMessage): string | undefined {
  const second = message.secondVia?.branch;
  if (second?.startsWith(ownBranch) === false) return second;
  const { via } = HeaderId;
  for (let line = message.line(via); line >= 0; line = message.line(via, line + 1)) {
    for (const value of splitList(message.latin1(line))) {
      const branch = readVia(value, 0, value.length)?.branch;
      if (branch?.startsWith(ownBranch) === false) return branch;
    }
  }
  return undefined;
}

/**
 * Identifies a dialog within its call. The result is the same in both directions, although the callee swaps the tags.
 */
export function dialogOf({
  fromTag = '',
  toTag = '',
}: Pick<SipMessage, 'fromTag' | 'toTag'>): string {
  return fromTag < toTag ? hash64(fromTag, ' ', toTag) : hash64(toTag, ' ', fromTag);
}
