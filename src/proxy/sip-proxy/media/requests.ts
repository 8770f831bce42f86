import type { Engine } from '../../media/engine.ts';
import { find, type Found, type Search } from '../../media/queries.ts';
import { calleeOf, isConfirmed, sides, type SessionState } from '../../media/session.ts';
import type { Relayed } from '../../media/sessions.ts';
import { noOffer } from '../../media/transport.ts';
import type { Rejection, SipMessage } from '../../../protocol/sip/index.ts';
import { noEngine } from '../own-response.ts';
import type { SipRequest } from '../request.ts';
import { anchorParameterIn, anchorsOfRoutes, sessionIdOf, sideOf, type Anchor } from './anchor.ts';
import { withSource } from './behind-nat.ts';
import {
  answersInPrack,
  carriedBy,
  describe,
  isOfOtherFork,
  type Carried,
} from './descriptions.ts';
import type { AnchoringParts } from './parts.ts';
import { planSession, warnIfDecrypted } from './plan.ts';
import { unrelayedSdp } from '../trunks/border/unrelayed-sdp.ts';

/** The result of anchoring a request: the SDP for its receiver, and the anchors for our Via. */
export interface Anchored {
  readonly sdp: string | undefined;
  readonly anchors: readonly Anchor[];
}

type Done = (result: Anchored | Rejection) => void;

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
  const { message, arrival } = request;
  planSession(request, sdp, options, (session) => {
    if (session === undefined) return done({ sdp, anchors: [] });
    if (sdp !== undefined) {
      const reachable = withSource(sdp, message, arrival, session, options);
      forks.keep('offer', message, session, reachable);
      warnIfDecrypted(sdp, message, session, parts);
      const carried = carriedBy(message, reachable, session.id, options);
      return offer(carried, { engine: '', session, isInitial: true }, parts, done);
    }
    const [engine] = engines.ranked(message.callId);
    const isUsable = engine !== undefined && (engine.state !== 'down' || engine.mayBePaused);
    done(
      isUsable ? { sdp, anchors: [{ engine: engine.name, session, isInitial: true }] } : noEngine,
    );
  });
}

/** Lists the sessions of an in-dialog request. If its sender ignores Record-Route, the engines are searched for its dialog. */
export function searchesOf(request: SipRequest, { options, sessions }: AnchoringParts): Search[] {
  const { message, recognised, sender } = request;
  const { callId } = message;
  const anchors = anchorsOfRoutes(request, options.stamper);
  if (anchors.length > 0 || recognised.stamp !== undefined || request.isStandIn)
    return anchors.map(({ engine, session }) => ({
      callId,
      session,
      engine: sessions.homeOf({ callId, session }, engine),
    }));
  // On its way to a proxy that does not record-route, the request may have passed the session already.
  const passed = sender === undefined ? '' : anchorParameterIn(message.headers('via')[1] ?? '');
  const side = sender === undefined ? 'outside' : 'inside';
  const matches = (state: SessionState): boolean =>
    !passed.includes(state.session.id) &&
    (calleeOf(state) !== '' || state.knownSides.length === sides.length) &&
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
  const { engine = '', session } = search;
  const named = typeof session === 'function' ? undefined : { engine, session };
  const { options, engines } = parts;
  const scope = named?.session.id ?? sessionIdOf(message);
  const pass = (anchor: Anchor | undefined, found?: Found): void => {
    if (anchor === undefined || sdp === undefined)
      return next({ sdp, anchors: anchor === undefined ? [] : [anchor] });
    const reachable = request.isStandIn
      ? sdp
      : withSource(sdp, message, request.arrival, anchor.session, options);
    const carried = carriedBy(message, reachable, scope, options);
    (isAnswer(message, anchor, found) ? answer : offer)(carried, anchor, parts, next);
  };
  if (named !== undefined && !needsQuery(message, named, parts)) return pass(named);
  const { cookie } = carriedBy(message, sdp ?? '', scope, options);
  find(engines, { ...search, cookie }, (found) => {
    if (found === undefined) return pass(named);
    const call = { callId: message.callId, session: named?.session ?? found.session };
    pass({ engine: found.engine.name, session: call.session }, found);
  });
}

/** Only the engine's labels show whether the SDP of a PRACK is an offer or an answer. */
function needsQuery({ method }: SipMessage, anchor: Anchor, { engines }: AnchoringParts): boolean {
  if (engines.named(anchor.engine)?.losesFragments === true) return false;
  return method === 'PRACK';
}

/** Without the engine's record, the SDP of a PRACK counts as the answer if the INVITE had no offer. */
function isAnswer(request: SipMessage, { session }: Anchor, found: Found | undefined): boolean {
  if (request.method !== 'PRACK') return request.method === 'ACK';
  return found === undefined ? session.callerTransport === noOffer : answersInPrack(request, found);
}

/** @param anchor names the engine that should have the session, or no engine for a new call */
function offer(carried: Carried, anchor: Anchor, parts: AnchoringParts, done: Done): void {
  const { sessions, unanswered } = parts;
  const { engine: home, session, isInitial = false } = anchor;
  const trying = (engine: Engine): void => unanswered.offered(carried.message, session, engine);
  sessions.relay(describe(carried, 'offer', anchor, parts), { home, trying }, (result) => {
    if (typeof result === 'string') return done(rejectionOf(result));
    const engine = result.engine.name;
    if (!isInitial) parts.forks.follow(carried.message, session, false);
    else if (result.sdp.includes('a=crypto:'))
      parts.forks.keep('keys', carried.message, session, result.sdp);
    const hasMoved = !isInitial && engine !== home;
    done({ sdp: result.sdp, anchors: [{ engine, session, isInitial, hasMoved, hasOffer: true }] });
  });
}

function rejectionOf(failure: Extract<Relayed, string>): Rejection {
  if (failure === 'too-large') return largeSdp;
  return failure === 'bad-sdp' ? badSdp : noEngine;
}

/** An answer is passed on even if the engine fails, because its receiver would otherwise end the call. */
function answer(carried: Carried, anchor: Anchor, parts: AnchoringParts, done: Done): void {
  const { sessions, options } = parts;
  sessions.relay(describe(carried, 'answer', anchor, parts), { home: anchor.engine }, (result) => {
    if (typeof result !== 'string') return done({ sdp: result.sdp, anchors: [anchor] });
    options.counters.count('media_unrelayed', result);
    done({ sdp: unrelayedSdp(carried.message, carried.sdp, options), anchors: [anchor] });
  });
}

/** The sender of a BYE has stopped its media, whatever the response (RFC 3261 section 15.1.1). */
export function releaseOnBye(request: SipRequest, parts: AnchoringParts): void {
  const { message } = request;
  for (const search of searchesOf(request, parts))
    parts.releases.release(search, {
      isDue: (state) => !isOfOtherFork(message, state),
      isDueWithoutQuery:
        typeof search.session !== 'function' && !parts.forks.isOfOtherFork(message, search.session),
      released: (found) => parts.options.events.mediaEnded(message, found),
    });
}

/** The 487 releases the session at once. The CANCEL covers a callee that sends none, and leaves time for a 2xx that crosses it. */
export function releaseOnCancel(
  { message }: SipRequest,
  { engines, releases }: AnchoringParts,
): void {
  const id = sessionIdOf(message);
  // A CANCEL does not name its engine, and a slow engine that was given up may have a session with the same ID.
  for (const engine of engines.all)
    releases.releaseAt(
      engine,
      { callId: message.callId, session: (state) => state.session.id === id },
      { isDue: (state) => !isConfirmed(state), lingers: true },
    );
}
