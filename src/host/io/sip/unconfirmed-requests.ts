import { parseSipMessage } from '../../../protocol/sip/index.ts';
import type { TransportContext } from './transport-context.ts';

/** A message for an outgoing connection. */
export interface PendingMessage {
  readonly message: Buffer;
  readonly failed: () => void;
  /** Set once the message has been lost with one connection. It is not sent a third time. */
  readonly isResent?: boolean;
  /** Set once the server has rejected a certificate that does not allow client authentication. */
  readonly isAnonymous?: boolean;
}

interface Written {
  readonly request: PendingMessage;
  readonly writtenMs: number;
  transaction: string | undefined;
}

/**
 * The requests on one outgoing connection that may not have arrived. A successful write proves only that the kernel has
 * the bytes, and SIP servers do not retransmit over a reliable transport (RFC 3261 section 17.1.2.2).
 *
 * A response confirms its request and all earlier ones, because TCP delivers in order. A request also counts as
 * delivered once the connection has outlived it by `unconfirmedMs`.
 */
export class UnconfirmedRequests {
  readonly #context: Pick<TransportContext, 'limits' | 'now' | 'counters'>;
  readonly #written: Written[] = [];

  constructor(context: Pick<TransportContext, 'limits' | 'now' | 'counters'>) {
    this.#context = context;
  }

  add(request: PendingMessage): void {
    const { limits, now, counters } = this.#context;
    this.#forgetOlderThan(limits.unconfirmedMs);
    if (this.#written.length >= limits.unconfirmedRequestsMax) {
      this.#written.shift();
      counters.count('sip_resends', 'limit');
    }
    this.#written.push({ request, writtenMs: now(), transaction: undefined });
  }

  /** Takes note of a message that arrived on the connection. */
  received(message: Buffer): void {
    if (this.#written.length === 0 || message.toString('latin1', 0, 4) !== 'SIP/') return;
    const transaction = transactionOf(message);
    const at = this.#written.findIndex(
      (written) => (written.transaction ??= transactionOf(written.request.message)) === transaction,
    );
    this.#written.splice(0, at + 1);
  }

  /** Removes and returns the unconfirmed requests that were written within the last `ageMs`, oldest first. */
  take(ageMs: number): PendingMessage[] {
    this.#forgetOlderThan(ageMs);
    return this.#written.splice(0).map(({ request }) => request);
  }

  #forgetOlderThan(ageMs: number): void {
    const oldestMs = this.#context.now() - ageMs;
    while ((this.#written[0]?.writtenMs ?? Infinity) < oldestMs) this.#written.shift();
  }
}

/** A CANCEL has the branch of its INVITE, so the method is part of the name (RFC 3261 section 17.1.3). */
function transactionOf(bytes: Buffer): string {
  const parsed = parseSipMessage(bytes);
  return parsed.ok ? `${parsed.message.cseqMethod} ${parsed.message.topVia?.branch ?? ''}` : '';
}
