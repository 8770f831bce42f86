import { isHeaderNamed, type Edits, type SipMessage } from '../../../../protocol/sip/index.ts';
import { followsAnother } from '../../classify.ts';
import type { OutsideReceiver, SipRequest } from '../../request.ts';
import { accountLimits } from '../account/limits.ts';
import { sequenceFields } from './fields.ts';
import type { InviteRounds } from './invite-rounds.ts';
import type { DialogTranslation } from './parameters.ts';

/*
 * A request that answers a challenge needs a higher CSeq number (RFC 3261 section 22.2), which the server does not know of.
 * An offset would grow with each challenge, and every peer would have to know it. The numbers are spaced instead: the
 * server's number n becomes 3n, and the answers to its challenges get 3n + 1 and 3n + 2. A receiver must accept such gaps
 * (section 12.2.2). Any peer can thus forward any request of the dialog without state.
 *
 * An ACK and the fields of fields.ts repeat the number of an earlier request. For the first request, our Record-Route says
 * how many challenges it has answered. For a later one that was challenged, a shared table does. Some servers ignore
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

const spacing = accountLimits.challengesMax + 1;

/** A spaced number must stay below 2^31 (RFC 3261 section 8.1.1.5), so it counts from a base that is a multiple of this. */
const span = 2 ** 29;

/** No dialog has more requests than this. */
const requestsMax = 2 ** 16;

/** Returns the CSeq number that the receiver of a copy gets, and edits the fields that name an earlier request. */
export function sequenceFor(
  { request, outside, message, edits }: Copy,
  dialog: DialogTranslation | undefined,
  rounds: InviteRounds | undefined,
): number {
  const { method, cseqNumber } = message;
  const { length: round } = outside?.challenges ?? [];
  // No request follows a BYE, so its number may rise even in a dialog without spacing.
  if (dialog?.isSpaced !== true) return cseqNumber + round;
  const base = baseOf(message, rounds);
  const spaced = (sequence: number, itsRound: number): number =>
    ((sequence < base ? sequence % span : sequence - base) % (span + requestsMax)) * spacing +
    itsRound;
  const ofEarlier = (sequence: number): number => {
    const isFirst = dialog.firstRound > 0 && sequence === dialog.firstSequence;
    return spaced(sequence, isFirst ? dialog.firstRound : (rounds?.of(message, sequence) ?? 0));
  };
  // The NOTIFY of a server names a REFER of the carrier, whose number has not changed.
  if (method !== 'NOTIFY') changeReference(edits, message, ofEarlier);
  if (round > 0) rounds?.record(message, round);
  // A request that belongs to an attempt has that attempt's number.
  const isOfAttempt = round > 0 || request.isOwn === true;
  return followsAnother(message) && !isOfAttempt
    ? ofEarlier(cseqNumber)
    : spaced(cseqNumber, round);
}

/** Gives a carrier's NOTIFY the number that the server has given its REFER. */
export function restoreReference(
  edits: Edits,
  message: SipMessage,
  rounds: InviteRounds | undefined,
): void {
  if (message.method !== 'NOTIFY') return;
  const base = rounds?.baseOf(message.callId, message.toTag) ?? 0;
  changeReference(edits, message, (sequence) => base + Math.floor(sequence / spacing));
}

/** The peers share a dialog's base only if they need it: its numbers may pass the next one, or a NOTIFY will name them. */
function baseOf(message: SipMessage, rounds: InviteRounds | undefined): number {
  const { callId, fromTag, method, cseqNumber } = message;
  const known = rounds?.baseOf(callId, fromTag);
  if (known !== undefined && cseqNumber >= known && cseqNumber - known < span + requestsMax)
    return known;
  const base = cseqNumber - (cseqNumber % span);
  if (cseqNumber - base >= span - requestsMax || (method === 'REFER' && base > 0))
    rounds?.setBase(callId, fromTag, base);
  return base;
}

export function changeReference(
  edits: Edits,
  message: SipMessage,
  change: (sequence: number) => number,
): void {
  const [name, pattern] = Object.hasOwn(sequenceFields, message.method)
    ? sequenceFields[message.method]!
    : [];
  for (let line = 0; name !== undefined && line < message.lineCount; line++) {
    if (!isHeaderNamed(message.text, message.lineStart(line), name)) continue;
    const start = message.valueStart(line);
    const found = pattern?.exec(message.text.slice(start, message.valueEnd(line)));
    if (found)
      edits.replace(
        start + found.index,
        start + found.index + found[0].length,
        String(change(Number(found[0]))),
      );
  }
}
