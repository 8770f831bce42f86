import { BoundedCache } from '../../base/bounded-cache.ts';
import type { Counters } from '../../base/counters.ts';
import { mediaLimits } from '../../media/limits.ts';
import type { Session } from '../../media/session.ts';
import type { SipMessage } from '../../sip/index.ts';
import { partyOf } from './anchor.ts';

/** `offer` is the caller's SDP, `early` that of one callee's provisional response, and `sent` the latest one that the caller has got. */
type Kind = 'offer' | 'early' | 'sent';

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

  constructor(counters: Counters) {
    this.#counters = counters;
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
    const wasReliable = former?.party === party && former.isReliable;
    this.#callees.set(keyOf('sent', response, session), {
      party,
      isFinal: response.status >= 200,
      isReliable: wasReliable || response.header('rseq') !== undefined,
    });
  }

  calleeOf(response: SipMessage, session: Session): Callee | undefined {
    return this.#callees.get(keyOf('sent', response, session));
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
}

function keyOf(kind: Kind, { callId, toTag }: SipMessage, { id }: Session): string {
  return `${kind} ${id} ${kind === 'early' ? partyOf(toTag) : ''} ${callId}`;
}
