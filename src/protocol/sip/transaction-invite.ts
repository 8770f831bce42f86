import { sipTimers, serverTransactionLimits } from './limits.ts';

/**
 * The states of an INVITE server transaction (RFC 3261 section 17.2.1, RFC 6026 section 7.1). The machine also
 * retransmits 2xx responses, which RFC 3261 section 13.3.1.4 assigns to the UAS core.
 *
 * | state      | INVITE again     | 1xx  | 2xx        | 3xx-6xx     | ACK           | timer                           |
 * |------------|------------------|------|------------|-------------|---------------|---------------------------------|
 * | proceeding | resend, if any   | send | → accepted | → completed | ignore        | 200 ms: send 100; limit: expire |
 * | completed  | resend           |      |            |             | → confirmed   | G: resend; H: terminate         |
 * | confirmed  | ignore           |      |            |             | ignore        | I: terminate                    |
 * | accepted   | resend until ACK |      |            |             | deliver first | resend until ACK; L: terminate  |
 */
type InviteState = 'proceeding' | 'completed' | 'confirmed' | 'accepted' | 'terminated';

/** The action that a state machine requests from the transaction table. */
export type TransactionStep =
  /** Send or retransmit the last response. */
  | 'send'
  /** Send 100 Trying, because the application has not responded in time. */
  | 'send-trying'
  /** Give the ACK to the application. */
  | 'deliver-ack'
  /** Take no action: the request was a retransmission or came too late. */
  | 'absorb'
  /** The application has not sent a final response in time. */
  | 'expire'
  /** Remove the finished transaction. */
  | 'terminate'
  /** Remove the finished transaction, for which no ACK arrived. */
  | 'terminate-unacknowledged';

const transactionTimeoutMs = 64 * sipTimers.t1Ms;

/** The state machine of one INVITE server transaction. Times are in ms on the caller's clock. */
export class InviteMachine {
  readonly #isReliable: boolean;
  #state: InviteState = 'proceeding';
  #isAcknowledged = false;
  #hasAnswered = false;
  #retransmitAt: number;
  #retransmitIntervalMs: number = sipTimers.t1Ms;
  #endAt: number;

  /** @param isReliable whether the request arrived over a reliable transport */
  constructor(isReliable: boolean, now: number) {
    this.#isReliable = isReliable;
    this.#retransmitAt = now + serverTransactionLimits.tryingAfterMs;
    this.#endAt = now + serverTransactionLimits.inviteAnswerMsMax;
  }

  /** The time of the transaction's next retransmission or timeout, at which `onDue` must be called. */
  get dueAt(): number {
    return Math.min(this.#retransmitAt, this.#endAt);
  }

  /** Whether the transaction still has no final response. */
  get isUnanswered(): boolean {
    return this.#state === 'proceeding';
  }

  /** Whether the transaction has sent a 2xx that is not acknowledged yet. The call fails without its retransmissions. */
  get isAwaitingAck(): boolean {
    return this.#state === 'accepted' && !this.#isAcknowledged;
  }

  /** Handles a retransmitted INVITE. */
  onRequest(): TransactionStep {
    switch (this.#state) {
      case 'proceeding':
        return this.#hasAnswered ? 'send' : 'absorb';
      case 'completed':
        return 'send';
      case 'accepted':
        return this.#isAcknowledged ? 'absorb' : 'send';
      case 'confirmed':
      case 'terminated':
        return 'absorb';
    }
  }

  /**
   * Handles a response from the application. The caller stores the response and sends it afterwards.
   * @throws {Error} if a final response was already sent, which is a bug in the caller
   */
  onResponse(status: number, now: number): TransactionStep {
    if (this.#state !== 'proceeding') {
      throw new Error('The INVITE already has a final response');
    }
    this.#hasAnswered = true;
    this.#retransmitAt = Infinity;
    if (status >= 200) {
      this.#endAt = now + transactionTimeoutMs;
      this.#state = status < 300 ? 'accepted' : 'completed';
      // A 2xx is retransmitted over any transport, since it is acknowledged end to end.
      if (status < 300 || !this.#isReliable) {
        this.#retransmitAt = now + this.#retransmitIntervalMs;
      }
    }
    return 'send';
  }

  /** Handles an ACK that was matched by branch or, for a 2xx, by dialog. */
  onAck(now: number): TransactionStep {
    if (this.#state === 'completed') {
      this.#state = 'confirmed';
      this.#retransmitAt = Infinity;
      this.#endAt = now + (this.#isReliable ? 0 : sipTimers.t4Ms);
      return 'absorb';
    }
    if (this.#state === 'accepted' && !this.#isAcknowledged) {
      this.#isAcknowledged = true;
      this.#retransmitAt = Infinity;
      return 'deliver-ack';
    }
    return 'absorb';
  }

  /** Handles the timer set for `dueAt`. */
  onDue(now: number): TransactionStep {
    if (now >= this.#endAt) {
      return this.#end(now);
    }
    if (now < this.#retransmitAt) {
      return 'absorb';
    }
    if (this.#state === 'proceeding') {
      this.#retransmitAt = Infinity;
      return 'send-trying';
    }
    this.#retransmitIntervalMs = Math.min(2 * this.#retransmitIntervalMs, sipTimers.t2Ms);
    this.#retransmitAt = now + this.#retransmitIntervalMs;
    return 'send';
  }

  #end(now: number): TransactionStep {
    if (this.#state === 'proceeding') {
      // On `expire`, the transaction table sends 408 immediately. This deadline ends the transaction even if no 408 is
      // sent.
      this.#endAt = now + transactionTimeoutMs;
      this.#retransmitAt = Infinity;
      return 'expire';
    }
    const wasAcknowledged = this.#state === 'confirmed' || this.#isAcknowledged;
    this.#state = 'terminated';
    this.#retransmitAt = Infinity;
    this.#endAt = Infinity;
    return wasAcknowledged ? 'terminate' : 'terminate-unacknowledged';
  }
}
