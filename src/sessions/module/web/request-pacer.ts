import type { Clock } from '../../../base/clock.ts';
import { applicationLimits } from '../limits.ts';

export interface TurnClock extends Clock {
  /** Calls back after the pending I/O, without the millisecond that a timer takes. */
  readonly atTurnEnd: (callback: () => void) => void;
}

/**
 * Keeps sessions that call each other in a loop from stopping the peer's calls. Requests start in batches, between which
 * the peer reads its sockets. A loop that branches would refill each free place, so the limit bars all requests for a while.
 */
export class RequestPacer {
  readonly #clock: TurnClock;
  readonly #waiting: (() => void)[] = [];
  #barredUntilMs = -Infinity;

  constructor(clock: TurnClock) {
    this.#clock = clock;
  }

  /** Returns whether a further request may begin, given the number of open ones. */
  admits(openCount: number): boolean {
    if (openCount >= applicationLimits.internalRequestsMax) this.#bar();
    return !this.#isBarred;
  }

  /** Resolves in a later turn of the event loop, in the order of the calls. */
  turn(): Promise<void> {
    if (this.#waiting.length === 0) this.#clock.atTurnEnd(() => this.#startBatch());
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  get #isBarred(): boolean {
    return this.#clock.now() < this.#barredUntilMs;
  }

  #bar(): void {
    this.#barredUntilMs = this.#clock.now() + applicationLimits.internalBarMs;
  }

  #startBatch(): void {
    // The bar must outlast the requests that were admitted before it.
    if (this.#isBarred) this.#bar();
    for (const start of this.#waiting.splice(0, applicationLimits.startsPerTurn)) start();
    if (this.#waiting.length > 0)
      this.#clock.schedule(this.#clock.now() + 1, () => this.#startBatch());
  }
}
