import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import promises from 'node:timers/promises';
import type { ModuleTimerState } from '../../../sessions/module/pending-timers.ts';

let isWatching = false;
let isOwn = false;

/** Starts a timer of the peer. It is not reported, although a handler of the module may have caused it. */
export function setOwnTimeout(callback: () => void, delayMs: number): NodeJS.Timeout {
  isOwn = true;
  const timer = setTimeout(callback, delayMs);
  isOwn = false;
  return timer;
}

/**
 * Reports each timer that this process starts from now on, and each time that one fires. Only the private `_destroyed` shows
 * that a timer was cleared. If Node drops that member, no timer counts as pending.
 */
export function watchTimers(started: (state: ModuleTimerState) => void, fired: () => void): void {
  if (isWatching) return;
  isWatching = true;
  const watch = (timer: NodeJS.Timeout, delayMs: number): void =>
    started({
      delayMs,
      isPending: () => Reflect.get(timer, '_destroyed') === false,
      hasRef: () => timer.hasRef(),
    });
  const watched = {
    setTimeout: observed(timers.setTimeout, watch, fired),
    setInterval: observed(timers.setInterval, (timer) => watch(timer, Infinity), fired),
  };
  const sleep: typeof promises.setTimeout = promises.setTimeout;
  const watchedSleep: typeof sleep = (delayMs, value, options) => {
    let isPending = true;
    started({
      delayMs: delayMs ?? 1,
      isPending: () => isPending,
      hasRef: () => options?.ref !== false,
    });
    const slept = sleep(delayMs, value, options);
    slept.then(fired, () => undefined);
    return slept.finally(() => (isPending = false));
  };
  Object.assign(globalThis, watched);
  Object.assign(timers, watched);
  Object.assign(promises, { setTimeout: watchedSleep });
  syncBuiltinESMExports();
}

/** A proxy keeps the members of the function, such as the one that `util.promisify` reads. */
function observed<Start extends object>(
  start: Start,
  watch: (timer: NodeJS.Timeout, delayMs: number) => void,
  fired: () => void,
): Start {
  return new Proxy(start, {
    apply(target, self, parameters: unknown[]): NodeJS.Timeout {
      const [callback] = parameters;
      if (!isOwn && typeof callback === 'function')
        parameters[0] = function (this: NodeJS.Timeout, ...given: unknown[]): void {
          fired();
          Reflect.apply(callback, this, given);
        };
      const timer = Reflect.apply(target as () => unknown, self, parameters) as NodeJS.Timeout;
      if (!isOwn) watch(timer, Number(parameters[1]) || 1);
      return timer;
    },
  });
}
