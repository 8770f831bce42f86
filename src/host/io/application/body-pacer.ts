import type { Clock } from '../../../base/clock.ts';
import { applicationLimits } from '../../../sessions/module/limits.ts';
import type { Pace, Paces } from '../../../sessions/module/web/embedded-body.ts';

/**
 * Keeps the streamed bodies of a module from holding the event loop.
 *
 * A producer and a reader that are always ready pass their chunks through promises, so the peer would read no socket
 * until the body has ended. Each body therefore gets a share of each turn of the event loop. A body that has used its
 * share joins a queue, which is served for a limited time in each turn. A short response or an event stream stays within
 * its share, so it never waits behind the downloads.
 */
export class BodyPacer implements Paces {
  readonly #now: Clock['now'];
  readonly #inNextTurn: (callback: () => void) => void;
  readonly #waiting: (() => void)[] = [];
  /** The number of the current turn. Only the turns in which a body is active are counted. */
  #turn = 0;
  #isScheduled = false;

  /** @param inNextTurn calls back once the peer has read its sockets, or once a virtual clock has advanced */
  constructor(now: Clock['now'], inNextTurn: (callback: () => void) => void) {
    this.#now = now;
    this.#inNextTurn = inNextTurn;
  }

  /** Returns the pace of a body that the module produces. Its chunks count too, or an endless one would stop a virtual clock. */
  forProducer(): Pace {
    return this.#pace(applicationLimits.bodyShareChunks);
  }

  /** Returns the pace of a body that the module reads. */
  forReader(): Pace {
    return this.#pace(Infinity);
  }

  #pace(shareChunks: number): Pace {
    let turn = -1;
    let untilMs = 0;
    let chunksLeft = 0;
    const beginShare = (): void => {
      turn = this.#turn;
      untilMs = this.#now() + applicationLimits.bodyShareMs;
      chunksLeft = shareChunks;
      this.#schedule();
    };
    return () => {
      if (turn !== this.#turn) beginShare();
      if (--chunksLeft > 0 && this.#now() < untilMs) return undefined;
      return this.wait().then(beginShare);
    };
  }

  /** Joins the queue, and resolves in a later turn. */
  wait(): Promise<void> {
    this.#schedule();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#inNextTurn(() => {
      this.#isScheduled = false;
      this.#turn++;
      if (this.#waiting.length > 0) void this.#serve();
    });
  }

  async #serve(): Promise<void> {
    this.#schedule();
    const untilMs = this.#now() + applicationLimits.bodyQueueMs;
    for (let left = this.#waiting.length; left > 0 && this.#now() < untilMs; left--) {
      this.#waiting.shift()?.();
      await promisesSettled();
    }
  }
}

/** Resolves when all promise callbacks have run, which is when a body has used its share or waits for something else. */
function promisesSettled(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
