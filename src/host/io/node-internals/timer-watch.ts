import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import promises from 'node:timers/promises';

type Started = (isPending: () => boolean) => void;

let isWatching = false;

/**
 * Reports each timer that this process starts from now on. An unreferenced timer does not count as pending, which leaves
 * out the long timers of the peer and the housekeeping of libraries. Only the private `_destroyed` shows that a timer has
 * fired or was cleared. If Node drops that member, no timer counts as pending.
 */
export function watchTimers(started: Started): void {
  if (isWatching) return;
  isWatching = true;
  const watch = (timer: NodeJS.Timeout): void =>
    started(() => Reflect.get(timer, '_destroyed') === false && timer.hasRef());
  const watched = {
    setTimeout: observed(timers.setTimeout, watch),
    setInterval: observed(timers.setInterval, watch),
  };
  const sleep: typeof promises.setTimeout = promises.setTimeout;
  const watchedSleep: typeof sleep = (delayMs, value, options) => {
    let isPending = options?.ref !== false;
    started(() => isPending);
    return sleep(delayMs, value, options).finally(() => (isPending = false));
  };
  Object.assign(globalThis, watched);
  Object.assign(timers, watched);
  Object.assign(promises, { setTimeout: watchedSleep });
  syncBuiltinESMExports();
}

/** A proxy keeps the members of the function, such as the one that `util.promisify` reads. */
function observed<Start extends object>(
  start: Start,
  watch: (timer: NodeJS.Timeout) => void,
): Start {
  return new Proxy(start, {
    apply(target, self, parameters): NodeJS.Timeout {
      const timer = Reflect.apply(target as () => unknown, self, parameters) as NodeJS.Timeout;
      watch(timer);
      return timer;
    },
  });
}
