import type { Steps } from '../../base/steps.ts';
import { adminLimits } from './limits.ts';

export interface SliceWorld {
  readonly now: () => number;
  /** Calls back after the event loop has handled the pending I/O. */
  readonly defer: (resume: () => void) => void;
}

/**
 * Runs long work in short slices, because SIP and HTTP wait while the admin server computes. All jobs share one slice in
 * each turn of the event loop, so the pause does not grow with the number of clients. They take turns, so a short job need not wait for
 * the end of a long one.
 */
export class TimeSlices {
  readonly #world: SliceWorld;
  /** Each job takes one step when it is called, and returns whether it has ended. */
  readonly #jobs: (() => boolean)[] = [];
  #isBusy = false;

  constructor(world: SliceWorld) {
    this.#world = world;
  }

  readonly run = <Result>(steps: Steps<Result>): Promise<Result> => {
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    this.#jobs.push(() => {
      try {
        const step = steps.next();
        if (step.done === true) resolve(step.value);
        return step.done === true;
      } catch (error) {
        reject(error);
        return true;
      }
    });
    if (!this.#isBusy) this.#slice();
    return promise;
  };

  #slice(): void {
    const { now, defer } = this.#world;
    this.#isBusy = this.#jobs.length > 0;
    if (!this.#isBusy) return;
    const endMs = now() + adminLimits.sliceMs;
    do {
      const job = this.#jobs.shift()!;
      if (!job()) this.#jobs.push(job);
    } while (this.#jobs.length > 0 && now() < endMs);
    // Even if no job is left, a further one must wait for the next turn, or a chain of jobs would never pause.
    defer(() => this.#slice());
  }
}

/** Runs long work in the slices of this process. */
export const inSlices: TimeSlices['run'] = new TimeSlices({
  now: () => performance.now(),
  defer: (resume) => setImmediate(resume),
}).run;
