import { BoundedCache, own } from '../../../base/bounded-cache.ts';
import { Timer } from '../../../base/timer.ts';
import type { Engine } from '../../media/engine.ts';
import { mediaLimits } from '../../media/limits.ts';
import type { Releases } from '../../media/releases.ts';
import { isConfirmed, isOrphan, type Session, type SessionState } from '../../media/session.ts';
import { hash64, isChallenge, type SipMessage } from '../../../protocol/sip/index.ts';
import { peersOf } from '../../../cluster/view/index.ts';
import type { PipelineOptions } from '../ports.ts';
import type { Anchor } from './anchor.ts';

interface Offer {
  readonly callId: string;
  readonly session: Session;
  readonly isInitial: boolean;
  /** The engines that have got the offer from this peer. */
  readonly engines: Set<Engine>;
  readonly dueMs: number;
}

/**
 * Releases the sessions that no SIP message will end: that of a request which gets no response, and that at an engine
 * which was given up but has executed the offer after all. If this peer dies, the engine's own timeouts apply.
 */
export class UnansweredOffers {
  readonly #options: PipelineOptions;
  readonly #releases: Releases;
  /** The offers by {@link nameOf}, oldest first. */
  readonly #offers = new Map<string, Offer>();
  /** The engine in the Via of the responses to each recent offer. */
  readonly #responded = new BoundedCache<string | false>(mediaLimits.unansweredMax);
  readonly #timer: Timer;

  constructor(options: PipelineOptions, releases: Releases) {
    this.#options = options;
    this.#releases = releases;
    this.#timer = new Timer(options, () => this.#expire());
  }

  offered(request: SipMessage, session: Session, engine: Engine): void {
    const name = nameOf(request, session);
    const known = this.#offers.get(name);
    if (known !== undefined) return void known.engines.add(engine);
    const [callId, isInitial] = [own(request.callId), request.toTag === undefined];
    this.#watch(name, { callId, session, isInitial, engines: new Set([engine]) });
  }

  /** Observes a response. After a final one, a late copy of the request may create the session again, and gets a new timeout. */
  responded(response: SipMessage, { session, engine }: Anchor): void {
    const name = nameOf(response, session);
    // A 2xx without SDP leaves no mark at the engine, so its session must count as in use.
    const isInUse = response.status < 200 || (response.status < 300 && response.body.length === 0);
    this.#responded.set(name, isInUse && own(engine));
    const offer = this.#offers.get(name);
    if (offer === undefined || response.status < 200) return;
    this.#offers.delete(name);
    this.#release(offer, engine);
    // The release may overtake the offer at a slow engine, so it is repeated. After a challenge, the call may go there.
    const engines = new Set([...offer.engines].filter((it) => it.name !== engine));
    if (engines.size > 0 && !isChallenge(response.status))
      this.#watch(hash64(`${name} given up`), { ...offer, engines });
  }

  /** Stops watching a peer's own offer that it has rejected and released. The timeout could hit the next offer of the repair. */
  withdrawn(request: SipMessage, { session, engine }: Anchor): void {
    const engines = this.#offers.get(nameOf(request, session))?.engines;
    for (const each of engines ?? []) if (each.name === engine) engines?.delete(each);
  }

  /** Answers another peer's query for the engine at which an offer rings. */
  engineOf(name: string): string | undefined {
    const engine = this.#responded.peek(name);
    return engine === false ? undefined : engine;
  }

  stop(): void {
    this.#timer.stop();
  }

  #watch(name: string, offer: Omit<Offer, 'dueMs'>): void {
    const { now, counters } = this.#options;
    if (this.#offers.size >= mediaLimits.unansweredMax)
      return counters.count('media_limits', 'unanswered');
    const dueMs = now() + mediaLimits.unansweredMs;
    if (!this.#offers.has(name)) this.#offers.set(name, { ...offer, dueMs });
    this.#timer.noLaterThan(dueMs);
  }

  #expire(): void {
    for (const [name, offer] of this.#offers) {
      if (offer.dueMs > this.#options.now()) return this.#timer.set(offer.dueMs);
      this.#offers.delete(name);
      this.#check(name, offer);
    }
  }

  /** The responses may pass another peer, which has forwarded an earlier copy. In doubt, the session stays. */
  #check(name: string, offer: Offer): void {
    const { view, ports } = this.#options;
    const others = peersOf(view()).filter((peer) => peer !== view().self);
    const engine = this.engineOf(name);
    if (engine !== undefined || others.length === 0) return this.#release(offer, engine);
    ports.query(others, { kind: 'find-offer', offer: name }, (found, unanswered = []) => {
      if (unanswered.length === 0) this.#release(offer, found?.instance);
    });
  }

  #release({ callId, session, isInitial, engines }: Offer, inUse: string | undefined): void {
    const released = (): void => this.#options.counters.count('media_sessions', 'abandoned');
    const isDue = (state: SessionState): boolean =>
      isInitial ? !isConfirmed(state) : isOrphan(state);
    for (const engine of engines)
      if (engine.name !== inUse)
        this.#releases.releaseAt(engine, { callId, session }, { isDue, released });
  }
}

/** Returns a name that a request and its responses share. */
function nameOf({ callId, cseqNumber, fromTag = '' }: SipMessage, { id }: Session): string {
  return hash64(`${id} ${cseqNumber} ${fromTag} ${callId}`);
}
