import { sipTimers } from './limits.ts';
import type { TransactionStep } from './transaction-invite.ts';

/**
 * The states of a non-INVITE server transaction (RFC 3261 section 17.2.2).
 *
 * | state      | request again | respond 1xx  | respond 2xx-6xx | timer            |
 * |------------|---------------|--------------|-----------------|------------------|
 * | trying     | ignore        | → proceeding | → completed     | 64·T1: terminate |
 * | proceeding | resend        | send         | → completed     | 64·T1: terminate |
 * | completed  | resend        |              |                 | J: terminate     |
 *
 * A request without a final response ends silently after 64·T1. The client has given up by then, so a 408 would come
 * too late (RFC 4320 section 4.2).
 */
type NonInviteState = 'trying' | 'proceeding' | 'completed' | 'terminated';

const transactionTimeoutMs = 64 * sipTimers.t1Ms;

/** The state machine of one non-INVITE server transaction. Times are in ms on the caller's clock. */
export class NonInviteMachine {
  readonly #isReliable: boolean;
  #state: NonInviteState = 'trying';
  #endAt: number;

  /** @param isReliable whether the request arrived over a reliable transport */
  constructor(isReliable: boolean, now: number) {
    this.#isReliable = isReliable;
    this.#endAt = now + transactionTimeoutMs;
  }

  /** The time of the transaction's next timeout, at which `onDue` must be called. */
  get dueAt(): number {
    return this.#endAt;
  }

  /** Whether the transaction still has no final response. */
  get isUnanswered(): boolean {
    return this.#state === 'trying' || this.#state === 'proceeding';
  }

  /** Handles a retransmitted request. */
  onRequest(): TransactionStep {
    return this.#state === 'proceeding' || this.#state === 'completed' ? 'send' : 'absorb';
  }

  /**
   * Handles a response from the application. The caller stores the response and sends it afterwards.
   * @throws {Error} if a final response was already sent, which is a bug in the caller
   */
  onResponse(status: number, now: number): TransactionStep {
    if (!this.isUnanswered) {
      throw new Error('The request already has a final response');
    }
    if (status < 200) {
      this.#state = 'proceeding';
    } else {
      this.#state = 'completed';
      this.#endAt = now + (this.#isReliable ? 0 : transactionTimeoutMs);
    }
    return 'send';
  }

  /** An ACK never belongs to a non-INVITE transaction. */
  onAck(): TransactionStep {
    return 'absorb';
  }

  /** Handles the timer set for `dueAt`. */
  onDue(now: number): TransactionStep {
    if (now < this.#endAt) {
      return 'absorb';
    }
    const step = this.isUnanswered ? 'expire' : 'terminate';
    this.#state = 'terminated';
    this.#endAt = Infinity;
    return step;
  }
}
