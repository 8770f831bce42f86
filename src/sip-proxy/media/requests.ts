import { calleeOf, isConfirmed, type Session, type SessionState } from '../../media/session.ts';
import type { Found, Relayed, Search } from '../../media/sessions.ts';
import type { Rejection } from '../../sip/index.ts';
import { noInstance } from '../deliver.ts';
import type { SipRequest } from '../request.ts';
import { anchorParameterIn, anchorsOfRoutes, sessionIdOf, sideOf, type Anchor } from './anchor.ts';
import {
  answersInPrack,
  carriedBy,
  describe,
  isOfOtherFork,
  type Carried,
} from './descriptions.ts';
import type { AnchoringParts } from './parts.ts';
import { planSession } from './plan.ts';

/** The result of anchoring a request: the SDP for its receiver, and the anchors for our Via. */
export interface Anchored {
  readonly sdp: string | undefined;
  readonly anchors: readonly Anchor[];
}

type Done = (result: Anchored | Rejection) => void;

export const noEngine: Rejection = {
  ...noInstance,
  reason: 'No media engine available',
  cause: 'no-media-engine',
};
const badSdp: Rejection = { status: 488, reason: 'Invalid SDP', cause: 'media-sdp' };
const largeSdp: Rejection = { status: 413, reason: 'SDP Too Large', cause: 'media-sdp-too-large' };

/** Opens the session of an initial INVITE. Without an offer, the response will do that. */
export function anchorCall(
  request: SipRequest,
  sdp: string | undefined,
  parts: AnchoringParts,
  done: Done,
): void {
  const { options, engines, forks } = parts;
  const { message } = request;
  planSession(request, sdp, options, (session) => {
    if (session === undefined) return done({ sdp, anchors: [] });
    if (sdp !== undefined) {
      forks.keep('offer', message, session, sdp);
      return create(carriedBy(message, sdp, session.id, options.stamper), session, parts, done);
    }
    const [engine] = engines.ranked(message.callId);
    const isUsable = engine !== undefined && engine.state !== 'down';
    done(
      isUsable ? { sdp, anchors: [{ engine: engine.name, session, isInitial: true }] } : noEngine,
    );
  });
}

/** Lists the sessions of an in-dialog request. If its sender ignores Record-Route, the engines are searched for its dialog. */
export function searchesOf(request: SipRequest, { options }: AnchoringParts): Search[] {
  const { message, recognised, sender } = request;
  const { callId } = message;
  const anchors = anchorsOfRoutes(request, options.stamper);
  if (anchors.length > 0 || recognised.stamp !== undefined)
    return anchors.map((it) => ({ ...it, callId }));
  // On its way to a proxy that does not record-route, the request may have passed the session already.
  const passed = sender === undefined ? '' : anchorParameterIn(message.headers('via')[1] ?? '');
  const side = sender === undefined ? 'outside' : 'inside';
  const matches = (state: SessionState): boolean =>
    !passed.includes(state.session.id) &&
    calleeOf(state) !== '' &&
    !isOfOtherFork(message, state) &&
    sideOf(message, state.session) === side;
  return [{ callId, session: matches }];
}

/** Passes an in-dialog request through its sessions, in the order of its Routes. */
export function anchorInDialog(
  request: SipRequest,
  [search, ...others]: readonly Search[],
  before: Anchored,
  parts: AnchoringParts,
  done: Done,
): void {
  if (search === undefined) return done(before);
  const { message } = request;
  const { sdp } = before;
  const next: Done = (result) => {
    if ('status' in result) return done(result);
    anchorInDialog(
      request,
      others,
      { sdp: result.sdp, anchors: [...before.anchors, ...result.anchors] },
      parts,
      done,
    );
  };
  const named = typeof search.session === 'function' ? undefined : search.session;
  if (sdp === undefined && named !== undefined)
    return next({ sdp, anchors: [{ engine: search.engine ?? '', session: named }] });
  const carried = carriedBy(
    message,
    sdp ?? '',
    named?.id ?? sessionIdOf(message),
    parts.options.stamper,
  );
  parts.sessions.find({ ...search, cookie: carried.cookie }, (found) => {
    if (found !== undefined && sdp !== undefined) return update(carried, found, parts, next);
    const isOffer = message.method === 'INVITE' || message.method === 'UPDATE';
    if (named !== undefined && isOffer) return create(carried, named, parts, next);
    if (named !== undefined) parts.options.counters.count('media_unrelayed', 'no-session');
    next({
      sdp,
      anchors: found === undefined ? [] : [{ engine: found.engine.name, session: found.session }],
    });
  });
}

function create(
  carried: Carried,
  session: Session,
  { sessions, unanswered }: AnchoringParts,
  done: Done,
): void {
  const { message } = carried;
  const isInitial = message.toTag === undefined;
  sessions.create(
    describe(carried, { type: 'offer', isLater: !isInitial }, session),
    (engine) => unanswered.offered(message, session, engine),
    (result) => done(offered(result, { session, isInitial, hasMoved: !isInitial })),
  );
}

/** An answer is passed on even if the engine fails, because its receiver would otherwise end the call. */
function update(
  carried: Carried,
  found: Found,
  { sessions, options }: AnchoringParts,
  done: Done,
): void {
  const { message, sdp } = carried;
  const { session } = found;
  const isAnswer =
    message.method === 'ACK' || (message.method === 'PRACK' && answersInPrack(message, found));
  const anchors = [{ engine: found.engine.name, session }];
  if (isAnswer && isOfOtherFork(message, found)) return done({ sdp, anchors });
  const description = describe(
    carried,
    { type: isAnswer ? 'answer' : 'offer', isLater: true },
    session,
    found,
  );
  sessions.update(found, description, (result) => {
    if (!isAnswer) return done(offered(result, { session }));
    if (typeof result === 'string') options.counters.count('media_unrelayed', result);
    done({ sdp: typeof result === 'string' ? sdp : result.sdp, anchors });
  });
}

function offered(result: Relayed, anchor: Omit<Anchor, 'engine'>): Anchored | Rejection {
  if (result === 'too-large') return largeSdp;
  if (typeof result === 'string') return result === 'bad-sdp' ? badSdp : noEngine;
  return { sdp: result.sdp, anchors: [{ ...anchor, engine: result.engine.name, hasOffer: true }] };
}

/** The sender of a BYE has stopped its media, whatever the response (RFC 3261 section 15.1.1). */
export function releaseOnBye(request: SipRequest, parts: AnchoringParts): void {
  const { message } = request;
  for (const search of searchesOf(request, parts))
    parts.sessions.release(search, {
      isDue: (state) => !isOfOtherFork(message, state),
      released: (found) => parts.options.events.mediaEnded(message, found),
    });
}

/** The 487 releases the session at once. The CANCEL covers a callee that sends none, and leaves time for a 2xx that crosses it. */
export function releaseOnCancel(
  { message }: SipRequest,
  { engines, sessions }: AnchoringParts,
): void {
  const id = sessionIdOf(message);
  // A CANCEL does not name its engine, and a slow engine that was given up may have a session with the same ID.
  for (const engine of engines.all)
    sessions.releaseAt(
      engine,
      { callId: message.callId, session: (state) => state.session.id === id },
      { isDue: (state) => !isConfirmed(state), lingers: true },
    );
}
