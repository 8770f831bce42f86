import type { SipMessage } from '../../../protocol/sip/index.ts';
import { branchOf } from '../rewrite/branch.ts';

/** The name of a request's transaction is the branch of our Via, which is the same at every peer. */
export function nameOf(message: SipMessage): string {
  const branch = branchOf(message);
  return message.method === 'CANCEL' ? cancelName(branch) : branch;
}

export function cancelName(branch: string): string {
  return `${branch} CANCEL`;
}

/** Returns our branch in a response, without the ID of the attempt, which follows a dot. */
export function branchOfResponse({ topVia }: SipMessage): string {
  const branch = topVia?.branch ?? '';
  const dot = branch.indexOf('.');
  return dot < 0 ? branch : branch.slice(0, dot);
}
