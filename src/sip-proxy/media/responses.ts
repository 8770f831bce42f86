import { mediaLimits } from '../../media/limits.ts';
import { isConfirmed } from '../../media/session.ts';
import type { Found, Relayed } from '../../media/sessions.ts';
import { isChallenge, type SipMessage } from '../../sip/index.ts';
import type { Anchor } from './anchor.ts';
import { carriedBy, describe, isOfOtherFork, type Carried } from './descriptions.ts';
import type { AnchoringParts } from './parts.ts';

type Done = (result: { readonly sdp: string } | Extract<Relayed, string> | 'no-session') => void;

/**
 * Passes the SDP of a response through the sessions in its Via, in reverse order. If an engine fails, the SDP stays
 * unchanged: the call can then still be ended, or repaired by a re-INVITE.
 */
export function anchorResponse(
  response: SipMessage,
  sdp: string,
  anchors: readonly Anchor[],
  parts: AnchoringParts,
  done: (sdp: string) => void,
): void {
  const anchor = anchors.at(-1);
  if (anchor === undefined) return done(sdp);
  const { options, forks } = parts;
  const { session, isInitial = false, hasOffer = false } = anchor;
  const { status } = response;
  // A 2xx must reach the engine even if it repeats an early answer, because another fork may have answered in between.
  const carried = carriedBy(response, sdp, `${session.id} ${status >= 200}`, options.stamper);
  (hasOffer ? answer : offer)(carried, anchor, parts, (result) => {
    if (isInitial && status < 200) forks.keep('early', response, session, sdp);
    if (typeof result === 'string') options.counters.count('media_unrelayed', result);
    else if (isInitial) forks.keep('sent', response, session, result.sdp);
    anchorResponse(
      response,
      typeof result === 'string' ? sdp : result.sdp,
      anchors.slice(0, -1),
      parts,
      done,
    );
  });
}

/** A 2xx need not repeat the SDP of a reliable provisional response (RFC 3262 section 5), so that SDP is applied again if another fork has followed it. */
export function confirmEarlyAnswer(
  response: SipMessage,
  anchor: Anchor,
  parts: AnchoringParts,
  done: () => void,
): void {
  const sdp = parts.forks.recall('early', response, anchor.session);
  if (sdp === undefined || !anchor.isInitial || !anchor.hasOffer) return done();
  parts.sessions.find({ ...anchor, callId: response.callId }, (found) => {
    if (found === undefined || !isOfOtherFork(response, found)) done();
    else anchorResponse(response, sdp, [anchor], parts, done);
  });
}

function answer(carried: Carried, anchor: Anchor, parts: AnchoringParts, done: Done): void {
  const { engines, sessions } = parts;
  const { message, cookie } = carried;
  const { session, isInitial = false, hasMoved = false } = anchor;
  const engine = engines.named(anchor.engine);
  if (engine === undefined) return done('no-session');
  sessions.findAt(
    engine,
    { callId: message.callId, session, cookie },
    mediaLimits.answerMs,
    (found) => {
      if (typeof found === 'string') return done(found === 'absent' ? 'no-session' : found);
      if (isInitial && hasLost(message, found)) return done(loserSdp(message, found, parts));
      const isFinal = message.status >= 200 && (message.cseqMethod === 'INVITE' || hasMoved);
      if (isFinal && hasMoved) releaseElsewhere(message, found, parts);
      const send = (): void =>
        sessions.update(
          found,
          describe(carried, { type: 'answer', isLater: !isInitial, isFinal }, session, found),
          done,
        );
      if (isInitial && (isOfOtherFork(message, found) || changesCodecs(carried, found, parts)))
        repeatOffer(carried, found, parts, send);
      else send();
    },
  );
}

/** A gateway may play its early media with one codec, and answer with another one under the same tag. */
function changesCodecs({ message, sdp }: Carried, found: Found, parts: AnchoringParts): boolean {
  const codecsOf = (text: string): string => String(text.match(/(?<=^m=\S+ \S+ ).*/gmu));
  const early = parts.forks.recall('early', message, found.session);
  return early !== undefined && !isConfirmed(found) && codecsOf(early) !== codecsOf(sdp);
}

/** The first answer has narrowed the engine's codecs down, and the next fork may choose another one of the offer. */
function repeatOffer(
  { message, cookie }: Carried,
  found: Found,
  { sessions, forks }: AnchoringParts,
  done: () => void,
): void {
  const { session, labels } = found;
  const sdp = forks.recall('offer', message, session);
  if (sdp === undefined) return done();
  const from = session.callerSide;
  const repeated = {
    callId: message.callId,
    session,
    sdp,
    from,
    label: labels[from],
    cookie: `${cookie}r`,
  };
  sessions.update(found, { ...repeated, type: 'offer', isLater: false }, done);
}

/** Handles a late offer, which the ACK or a PRACK will answer (RFC 3261 section 13.2.1). */
function offer(carried: Carried, anchor: Anchor, parts: AnchoringParts, done: Done): void {
  const { sessions, forks } = parts;
  const { message, cookie } = carried;
  const { session, isInitial = false } = anchor;
  const role = { type: 'offer', isLater: !isInitial, isFinal: message.status >= 200 } as const;
  sessions.find({ ...anchor, callId: message.callId, cookie }, (found) => {
    if (found === undefined)
      return sessions.create(describe(carried, role, session), () => undefined, done);
    if (isInitial && hasLost(message, found)) return done(loserSdp(message, found, parts));
    // After a PRACK has answered the offer, the 2xx only repeats it. A further offer would leave the engine waiting for an answer.
    const isSettled =
      isInitial && found.labels[session.callerSide].party !== '' && !isOfOtherFork(message, found);
    const sdp = isSettled ? forks.recall('sent', message, session) : undefined;
    if (sdp !== undefined) return done({ sdp });
    sessions.update(found, describe(carried, role, session, found), done);
  });
}

/** The first 2xx keeps the media, because a caller ends the dialog of any further one (RFC 3261 section 13.2.2.4). */
function hasLost(response: SipMessage, found: Found): boolean {
  return isConfirmed(found) && (response.status < 200 || isOfOtherFork(response, found));
}

function loserSdp(
  response: SipMessage,
  { session }: Found,
  { forks }: AnchoringParts,
): Parameters<Done>[0] {
  const sdp = forks.recall('sent', response, session);
  return sdp === undefined ? 'no-session' : { sdp };
}

/** The former engine of a call may only have been silent. */
function releaseElsewhere(
  { callId }: SipMessage,
  { session, engine }: Found,
  { engines, sessions }: AnchoringParts,
): void {
  for (const other of engines.all)
    if (other.address !== engine.address)
      sessions.releaseAt(other, { callId, session }, { isDue: () => true });
}

/**
 * Releases the session that a rejected request has created. A failover never gets here, because its rejection is not
 * forwarded. After a challenge the session lingers, so the engine sees the INVITE with credentials as the same call.
 */
export function releaseOnFailure(
  message: SipMessage,
  status: number,
  anchor: Anchor,
  { sessions }: AnchoringParts,
): void {
  const { isInitial = false, hasMoved = false } = anchor;
  const search = { ...anchor, callId: message.callId };
  // RFC 3261 section 12.2.1.2: a 481 ends the dialog, often without a BYE.
  if (status === 481 && !isInitial && message.cseqMethod !== 'PRACK')
    sessions.release(search, { isDue: (state) => !isOfOtherFork(message, state) });
  else if (isInitial || hasMoved)
    sessions.release(search, {
      isDue: (state) => !isConfirmed(state),
      lingers: hasMoved || isChallenge(status),
    });
}
