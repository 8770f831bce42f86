import type { EmbeddedSipRequest, EmbeddedSipResponse } from '../index.ts';
import { demoLimits } from './limits.ts';
import { plainSipUri } from './name-address.ts';
import type { DemoWorld } from './world.ts';

/** Sends a response with the headers that all responses of the demo carry. */
export type Reply = (request: EmbeddedSipRequest, response: EmbeddedSipResponse) => void;

interface RingingCall {
  readonly request: EmbeddedSipRequest;
  readonly toTag: string;
  /** The RSeq of a reliable 180 that is still waiting for its PRACK. */
  rseq: number | undefined;
  /** True once the call has rung long enough to be answered. */
  isDue: boolean;
  readonly cancelTimers: (() => void)[];
  readonly over: (isAnswered: boolean) => void;
}

/**
 * Handles calls while they ring. The module tracks these early dialogs itself, because the peer stores a dialog only
 * after `accept`.
 */
export class RingingCalls {
  readonly #world: DemoWorld;
  readonly #reply: Reply;
  readonly #calls = new Map<string, RingingCall>();

  constructor(world: DemoWorld, reply: Reply) {
    this.#world = world;
    this.#reply = reply;
  }

  /**
   * Sends 180 and lets the call ring. Resolves with true if the call should be answered, or false if it has been
   * rejected or cancelled. A call to the user `ring` is never answered.
   */
  ring(request: EmbeddedSipRequest): Promise<boolean> {
    const toTag = this.#world.newId();
    const isReliable = request.headers('Require').some((tag) => tag.toLowerCase() === '100rel');
    // RFC 3262 section 3: the first RSeq is random, above 0 and below 2**31.
    const rseq = isReliable ? 1 + Number.parseInt(toTag.slice(0, 7), 16) : undefined;
    const { promise, resolve: over } = Promise.withResolvers<boolean>();
    const call = { request, toTag, rseq, isDue: false, cancelTimers: [], over };
    this.#calls.set(keyOf(request, toTag), call);
    request.onCancel(() => this.#reject(call, 487));
    this.#announce(call, demoLimits.reliableRepeatMs);
    if (request.user === 'ring') {
      this.#later(call, demoLimits.ringMs, () => this.#reject(call, 480));
    } else {
      this.#later(call, demoLimits.answerDelayMs, () => {
        call.isDue = true;
        this.#answerWhenDue(call);
      });
    }
    return promise;
  }

  /** Returns whether the request belongs to the early dialog of a ringing call. */
  has(request: EmbeddedSipRequest): boolean {
    return this.#find(request) !== undefined;
  }

  /**
   * Handles PRACK, BYE, INVITE and UPDATE in an early dialog. Returns false, without responding, for any other request.
   */
  serve(request: EmbeddedSipRequest): boolean {
    const call = this.#find(request);
    if (call === undefined) return false;
    switch (request.method) {
      case 'PRACK':
        this.#acknowledge(call, request);
        return true;
      case 'BYE':
        // A BYE in an early dialog also terminates the INVITE (RFC 3261 section 15.1.2).
        this.#reject(call, 487);
        this.#reply(request, { status: 200 });
        return true;
      case 'INVITE':
      case 'UPDATE': {
        // RFC 3261 section 14.2 and RFC 3311 section 5.2: the offer of the first INVITE has no answer yet.
        const hasPendingOffer = request.method === 'INVITE' || request.body.length > 0;
        const rejection = { status: 500, headers: [['Retry-After', '1']] } as const;
        this.#reply(
          request,
          hasPendingOffer ? rejection : { status: 200, headers: [contactOf(request)] },
        );
        return true;
      }
      default:
        return false;
    }
  }

  /** Cancels all timers and drops all ringing calls. */
  stop(): void {
    for (const call of this.#calls.values()) this.#forget(call, false);
  }

  /** Sends the 180, and retransmits a reliable one until its PRACK arrives (RFC 3262 section 3). */
  #announce(call: RingingCall, repeatMs: number): void {
    const { request, toTag, rseq } = call;
    const headers: [string, string][] = [contactOf(request)];
    if (rseq !== undefined) headers.push(['Require', '100rel'], ['RSeq', String(rseq)]);
    this.#reply(request, { status: 180, toTag, headers });
    if (rseq === undefined) return;
    this.#later(call, repeatMs, () => {
      if (call.rseq === undefined) return;
      if (repeatMs >= demoLimits.reliableRepeatMsMax) this.#reject(call, 504);
      else this.#announce(call, 2 * repeatMs);
    });
  }

  #acknowledge(call: RingingCall, request: EmbeddedSipRequest): void {
    const sequence = Number.parseInt(call.request.header('CSeq') ?? '', 10);
    const acknowledged = (request.header('RAck') ?? '').trim().split(/\s+/).join(' ');
    if (call.rseq === undefined || acknowledged !== `${call.rseq} ${sequence} INVITE`) {
      this.#reply(request, { status: 481 });
      return;
    }
    call.rseq = undefined;
    this.#reply(request, { status: 200 });
    this.#answerWhenDue(call);
  }

  /**
   * After a reliable 180, the 200 waits for the PRACK. Otherwise it could overtake the 180 on a path through other
   * peers.
   */
  #answerWhenDue(call: RingingCall): void {
    if (call.isDue && call.rseq === undefined) this.#forget(call, true);
  }

  #reject(call: RingingCall, status: number): void {
    this.#forget(call, false);
    this.#reply(call.request, { status, toTag: call.toTag });
  }

  #find(request: EmbeddedSipRequest): RingingCall | undefined {
    return this.#calls.get(keyOf(request, request.toTag ?? ''));
  }

  #later(call: RingingCall, delayMs: number, action: () => void): void {
    call.cancelTimers.push(this.#world.schedule(delayMs, action));
  }

  #forget(call: RingingCall, isAnswered: boolean): void {
    for (const cancel of call.cancelTimers) cancel();
    this.#calls.delete(keyOf(call.request, call.toTag));
    call.over(isAnswered);
  }
}

function keyOf({ callId, fromTag }: EmbeddedSipRequest, toTag: string): string {
  return [callId, fromTag, toTag].join('\n');
}

/** Builds the Contact from the Request-URI, so that it has the cluster's address rather than this peer's. */
function contactOf(request: EmbeddedSipRequest): [name: string, value: string] {
  return ['Contact', `<${plainSipUri(request.requestUri)}>`];
}
