import { setTimeout } from 'node:timers/promises';
import { threadCpuMs } from './cpu-budget.ts';

/** Runs jobs one at a time, and pauses after each, so that they use only a share of the thread's time. */
export class PacedQueue {
  readonly #timeShare: number;
  #free: Promise<unknown> = Promise.resolve();
  #length = 0;

  constructor(timeShare: number) {
    this.#timeShare = timeShare;
  }

  get length(): number {
    return this.#length;
  }

  async run<Result>(job: () => Promise<Result>): Promise<Result> {
    const turn = this.#free;
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#free = promise;
    this.#length++;
    await turn;
    const startMs = threadCpuMs();
    try {
      return await job();
    } finally {
      this.#length--;
      const usedMs = threadCpuMs() - startMs;
      resolve(setTimeout(usedMs / this.#timeShare - usedMs, undefined, { ref: false }));
    }
  }
}
