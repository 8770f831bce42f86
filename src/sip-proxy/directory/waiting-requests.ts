import type { Counters } from '../../base/counters.ts';
import { transactionLimits } from '../../sip/limits.ts';
import type { Assignment, SipMessage } from '../../sip/index.ts';
import type { Pending, SipRequest } from '../request.ts';
import type { Verdict } from '../stage.ts';

/** The requests of one transaction that are waiting for the result of a query to other peers. */
interface Waiting {
  readonly identities: string[];
  readonly followers: (() => void)[];
}

/** Holds requests while other peers are queried. The requests of one transaction continue in their order of arrival. */
export class WaitingRequests {
  readonly #counters: Counters;
  readonly #transactions = new Map<string, Waiting>();
  /** The number of requests that are waiting for the result of a query to other peers. */
  #held = 0;

  constructor(counters: Counters) {
    this.#counters = counters;
  }

  /**
   * Queues a request behind a running query for its transaction, so that it neither repeats the query nor overtakes the
   * earlier request. A retransmission of a waiting request is dropped.
   *
   * @returns Undefined if no request of the transaction is waiting.
   */
  follow(transaction: string, request: SipRequest): Verdict | Pending | undefined {
    const waiting = this.#transactions.get(transaction);
    if (waiting === undefined) return undefined;
    const identity = identityOf(request.message);
    if (waiting.identities.includes(identity)) {
      return { kind: 'drop', reason: 'retransmitted-while-asking' };
    }
    if (this.#held >= transactionLimits.asksMax) return { kind: 'drop', reason: 'too-many-asks' };
    return {
      kind: 'pending',
      wait: (decideAgain) => {
        this.#held++;
        waiting.identities.push(identity);
        waiting.followers.push(() => decideAgain(request));
      },
    };
  }

  /**
   * Returns whether so many requests are waiting that further ones must be routed without a query. A true result is
   * counted in the metrics.
   */
  isFull(): boolean {
    const isFull = this.#held >= transactionLimits.asksMax;
    if (isFull) this.#counters.count('sip_directory', 'too-many-asks');
    return isFull;
  }

  /**
   * Holds a request, so that later requests of its transaction queue behind it.
   *
   * @returns The function that releases them with the result of the query. Only its first call has an effect.
   */
  hold(
    message: SipMessage,
    transaction: string,
    decided: (known: Assignment | undefined) => void,
  ): (known: Assignment | undefined) => void {
    const waiting: Waiting = { identities: [identityOf(message)], followers: [] };
    this.#transactions.set(transaction, waiting);
    this.#held++;
    return (known) => {
      if (this.#transactions.get(transaction) !== waiting) return;
      this.#transactions.delete(transaction);
      this.#held -= 1 + waiting.followers.length;
      this.#counters.count('sip_directory', known === undefined ? 'unknown' : 'known');
      decided(known);
      for (const follower of waiting.followers) follower();
    };
  }
}

/** Returns a value that is equal for retransmissions and differs between forks of a request (RFC 3261 section 16.6). */
function identityOf({ method, topVia }: SipMessage): string {
  return `${method} ${topVia?.branch ?? ''}`;
}
