import type { Engine } from '../../media/engine.ts';
import { chosenKeys, withKeysOf } from '../../media/sdp-edits.ts';
import { isConfirmed, isOrphan, sessionName, type Session } from '../../media/session.ts';
import type { Relayed } from '../../media/sessions.ts';
import {
  Edits,
  HeaderId,
  isChallenge,
  routeValues,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { anchorParameterIn, type Anchor } from './anchor.ts';
import { carriedBy, describe, isOfOtherFork, type Carried } from './descriptions.ts';
import type { AnchoringParts } from './parts.ts';
import { warnIfDecrypted } from './plan.ts';
import { unrelayedSdp } from '../trunks/border/unrelayed-sdp.ts';

type Done = (result: { readonly sdp: string } | Extract<Relayed, string>) => void;

/**
 * Passes the SDP of a response through the sessions in its Via, in reverse order. If an engine fails, the SDP is
 * passed on: the call can then still be ended, or repaired by a re-INVITE.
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
  const next: Done = (result) => {
    if (isInitial && response.status < 200) forks.keep('early', response, session, sdp);
    if (typeof result === 'string') options.counters.count('media_unrelayed', result);
    else if (isInitial) forks.keep('sent', response, session, result.sdp);
    const written = typeof result === 'string' ? unrelayedSdp(response, sdp, options) : result.sdp;
    anchorResponse(response, written, anchors.slice(0, -1), parts, done);
  };
  if (isInitial && forks.hasLost(response, session)) {
    forks.lost(response, session);
    const sent = forks.recall('sent', response, session);
    return next(sent === undefined ? 'no-session' : { sdp: sent });
  }
  const carried = carriedBy(response, sdp, session.id, options, isInitial);
  (hasOffer ? answer : offer)(carried, anchor, parts, (result) => {
    if (isInitial && typeof result !== 'string') forks.choose(response, session);
    next(result);
  });
}

/** A 2xx need not repeat the SDP of a reliable provisional response (RFC 3262 section 5), so that SDP is applied again if another fork has followed it. */
export function confirmEarlyAnswer(
  response: SipMessage,
  anchor: Anchor,
  parts: AnchoringParts,
  done: () => void,
): void {
  const { forks } = parts;
  const { session } = anchor;
  const sdp = forks.recall('early', response, session);
  if (!anchor.isInitial) return done();
  const hasLost = forks.hasLost(response, session);
  if (hasLost) forks.lost(response, session);
  if (sdp === undefined || hasLost) return done();
  if (anchor.hasOffer && forks.hasOtherCallee(response, session))
    return anchorResponse(response, sdp, [anchor], parts, done);
  forks.choose(response, session);
  done();
}

/** Removes the anchor from the Record-Route of a second callee's 2xx with an offer, so that the answer in its ACK leaves the session alone. */
export function editsOfLoser(
  response: SipMessage,
  { session, isInitial, hasOffer }: Anchor,
  { forks }: AnchoringParts,
): Edits {
  const edits = new Edits(response);
  if (!isInitial || hasOffer || response.status < 200 || !forks.hasLost(response, session))
    return edits;
  for (const { text, start, end } of routeValues(response, HeaderId.recordRoute)) {
    const parameter = anchorParameterIn(text);
    if (parameter.includes(sessionName(session)))
      edits.replace(start, end, text.replace(parameter, ''));
  }
  return edits;
}

function answer(carried: Carried, anchor: Anchor, parts: AnchoringParts, done: Done): void {
  const { engines, sessions } = parts;
  const { message } = carried;
  const { session, isInitial = false, hasMoved = false } = anchor;
  const engine = engines.named(anchor.engine);
  if (engine === undefined) return done('no-session');
  const send = (): void =>
    sessions.sendTo(engine, describe(carried, 'answer', anchor, parts), (result) => {
      if (hasMoved && message.status >= 200) settleAt(anchor, message, parts);
      done(result);
    });
  if (isInitial && changesChoice(carried, session, parts))
    repeatOffer(carried, session, engine, parts, send);
  else send();
}

/**
 * Prepares the engine for a further answer, because the first one has narrowed its codecs and SRTP suites down.
 *
 * The engine generates new keys for the suites that it had discarded, but the callee has the original ones. No command sets
 * a key. The engine does adopt the keys in an offer, though, and retains them when the caller's real offer follows.
 */
function repeatOffer(
  { message, sdp: answered, cookie }: Carried,
  session: Session,
  engine: Engine,
  { sessions, forks }: AnchoringParts,
  done: () => void,
): void {
  const offered = forks.recall('offer', message, session);
  if (offered === undefined) return done();
  const call = { callId: message.callId, session, from: session.callerSide };
  const role = { type: 'offer', isLater: false, label: undefined } as const;
  const send = (sdp: string, step: string, next: Done): void =>
    sessions.sendTo(engine, { ...call, ...role, sdp, cookie: cookie + step }, next);
  send(offered, 'r', (result) => {
    const original = forks.recall('keys', message, session);
    if (original === undefined || typeof result === 'string') return done();
    if (chosenKeys(result.sdp, answered) === chosenKeys(original, answered)) return done();
    send(withKeysOf(offered, original), 'k', () => send(offered, 'o', done));
  });
}

/** Another fork may use any codec and SRTP suite, and a gateway may change both between its early media and its answer. */
function changesChoice(
  { message, sdp }: Carried,
  session: Session,
  { forks }: AnchoringParts,
): boolean {
  if (forks.hasOtherCallee(message, session)) return true;
  const choiceOf = (text: string): string =>
    String(text.match(/(?<=^m=\S+ \S+ ).*|^a=crypto:\d+/gmu));
  const early = forks.recall('early', message, session) ?? sdp;
  return forks.calleeOf(message, session)?.isFinal === false && choiceOf(early) !== choiceOf(sdp);
}

/** Handles a late offer, which the ACK or a PRACK will answer (RFC 3261 section 13.2.1). */
function offer(carried: Carried, anchor: Anchor, parts: AnchoringParts, done: Done): void {
  const { sessions, forks } = parts;
  const { message } = carried;
  const { session, isInitial = false } = anchor;
  // After a PRACK has answered the offer, the 2xx only repeats it. A further offer would leave the engine waiting for an answer.
  const isSettled =
    isInitial &&
    forks.calleeOf(message, session)?.isReliable === true &&
    !forks.hasOtherCallee(message, session);
  const sdp = isSettled ? forks.recall('sent', message, session) : undefined;
  if (sdp !== undefined) return done({ sdp });
  if (isInitial) warnIfDecrypted(carried.sdp, message, session, parts);
  const home = sessions.homeOf({ callId: message.callId, session }, anchor.engine);
  sessions.relay(describe(carried, 'offer', anchor, parts), { home }, (result) => {
    if (typeof result !== 'string' && result.engine.name !== home)
      settleAt({ ...anchor, engine: result.engine.name }, message, parts);
    done(result);
  });
}

/** Records that a call has moved to an engine. Its former engine may only have been silent, and still has a session. */
function settleAt(
  { engine: name, session, isOneSided = false }: Anchor,
  { callId }: SipMessage,
  { engines, changes, releases }: AnchoringParts,
): void {
  changes.add({ callId, session }, { engine: name });
  if (isOneSided) return;
  for (const other of engines.withTwins)
    if (other.address !== engines.named(name)?.address)
      releases.releaseAt(
        other,
        { callId, session },
        { isDue: () => true, isDueWithoutQuery: true },
      );
}

/**
 * Releases the session that a rejected request has created. A failover never gets here, because its rejection is not
 * forwarded. After a challenge the session lingers, so the engine sees the INVITE with credentials as the same call.
 */
export function releaseOnFailure(
  message: SipMessage,
  status: number,
  anchor: Anchor,
  { engines, releases, forks }: AnchoringParts,
): void {
  const search = { ...anchor, callId: message.callId };
  const engine = engines.named(anchor.engine);
  if (anchor.isInitial)
    releases.release(search, {
      isDue: (state) => !isConfirmed(state),
      isDueWithoutQuery: true,
      lingers: isChallenge(status),
    });
  // RFC 3261 section 12.2.1.2: a 481 ends the dialog, often without a BYE.
  else if (status === 481 && message.cseqMethod !== 'PRACK')
    releases.release(search, {
      isDue: (state) => !isOfOtherFork(message, state),
      isDueWithoutQuery: !forks.isOfOtherFork(message, anchor.session),
    });
  else if (anchor.hasOffer && engine !== undefined)
    releases.releaseAt(engine, search, { isDue: isOrphan, lingers: true });
}
