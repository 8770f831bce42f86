import { BoundedCache } from '../../base/bounded-cache.ts';
import type { Counters } from '../../base/counters.ts';
import { mediaLimits } from '../../media/limits.ts';
import type { Session } from '../../media/session.ts';
import type { SipMessage } from '../../sip/index.ts';
import { partyOf } from './anchor.ts';

/** `offer` is the caller's SDP, `early` that of one callee's provisional response, and `sent` the latest one that the caller has got. */
type Kind = 'offer' | 'early' | 'sent';

/**
 * The SDP bodies of recent INVITEs at their ingress peer. They are needed only if several callees respond to one INVITE,
 * because the engine holds one callee at a time.
 */
export class ForkMemory {
  readonly #bodies = new BoundedCache<string>(mediaLimits.forkBodiesMax);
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
}

function keyOf(kind: Kind, { callId, toTag }: SipMessage, { id }: Session): string {
  return `${kind} ${id} ${kind === 'early' ? partyOf(toTag) : ''} ${callId}`;
}
