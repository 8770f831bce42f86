import type { Clock } from './clock.ts';
import { replaceTimers } from './module-timers.ts';
import { settled } from './real-work/pending.ts';
import { outsideProcesses } from './simulated-process.ts';

/** A caller that waits for a condition or a deadline. */
interface Wait {
  readonly isOver: () => boolean;
  readonly endMs: number;
  readonly over: (isTrue: boolean) => void;
  readonly failed: (error: unknown) => void;
}

/** Advances a virtual clock for asynchronous code. Promise callbacks and the real work of modules end before each step. */
export class VirtualTime {
  /** The names of the real work for which the clock has stopped waiting, oldest first. */
  readonly abandoned: string[] = [];
  readonly #clock: Clock;
  readonly #strideMs: number;
  readonly #waits = new Set<Wait>();

  /**
   * @param strideMs trades precision for speed: the callbacks of promises other than those of this class may then run up
   *   to this much later
   */
  constructor(clock: Clock, strideMs = 0) {
    this.#clock = clock;
    this.#strideMs = strideMs;
  }

  /** Abandons all waits, so that the clock stops. Their promises never settle. */
  async stop(): Promise<void> {
    this.#waits.clear();
    await settled(this.#abandon);
  }

  async run(durationMs: number): Promise<void> {
    await this.until(() => false, durationMs);
  }

  /**
   * Advances the clock until a condition holds. Concurrent callers share the same passage of time.
   * @returns whether the condition held within `atMostMs`
   */
  until(fact: () => boolean, atMostMs: number): Promise<boolean> {
    const { promise, resolve, reject } = Promise.withResolvers<boolean>();
    const endMs = this.#clock.nowMs + atMostMs;
    this.#waits.add({ isOver: fact, endMs, over: resolve, failed: reject });
    if (this.#waits.size === 1) outsideProcesses(() => void this.#pass());
    return promise;
  }

  async #pass(): Promise<void> {
    const returnRequest = replaceTimers(this.#clock);
    try {
      while (this.#waits.size > 0) {
        await settled(this.#abandon);
        // If a caller's wait has just ended, let that caller run before the clock advances any further.
        if (this.#waits.size > 0 && !this.#endWaits()) this.#advance();
      }
    } catch (error) {
      for (const wait of this.#waits) wait.failed(error);
      this.#waits.clear();
    } finally {
      returnRequest();
    }
  }

  readonly #abandon = (name: string): void => {
    if (!this.abandoned.includes(name))
      console.warn(
        `sailring/testing cannot wait for ${name}, so the module's timeouts may expire; replace it with a test double`,
      );
    this.abandoned.push(name);
  };

  #advance(): void {
    const clock = this.#clock;
    const endMs = Math.min(this.#nextEnd(), clock.nowMs + (this.#strideMs || Infinity));
    const waits = [...this.#waits];
    while (clock.step(endMs) && this.#strideMs > 0 && !waits.some(({ isOver }) => isOver()));
  }

  /** Resumes the callers whose condition holds or whose deadline has passed, and returns whether there were any. */
  #endWaits(): boolean {
    let hasEnded = false;
    for (const wait of this.#waits) {
      const isTrue = wait.isOver();
      if (!isTrue && this.#clock.nowMs < wait.endMs) continue;
      this.#waits.delete(wait);
      wait.over(isTrue);
      hasEnded = true;
    }
    return hasEnded;
  }

  #nextEnd(): number {
    let endMs = Infinity;
    for (const wait of this.#waits) endMs = Math.min(endMs, wait.endMs);
    return endMs;
  }
}
