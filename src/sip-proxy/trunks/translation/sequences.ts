import { isHeaderNamed, type Edits, type SipMessage } from '../../../sip/index.ts';
import { followsAnother } from '../../classify.ts';
import type { OutsideReceiver, SipRequest } from '../../request.ts';
import { accountLimits } from '../account/limits.ts';
import type { InviteRounds } from './invite-rounds.ts';
import type { DialogTranslation } from './parameters.ts';

/*
 * A request that answers a challenge needs a higher CSeq number (RFC 3261 section 22.2), which the server does not know of.
 * An offset would grow with each challenge, and every peer would have to know it. The numbers are spaced instead: the
 * server's number n becomes 3n, and the answers to its challenges get 3n + 1 and 3n + 2. A receiver must accept such gaps
 * (section 12.2.2). Any peer can thus forward any request of the dialog without state.
 *
 * Only an ACK and a PRACK must repeat the number of their INVITE. For the first INVITE, our Record-Route says how many
 * challenges it has answered. For a re-INVITE that was challenged, a shared table does. Some servers ignore
 * Record-Route and send all requests to one peer, which therefore also remembers the responses that it has forwarded.
 */

/** One copy of a request, as it is about to be sent. */
export interface Copy {
  /** The request before the peer has added its headers. */
  readonly request: SipRequest;
  readonly outside: OutsideReceiver | undefined;
  readonly message: SipMessage;
  readonly edits: Edits;
}

/** Returns the CSeq number that the receiver of a copy gets, and edits its RAck. */
export function sequenceFor(
  { request, outside, message, edits }: Copy,
  dialog: DialogTranslation | undefined,
  rounds: InviteRounds | undefined,
): number {
  const { method, cseqNumber } = message;
  const { length: round } = outside?.challenges ?? [];
  // No request follows a BYE, so its number may rise even in a dialog without spacing.
  if (dialog?.isSpaced !== true) return cseqNumber + round;
  const ofInvite = (sequence: number): number => {
    const isFirst = dialog.firstRound > 0 && sequence === dialog.firstSequence;
    return spaced(sequence, isFirst ? dialog.firstRound : (rounds?.of(message, sequence) ?? 0));
  };
  if (method === 'PRACK') changeRack(edits, message, ofInvite);
  if (round > 0) rounds?.record(message, round);
  // A request that belongs to an attempt has that attempt's number.
  const isOfAttempt = round > 0 || request.isOwn === true;
  return followsAnother(message) && !isOfAttempt ? ofInvite(cseqNumber) : spaced(cseqNumber, round);
}

/** The remainder keeps the result below 2^31 (RFC 3261 section 8.1.1.5). */
function spaced(sequence: number, round: number): number {
  return (sequence % 2 ** 29) * (accountLimits.challengesMax + 1) + round;
}

/** Changes the CSeq number in the RAck of a PRACK (RFC 3262 section 7.2). */
function changeRack(edits: Edits, message: SipMessage, change: (sequence: number) => number): void {
  for (let line = 0; line < message.lineCount; line++) {
    if (!isHeaderNamed(message.text, message.lineStart(line), 'rack')) continue;
    const [, before = '', sequence] = /^(\d+\s+)(\d{1,10})\s/u.exec(message.latin1(line)) ?? [];
    if (sequence === undefined) continue;
    const start = message.valueStart(line) + before.length;
    edits.replace(start, start + sequence.length, String(change(Number(sequence))));
  }
}
