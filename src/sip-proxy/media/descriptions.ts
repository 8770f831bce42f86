import { hash } from 'node:crypto';
import { calleeOf, type Session, type SessionState } from '../../media/session.ts';
import type { Description } from '../../media/commands.ts';
import type { Stamper } from '../../routing/stamp.ts';
import type { SipMessage } from '../../sip/index.ts';
import { partyOf, sideOf } from './anchor.ts';

/** An SDP, the message that carries it, and the start of the cookies of its commands. */
export interface Carried {
  readonly message: SipMessage;
  readonly sdp: string;
  readonly cookie: string;
}

/**
 * The cookie is the same for all copies of a message. It is signed, so that an outsider cannot forge the engine's reply.
 * @param scope separates the uses of one SDP in one transaction
 */
export function carriedBy(
  message: SipMessage,
  sdp: string,
  scope: string,
  stamper: Stamper,
): Carried {
  const { callId, fromTag, toTag, cseqNumber, cseqMethod, isRequest } = message;
  const identity = [scope, callId, fromTag, toTag, cseqNumber, cseqMethod, isRequest, sdp].join(
    '\n',
  );
  return { message, sdp, cookie: stamper.sign('media', hash('sha256', identity, 'base64url')) };
}

/** @param state the session at its engine, if it exists */
export function describe(
  { message, sdp, cookie }: Carried,
  role: Pick<Description, 'type' | 'isLater'> & { readonly isFinal?: boolean },
  session: Session,
  state?: SessionState,
): Description {
  const { type, isLater, isFinal = false } = role;
  const { callId, isRequest, fromTag, toTag, cseqNumber } = message;
  const from = sideOf(message, session);
  const rseq = type === 'offer' && !isRequest ? message.header('rseq') : undefined;
  const label = {
    party: partyOf(isRequest ? fromTag : toTag),
    isFinal: isFinal || state?.labels[from].isFinal === true,
    offeredIn: rseq === undefined ? '' : `${Number(rseq)}-${cseqNumber}`,
    offeredTo: type === 'offer' && isRequest && toTag !== undefined ? partyOf(toTag) : '',
  };
  return { type, callId, session, sdp, from, label, cookie, isLater };
}

/** Whether the SDP in a PRACK answers the response that the PRACK acknowledges. Otherwise it is an offer (RFC 3262 section 5). */
export function answersInPrack(prack: SipMessage, { labels }: SessionState): boolean {
  const acknowledged = (prack.header('rack') ?? '').split(/\s+/u, 2).map(Number).join('-');
  const receiver = Object.values(labels).find(({ party }) => party === partyOf(prack.toTag));
  return receiver?.offeredIn === acknowledged;
}

/** Whether a session carries the media of another fork than the one that a message belongs to. */
export function isOfOtherFork({ fromTag, toTag }: SipMessage, state: SessionState): boolean {
  const callee = calleeOf(state) || state.labels[state.session.callerSide].offeredTo;
  return !['', partyOf(fromTag), partyOf(toTag)].includes(callee);
}
