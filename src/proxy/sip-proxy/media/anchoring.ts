import { BoundedCache } from '../../../base/bounded-cache.ts';
import { mediaLimits } from '../../media/limits.ts';
import { sdpOf, withSdp } from '../../media/sdp-body.ts';
import {
  Edits,
  parseSipMessage,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { forwardingLimits } from '../limits.ts';
import type { MediaAnchoring } from '../ports.ts';
import type { RequestMedia, SipRequest } from '../request.ts';
import { addToOwnRecordRoutes } from '../rewrite/record-route.ts';
import type { Outcome, SipResponse } from '../stage.ts';
import { nameOf } from '../transactions/index.ts';
import type { Waiting, WaitKind, WaitQueue } from '../waiting.ts';
import { anchorParameter, anchorsOfRoutes, readAnchors, type Anchor } from './anchor.ts';
import { responseWithSource } from './behind-nat.ts';
import { ForkMemory } from './fork-memory.ts';
import type { AnchoringParts } from './parts.ts';
import {
  anchorCall,
  anchorInDialog,
  releaseOnBye,
  releaseOnCancel,
  searchesOf,
  type Anchored,
} from './requests.ts';
import { anchorResponse, confirmEarlyAnswer, editsOfLoser, releaseOnFailure } from './responses.ts';
import { UnansweredOffers } from './unanswered-offers.ts';

/*
 * Anchors the media of calls at rtpengine, so that clients and servers need no route to each other.
 *
 * A call gets a session where it enters or leaves the cluster (plan.ts). Our Record-Route and Via name that session and
 * its engine (anchor.ts), so any peer can handle any later message. The ingress peer passes the SDP of a request
 * through the engine (requests.ts), and the peer that removes our Via does so for a response (responses.ts).
 * `src/proxy/media/` talks to the engines.
 *
 * A request keeps its own SDP in the pipeline, so rules see what the caller has sent. Each copy that is forwarded gets the
 * engine's SDP, and all failover attempts therefore share one session.
 */

/** The methods that carry offers and answers (RFC 6337 section 2.2). */
const negotiating: ReadonlySet<string> = new Set(['INVITE', 'ACK', 'PRACK', 'UPDATE']);

const queueFull: Rejection = { status: 503, reason: 'Service Unavailable', cause: 'media-queue' };

/** The requests and responses of a call keep their order while one of them waits for an engine. */
export const mediaWait: WaitKind = {
  dropReason: 'waiting-for-media',
  messagesMax: mediaLimits.waitingMax,
  bytesMax: mediaLimits.waitingBytesMax,
  messagesPerLineMax: mediaLimits.waitingPerCallMax,
};

type Anchorer = (done: (result: Anchored | Rejection) => void) => void;

export class Anchoring implements MediaAnchoring {
  readonly unanswered: UnansweredOffers;
  readonly #parts: AnchoringParts;
  readonly #queue: WaitQueue;
  /**
   * The rejections of servers' requests, by transaction. A retransmission must get the same response (RFC 3261 section
   * 17.2.1), because the call table has recorded the end of its call.
   */
  readonly #rejections = new BoundedCache<Rejection>(forwardingLimits.callsRemembered);

  constructor(parts: Omit<AnchoringParts, 'unanswered' | 'forks'>, waiting: Waiting) {
    const { options, releases } = parts;
    this.#queue = waiting.queueOf(mediaWait);
    this.unanswered = new UnansweredOffers(options, releases);
    this.#parts = {
      ...parts,
      unanswered: this.unanswered,
      forks: new ForkMemory(options.counters, parts.changes),
    };
  }

  request(request: SipRequest): Outcome<SipRequest> {
    // Such a BYE comes here again once its dialog has been found.
    if (request.rejectionWithoutDialog !== undefined) return request;
    const { message } = request;
    const anchorer = this.#anchorerOf(request);
    if (anchorer === undefined) return this.#pass(request);
    const answer =
      request.sender === undefined ? undefined : this.#rejections.peek(nameOf(message));
    if (answer !== undefined && message.method === 'INVITE') return { kind: 'answer', answer };
    return {
      kind: 'wait',
      start: (resume) => anchorer((result) => resume(this.#outcomeOf(request, result))),
      otherwise: () => {
        this.#parts.options.counters.count('media_limits', 'waiting');
        return { kind: 'answer', answer: queueFull };
      },
    };
  }

  received(response: SipResponse): SipResponse {
    return responseWithSource(response, this.#parts.options);
  }

  response(response: SipMessage, forward: (response: SipMessage) => void, isStandIn = false): void {
    const { stamper, counters } = this.#parts.options;
    const { callId } = response;
    const queue = this.#queue;
    const again = (): void => this.response(response, forward, isStandIn);
    if (queue.has(callId) && queue.follow(callId, { message: response }, again)) return;
    const via = negotiating.has(response.cseqMethod) ? (response.topVia?.parameters ?? '') : '';
    const read = readAnchors([via], callId, stamper);
    const anchors = isStandIn ? read.map((it) => ({ ...it, isOneSided: true })) : read;
    if (anchors.length === 0) return forward(response);
    const drop = (): void => counters.count('sip_drops', mediaWait.dropReason);
    const leave = queue.hold(callId, { message: response }, drop);
    if (leave !== undefined)
      return this.#anchorResponse(response, anchors, (result) => leave(() => forward(result)));
    counters.count('media_limits', 'waiting');
    // The callee retransmits a 2xx, whereas an unchanged SDP would leave the call without audio.
    if (sdpOf(response) !== undefined) drop();
    else this.#anchorResponse(response, anchors, forward);
  }

  /** Returns the work for a request that has an offer or an answer, or whose response may have an offer. */
  #anchorerOf(request: SipRequest): Anchorer | undefined {
    const { method, toTag } = request.message;
    if (!negotiating.has(method)) return undefined;
    const sdp = sdpOf(request.message);
    if (toTag === undefined && !request.isStandIn)
      return method === 'INVITE' && this.#takesNewCalls()
        ? (done) => anchorCall(request, sdp, this.#parts, done)
        : undefined;
    const searches =
      sdp === undefined && method !== 'INVITE' ? [] : searchesOf(request, this.#parts);
    if (searches.length === 0) return undefined;
    return (done) => anchorInDialog(request, searches, { sdp, anchors: [] }, this.#parts, done);
  }

  #takesNewCalls(): boolean {
    const { engines } = this.#parts;
    if (!engines.isConfigured) return false;
    return true;
  }

  #pass(request: SipRequest): SipRequest {
    const { method, toTag } = request.message;
    if (method === 'BYE') releaseOnBye(request, this.#parts);
    else if (method === 'CANCEL' && toTag === undefined) releaseOnCancel(request, this.#parts);
    return request;
  }

  #outcomeOf(request: SipRequest, result: Anchored | Rejection): Outcome<SipRequest> {
    const { message, sender } = request;
    if ('status' in result) {
      if (sender !== undefined) this.#rejections.set(nameOf(message), result);
      return { kind: 'answer', answer: result };
    }
    const [first] = result.anchors;
    if (first === undefined) return request;
    return { ...request, media: this.#mediaOf(request, result, first) };
  }

  /** The result outlives the request in its transaction, so it must not refer to the receive buffer. */
  #mediaOf(
    request: SipRequest,
    { sdp, anchors }: Anchored,
    { engine, session }: Anchor,
  ): RequestMedia {
    const parts = this.#parts;
    const { stamper } = parts.options;
    const { callId, method, toTag } = request.message;
    const { isStandIn } = request;
    // A lost call that is offered again keeps the session that its Route names.
    const isNew = toTag === undefined && !isStandIn;
    const recorded = isNew ? [{ engine, session }] : anchorsOfRoutes(request, stamper);
    const inVia = anchorParameter(anchors, callId, stamper);
    const inRecordRoute = anchorParameter(recorded, callId, stamper);
    return {
      engine,
      finish(bytes, received) {
        const parsed = parseSipMessage(bytes);
        // Our headers have taken the request beyond the parser's limits.
        if (!parsed.ok) return bytes;
        const edits = new Edits(parsed.message);
        edits.insert(parsed.message.valueEnd(0), inVia);
        addToOwnRecordRoutes(edits, parsed.message, received, inRecordRoute);
        // The CANCEL and the ACK of an INVITE share its context.
        return sdp === undefined || received.method !== method
          ? edits.toBuffer()
          : withSdp(parsed.message, sdp, edits);
      },
      rejected(received, status) {
        if (received.method !== method) return;
        for (const anchor of anchors) {
          releaseOnFailure(received, status, anchor, parts);
          if (isStandIn) parts.unanswered.withdrawn(received, anchor);
        }
      },
    };
  }

  #anchorResponse(
    response: SipMessage,
    anchors: readonly Anchor[],
    done: (response: SipMessage) => void,
  ): void {
    const { status, cseqMethod } = response;
    for (const anchor of anchors) {
      if (anchor.isInitial || anchor.hasOffer) this.unanswered.responded(response, anchor);
      if (status >= 300) releaseOnFailure(response, status, anchor, this.#parts);
    }
    const [first] = anchors;
    if (first === undefined || status >= 300 || (cseqMethod !== 'INVITE' && !first.hasOffer))
      return done(response);
    const sdp = sdpOf(response);
    if (sdp !== undefined)
      return anchorResponse(response, sdp, anchors, this.#parts, (relayed) => {
        const edits = editsOfLoser(response, first, this.#parts);
        const parsed = parseSipMessage(withSdp(response, relayed, edits));
        done(parsed.ok ? parsed.message : response);
      });
    if (status >= 200) confirmEarlyAnswer(response, first, this.#parts, () => done(response));
    else done(response);
  }
}
