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
 * Reports each timer that this process starts from now on. Only the private `_destroyed` shows that a timer has
 * fired or was cleared. If Node drops that member, no timer counts as pending.
 */
export function watchTimers(started: (state: ModuleTimerState) => void): void {
  if (isWatching) return;
  isWatching = true;
  const watch = (timer: NodeJS.Timeout, delayMs: number): void =>
    started({
      delayMs,
      isPending: () => Reflect.get(timer, '_destroyed') === false,
      hasRef: () => timer.hasRef(),
    });
  const watched = {
    setTimeout: observed(timers.setTimeout, watch),
    setInterval: observed(timers.setInterval, (timer) => watch(timer, Infinity)),
  };
  const sleep: typeof promises.setTimeout = promises.setTimeout;
  const watchedSleep: typeof sleep = (delayMs, value, options) => {
    let isPending = true;
    started({
      delayMs: delayMs ?? 1,
      isPending: () => isPending,
      hasRef: () => options?.ref !== false,
    });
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
  watch: (timer: NodeJS.Timeout, delayMs: number) => void,
): Start {
  return new Proxy(start, {
    apply(target, self, parameters): NodeJS.Timeout {
      const timer = Reflect.apply(target as () => unknown, self, parameters) as NodeJS.Timeout;
      if (!isOwn) watch(timer, Number(parameters[1]) || 1);
      return timer;
    },
  });
}
