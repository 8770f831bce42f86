import {
  dialogName,
  hash64,
  type ResponseParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { sipTimers, transactionLimits } from '../../../protocol/sip/limits.ts';
import { hasField, type Field } from '../messages/content.ts';
import { applicationLimits } from '../limits.ts';
import { hasTag, requires, supports, withoutTag, withTag } from '../messages/option-tags.ts';

export interface ReliableResponsesOptions {
  readonly invite: SipMessage;
  /** Passes a response to the INVITE's server transaction. */
  readonly send: (response: ResponseParts) => void;
  /** Returns our Contact, without which the caller cannot send a PRACK. */
  readonly contact: () => Field;
  /** Starts a one-shot timer and returns a function that cancels it. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
  /** Called if the caller never acknowledges a response. */
  readonly timedOut: () => void;
  readonly count: (reason: string) => void;
}

/** The reliable responses of one early dialog. A bridge has one for each fork of the callee. */
interface Sequence {
  /** The RSeq of the first response in `queue`. */
  rseq: number;
  /** The response that awaits its PRACK, followed by those that may not be sent before it is acknowledged. */
  readonly queue: ResponseParts[];
  hasSentSdp: boolean;
  stopTimer?: () => void;
}

/**
 * Sends the provisional responses to one initial INVITE, reliably if the caller requires it, or if the caller supports it
 * and the response has `Require: 100rel` (RFC 3262 section 3). A response with its own RSeq is sent unchanged, because
 * the module then handles the PRACK itself.
 */
export class ReliableResponses {
  readonly #options: ReliableResponsesOptions;
  /** The sequences, by the id of their early dialog. */
  readonly #sequences = new Map<string, Sequence>();
  /** A 2xx that waits for the PRACK of a response with SDP. */
  #held: ResponseParts | undefined;

  constructor(options: ReliableResponsesOptions) {
    this.#options = options;
  }

  /** Returns the id of the early dialog that a response with this To tag creates. */
  dialogOf(toTag = ''): string {
    const { invite } = this.#options;
    return dialogName(invite.header('Call-ID') ?? '', toTag, invite.fromTag ?? '');
  }

  /** Sends a response now, or after the PRACKs that must precede it. The response must have a `toTag`. */
  send(response: ResponseParts): void {
    const { invite, send } = this.#options;
    const { status, headers = [] } = response;
    if (status >= 200) return this.#sendFinal(response);
    if (status === 100 || hasField(headers, 'rseq')) return send(response);
    const isRequired = requires(invite, '100rel');
    const isWanted =
      isRequired || (hasTag(headers, 'Require', '100rel') && supports(invite, '100rel'));
    if (isWanted && this.#enqueue(response)) return;
    if (!isRequired) send({ ...response, headers: withoutTag(headers, 'Require', '100rel') });
  }

  /** Returns false if the response cannot be sent reliably. */
  #enqueue(response: ResponseParts): boolean {
    const id = this.dialogOf(response.toTag);
    const sequence = this.#sequences.get(id) ?? {
      rseq: firstRseq(id),
      queue: [],
      hasSentSdp: false,
    };
    sequence.hasSentSdp ||= hasBody(response);
    // If the INVITE had no offer, the first reliable response must have one (RFC 3262 section 5).
    if (this.#options.invite.body.length === 0 && !sequence.hasSentSdp) return false;
    if (sequence.queue.length >= applicationLimits.earlyResponsesMax) {
      this.#options.count('early-response-limit');
      return true;
    }
    this.#sequences.set(id, sequence);
    if (sequence.queue.push(response) === 1) this.#transmit(sequence);
    return true;
  }

  #sendFinal(response: ResponseParts): void {
    const mayWait = response.status < 300 && this.#sequences.size > 0;
    const queue = mayWait ? this.#sequences.get(this.dialogOf(response.toTag))?.queue : undefined;
    this.#held = response;
    if (queue?.some(hasBody) !== true) this.release();
  }

  /** Sends a 2xx that is still waiting for a PRACK. Returns false if there is none. */
  release(): boolean {
    const held = this.#held;
    if (held === undefined) return false;
    this.stop();
    this.#options.send(held);
    return true;
  }

  stop(): void {
    this.#held = undefined;
    for (const { stopTimer } of this.#sequences.values()) stopTimer?.();
    this.#sequences.clear();
  }

  /** Returns whether the peer has sent reliable responses in an early dialog. */
  has(dialog: string): boolean {
    return this.#sequences.has(dialog);
  }

  /** Returns whether a PRACK's RAck names the response that awaits it. */
  matches(dialog: string, prack: SipMessage): boolean {
    const { rseq, queue = [] } = this.#sequences.get(dialog) ?? {};
    const rack = (prack.header('RAck') ?? '').trim().split(/\s+/).join(' ');
    return queue.length > 0 && rack === `${rseq} ${this.#options.invite.cseqNumber} INVITE`;
  }

  /** Stops retransmitting a response whose PRACK has arrived but is still being processed. */
  pause(dialog: string): void {
    this.#sequences.get(dialog)?.stopTimer?.();
  }

  /** Drops the responses of an early dialog that has ended. */
  abandon(dialog: string): void {
    this.pause(dialog);
    this.#sequences.delete(dialog);
  }

  /** Continues with the next response after a matching PRACK. */
  acknowledge(dialog: string): void {
    const sequence = this.#sequences.get(dialog);
    if (sequence === undefined) return;
    sequence.stopTimer?.();
    sequence.queue.shift();
    sequence.rseq++;
    if (this.#held !== undefined) this.#sendFinal(this.#held);
    if (this.#sequences.has(dialog)) this.#transmit(sequence);
  }

  #transmit(sequence: Sequence, elapsedMs = 0): void {
    const { send, after, contact, timedOut } = this.#options;
    const [response] = sequence.queue;
    if (response === undefined) return;
    const headers = withTag(response.headers ?? [], 'Require', '100rel');
    const own = hasField(headers, 'contact') ? [] : [contact()];
    // The interval starts at T1 and doubles without a cap.
    const nextMs = Math.min(2 * elapsedMs + sipTimers.t1Ms, transactionLimits.timeoutMs);
    sequence.stopTimer = after(nextMs - elapsedMs, () => {
      if (nextMs < transactionLimits.timeoutMs) this.#transmit(sequence, nextMs);
      else timedOut();
    });
    send({ ...response, headers: [...own, ...headers, ['RSeq', String(sequence.rseq)]] });
  }
}

function hasBody({ body }: ResponseParts): boolean {
  return (body?.length ?? 0) > 0;
}

/** The first RSeq must be unpredictable and below 2**31. The dialog id is a hash of random tags. */
function firstRseq(dialog: string): number {
  return 1 + (Buffer.from(hash64(dialog)).readUInt32BE() % 2 ** 30);
}
