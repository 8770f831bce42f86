import { performance } from 'node:perf_hooks';
import type { Clock } from '../../base/clock.ts';
import { setOwnTimeout } from './node-internals/timer-watch.ts';

/** The longest delay that `setTimeout` accepts. */
const delayMsMax = 2_147_483_647;

/** Real monotonic time. A scheduled callback does not keep the process alive. */
export const systemClock: Clock = {
  now: () => performance.now(),

  schedule(atMs, callback) {
    const wait = (): NodeJS.Timeout => {
      const delayMs = Math.min(Math.max(Math.ceil(atMs - performance.now()), 0), delayMsMax);
      return setOwnTimeout(check, delayMs).unref();
    };
    // Node's timers can fire a fraction of a millisecond early, and a very long wait takes several timeouts.
    const check = (): void => {
      if (performance.now() < atMs) timeout = wait();
      else callback();
    };
    let timeout = wait();
    return () => clearTimeout(timeout);
  },
};
