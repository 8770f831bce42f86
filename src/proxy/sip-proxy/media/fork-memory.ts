import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { Counters } from '../../../base/counters.ts';
import { mediaLimits } from '../../media/limits.ts';
import type { SessionChanges } from '../../media/session-changes.ts';
import type { Session } from '../../media/session.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { partyOf } from './anchor.ts';

/**
 * `offer` is the caller's SDP, and `keys` the engine's version of it if that has SRTP keys. `early` is the SDP of one
 * callee's provisional response, and `sent` the latest one that the caller has got.
 */
type Kind = 'offer' | 'keys' | 'early' | 'sent';

/** The callee whose media a session carries, and its latest response that has counted. */
export interface Callee {
  readonly party: string;
  readonly isFinal: boolean;
  /** Whether a provisional response of this callee was reliable (RFC 3262). */
  readonly isReliable: boolean;
}

/**
 * The callees and SDP bodies of recent INVITEs at their ingress peer, which all responses pass. They are needed only if
 * several callees respond to one INVITE, because the engine holds one callee at a time.
 */
export class ForkMemory {
  readonly #bodies = new BoundedCache<string>(mediaLimits.forkBodiesMax);
  readonly #callees = new BoundedCache<Callee>(mediaLimits.unansweredMax);
  readonly #counters: Counters;

  readonly #changes: SessionChanges;

  constructor(counters: Counters, changes: SessionChanges) {
    this.#counters = counters;
    this.#changes = changes;
  }

  keep(kind: Kind, message: SipMessage, session: Session, sdp: string): void {
    if (sdp.length > mediaLimits.forkBodyBytesMax)
      this.#counters.count('media_limits', 'fork-body');
    else this.#bodies.set(keyOf(kind, message, session), sdp);
  }

  recall(kind: Kind, message: SipMessage, session: Session): string | undefined {
    return this.#bodies.get(keyOf(kind, message, session));
  }

  /** Records that the session now carries the media of the sender of a response. */
  choose(response: SipMessage, session: Session): void {
    const party = partyOf(response.toTag);
    const former = this.calleeOf(response, session);
    if (former !== undefined && former.party !== party)
      this.#share(response, session, party, false);
    this.follow(response, session, response.status >= 200);
    const wasReliable = former?.party === party && former.isReliable;
    this.#callees.set(keyOf('sent', response, session), {
      party,
      isFinal: response.status >= 200,
      isReliable: wasReliable || response.header('rseq') !== undefined,
    });
  }

  /** Records that the callee of a message now has the media, if its call has forked and still rings. Any peer may see an UPDATE. */
  follow(message: SipMessage, session: Session, isFinal: boolean): void {
    if (this.#changes.of({ callId: message.callId, session })?.fork?.isFinal === false)
      this.#share(message, session, calleeIn(message, session), isFinal);
  }

  calleeOf(response: SipMessage, session: Session): Callee | undefined {
    const known = this.#callees.get(keyOf('sent', response, session));
    return known && { ...known, ...this.#changes.of({ callId: response.callId, session })?.fork };
  }

  /** Whether the session carries the media of another callee than the sender of a response. */
  hasOtherCallee(response: SipMessage, session: Session): boolean {
    const callee = this.calleeOf(response, session);
    return callee !== undefined && callee.party !== partyOf(response.toTag);
  }

  /** The first 2xx keeps the media, because a caller ends the dialog of any further one (RFC 3261 section 13.2.2.4). */
  hasLost(response: SipMessage, session: Session): boolean {
    const isAnswered = this.calleeOf(response, session)?.isFinal === true;
    return isAnswered && (response.status < 200 || this.hasOtherCallee(response, session));
  }

  /** Records that another callee has responded after the answer. */
  lost(response: SipMessage, session: Session): void {
    const winner = this.calleeOf(response, session)?.party;
    if (winner !== undefined && winner !== partyOf(response.toTag))
      this.#share(response, session, winner, true);
  }

  /** Whether a message belongs to the dialog of another callee than the one that the peers know the session to carry. */
  isOfOtherFork(message: SipMessage, session: Session): boolean {
    const party = this.#changes.of({ callId: message.callId, session })?.fork?.party;
    return party !== undefined && party !== calleeIn(message, session);
  }

  #share({ callId }: SipMessage, session: Session, party: string, isFinal: boolean): void {
    this.#changes.add({ callId, session }, { fork: { party, isFinal } });
  }
}

function calleeIn({ fromTag, toTag }: SipMessage, { caller }: Session): string {
  return partyOf(partyOf(fromTag) === caller ? toTag : fromTag);
}

function keyOf(kind: Kind, { callId, toTag }: SipMessage, { id }: Session): string {
  return `${kind} ${id} ${kind === 'early' ? partyOf(toTag) : ''} ${callId}`;
}
