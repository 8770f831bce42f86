import type { WorldClock } from '../core/world.ts';
import { setOwnTimeout } from '../io/node-internals/timer-watch.ts';
import { systemClock } from '../io/system-clock.ts';
import { atTurnEnd } from '../io/turn.ts';

/** The clock and timers of a real peer, as opposed to a simulated one. The timers do not keep the process alive. */
export const peerClock: WorldClock = {
  ...systemClock,
  originMs: performance.timeOrigin,
  unixMs: () => Date.now(),
  after: (delayMs, callback) => {
    let isCancelled = false;
    const fire = (): void => {
      if (!isCancelled) callback();
    };
    const timer = delayMs === 0 ? undefined : setOwnTimeout(fire, delayMs).unref();
    if (timer === undefined) atTurnEnd(fire);
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  },
};
