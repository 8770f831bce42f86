import { hash } from 'node:crypto';
import { calleeOf, type Label, type SessionState } from '../../media/session.ts';
import type { Description } from '../../media/commands.ts';
import { featureLevels } from '../../../cluster/features.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { partyOf, sideOf, type Anchor } from './anchor.ts';
import type { AnchoringParts } from './parts.ts';

/** An SDP, the message that carries it, and the start of the cookies of its commands. */
export interface Carried {
  readonly message: SipMessage;
  readonly sdp: string;
  readonly cookie: string;
}

/**
 * The cookie is the same for all copies of a message. It depends on no key, because peers sign with different keys during a
 * rotation. Like the engine itself, a peer trusts the source address of the control connection.
 *
 * The 2xx responses of all callees to an initial INVITE share one cookie. The engine thus executes only the first of
 * them, even if they pass different peers.
 *
 * @param scope separates the uses of one SDP in one transaction
 */
export function carriedBy(
  message: SipMessage,
  sdp: string,
  scope: string,
  { stamper, view }: Pick<AnchoringParts['options'], 'stamper' | 'view'>,
  isInitial = false,
): Carried {
  const { callId, fromTag, toTag, cseqNumber, cseqMethod, isRequest, status } = message;
  const isFinal = status >= 200;
  const [party, content] = isInitial && isFinal ? ['', ''] : [toTag, sdp];
  const use = isRequest ? scope : `${scope} ${isFinal}`;
  const identity = [use, callId, fromTag, party, cseqNumber, cseqMethod, isRequest, content];
  const digest = hash('sha256', identity.join('\n'), 'base64url');
  const isPlain = view().level >= featureLevels.plainEngineCookies;
  return { message, sdp, cookie: isPlain ? digest : stamper.sign('media', digest) };
}

export function describe(
  { message, sdp, cookie }: Carried,
  type: Description['type'],
  anchor: Omit<Anchor, 'engine'>,
  { changes }: Pick<AnchoringParts, 'changes'>,
): Description {
  const { session, isInitial = false, hasMoved = false } = anchor;
  const { callId, isRequest, cseqMethod, status } = message;
  const isForking = changes.of({ callId, session })?.fork?.isFinal === false;
  // An in-dialog offer may be rejected, and an UPDATE or a PRACK does not show whether its dialog is confirmed. They keep
  // the labels, unless the session is new at its engine or passes to another callee.
  const isLabelled =
    isInitial || hasMoved || isForking || cseqMethod === (isRequest ? 'ACK' : 'INVITE');
  const isFinal = isInitial ? status >= 200 : !isForking;
  const label = isLabelled ? labelOf(message, type, isFinal) : undefined;
  const from = sideOf(message, session);
  return { type, callId, session, sdp, from, label, cookie, isLater: !isInitial };
}

function labelOf(message: SipMessage, type: Description['type'], isFinal: boolean): Label {
  const { isRequest, fromTag, toTag, cseqNumber } = message;
  const rseq = type === 'offer' && !isRequest ? message.header('rseq') : undefined;
  return {
    party: partyOf(isRequest ? fromTag : toTag),
    isFinal,
    offeredIn: rseq === undefined ? '' : `${Number(rseq)}-${cseqNumber}`,
  };
}

/** Whether the SDP in a PRACK answers the response that the PRACK acknowledges. Otherwise it is an offer (RFC 3262 section 5). */
export function answersInPrack(prack: SipMessage, { labels }: SessionState): boolean {
  const acknowledged = (prack.header('rack') ?? '').split(/\s+/u, 2).map(Number).join('-');
  const receiver = Object.values(labels).find(({ party }) => party === partyOf(prack.toTag));
  return receiver?.offeredIn === acknowledged;
}

/** Whether a session carries the media of another fork than the one that a message belongs to. */
export function isOfOtherFork({ fromTag, toTag }: SipMessage, state: SessionState): boolean {
  return !['', partyOf(fromTag), partyOf(toTag)].includes(calleeOf(state));
}
