import { AsyncLocalStorage } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import timers, { type TimerOptions } from 'node:timers';
import promises from 'node:timers/promises';
import { promisify } from 'node:util';
import { timerFired, timerStarted } from '../sessions/module/pending-timers.ts';
import { originMs, type Clock } from './clock.ts';
import { driveMonotonicTime } from './monotonic-time.ts';
import { watchConversations } from './real-work/conversations.ts';
import { isWaiting } from './real-work/pending.ts';
import { watchRequests } from './real-work/requests.ts';
import { isInProcess, scheduleIn, type Schedule } from './simulated-process.ts';

/** The handle that the replaced `setTimeout`, `setInterval` and `setImmediate` return to a module. */
class ModuleTimer {
  readonly #clock: Clock;
  readonly #delayMs: number;
  readonly #ring: () => void;
  readonly #schedule: Schedule;
  #cancel: (() => void) | undefined;
  #hasRef = true;

  constructor(clock: Clock, delayMs: number, ring: () => void, isInterval = false) {
    this.#clock = clock;
    this.#delayMs = delayMs >= 1 ? delayMs : 1;
    // As a real timer does, it runs in the asynchronous context in which it was set.
    this.#ring = AsyncLocalStorage.bind(() => {
      this.#cancel = undefined;
      timerFired();
      ring();
    });
    this.#schedule = scheduleIn(clock);
    this.refresh();
    timerStarted({
      delayMs: isInterval ? Infinity : this.#delayMs,
      isPending: () => this.#cancel !== undefined,
      hasRef: () => this.#hasRef,
    });
  }

  refresh(): this {
    this.close();
    this.#cancel = this.#schedule(this.#clock.nowMs + this.#delayMs, this.#ring);
    return this;
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

type Callback = (...args: unknown[]) => void;

/**
 * The virtual clock that currently drives the global timer functions. It is stored with the number of its users and a
 * function that restores the real timers.
 */
let replaced: { readonly clock: Clock; readonly restore: () => void; users: number } | undefined;

/**
 * Makes `setTimeout`, `setInterval`, `setImmediate`, `Date` and the monotonic clocks follow a virtual clock in the whole
 * process, including the functions imported from `node:timers` and `node:timers/promises`. Meanwhile the real work of
 * modules is recorded.
 * @returns a function that releases the clock; the real timers return when the last user has released it
 */
export function replaceTimers(clock: Clock): () => void {
  if (replaced !== undefined && replaced.clock !== clock) {
    throw new Error('Two simulated clusters cannot run at the same time');
  }
  const current = (replaced ??= { clock, restore: replaceAll(clock), users: 0 });
  current.users++;
  return () => {
    if (--current.users > 0) return;
    replaced = undefined;
    current.restore();
  };
}

function replaceAll(clock: Clock): () => void {
  const { Date: RealDate, AbortSignal: signals } = globalThis;
  const real = {
    setTimeout: globalThis.setTimeout,
    setInterval: globalThis.setInterval,
    setImmediate: globalThis.setImmediate,
    clearTimeout: globalThis.clearTimeout,
    clearInterval: globalThis.clearInterval,
    clearImmediate: globalThis.clearImmediate,
  };
  const { setTimeout: realSleep, setInterval: realTicks, scheduler } = promises;
  const realTimeout = signals.timeout.bind(signals);
  const once = (callback: Callback, delayMs = 1, ...args: unknown[]): ModuleTimer =>
    new ModuleTimer(clock, delayMs, () => callback(...args));
  const repeatedly = (callback: Callback, delayMs = 1, ...args: unknown[]): ModuleTimer => {
    const ring = (): void => {
      timer.refresh();
      callback(...args);
    };
    const timer = new ModuleTimer(clock, delayMs, ring, true);
    return timer;
  };
  const clear = (timer: unknown): void => {
    if (timer instanceof ModuleTimer) timer.close();
    else real.clearTimeout(timer as NodeJS.Timeout);
  };
  /** Whether a mock server or the like is running while the clock waits for it, so that its timers must be real. */
  const isOutside = (): boolean => isWaiting() && !isInProcess();
  const choosing =
    <Args extends unknown[]>(name: keyof typeof real, virtual: (...args: Args) => ModuleTimer) =>
    (...args: Args): unknown => {
      // A library that was loaded while this clock ran has kept the function.
      if (replaced?.clock !== clock) return Reflect.apply(globalThis[name], undefined, args);
      return isOutside() ? Reflect.apply(real[name], undefined, args) : virtual(...args);
    };
  const own = {
    setTimeout: choosing('setTimeout', once),
    setInterval: choosing('setInterval', repeatedly),
    setImmediate: choosing('setImmediate', (callback: Callback, ...args: unknown[]) =>
      once(callback, 1, ...args),
    ),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: (timer: unknown) => {
      if (timer instanceof ModuleTimer) timer.close();
      else real.clearImmediate(timer as NodeJS.Immediate);
    },
  };
  Object.assign(globalThis, own, { Date: dateOf(clock, RealDate) });
  Object.assign(timers, own);
  const sleep = (...args: Parameters<typeof realSleep>): Promise<unknown> =>
    (isOutside() ? realSleep : sleepOf(clock))(...args);
  async function* ticks(...args: Parameters<typeof realSleep>): AsyncGenerator {
    for (;;) yield await sleep(...args);
  }
  Object.assign(promises, { setTimeout: sleep, setInterval: ticks });
  Object.assign(scheduler, {
    wait: (delayMs: number, options?: TimerOptions) => sleep(delayMs, undefined, options),
  });
  Object.assign(own.setTimeout, { [promisify.custom]: sleep });
  Object.assign(signals, {
    timeout: (delayMs: number) => {
      const abort = new AbortController();
      const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
      scheduleIn(clock)(clock.nowMs + delayMs, () => abort.abort(reason));
      return abort.signal;
    },
  });
  const stopDriving = driveMonotonicTime(clock);
  syncBuiltinESMExports();
  watchRequests();
  const stopWatching = watchConversations();
  return () => {
    stopWatching();
    stopDriving();
    Object.assign(globalThis, real, { Date: RealDate });
    Object.assign(timers, real);
    Object.assign(promises, { setTimeout: realSleep, setInterval: realTicks });
    Reflect.deleteProperty(scheduler, 'wait');
    Object.assign(signals, { timeout: realTimeout });
    syncBuiltinESMExports();
  };
}

function sleepOf(clock: Clock): typeof promises.setTimeout {
  return (delayMs, value, { signal, ref } = {}) =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const timer = new ModuleTimer(clock, delayMs ?? 1, () => resolve(value!));
      if (ref === false) timer.unref();
      signal?.addEventListener('abort', () => {
        timer.close();
        reject(signal.reason as Error);
      });
    });
}

/** Returns a `Date` class that reads the current time from a virtual clock. */
function dateOf(clock: Clock, RealDate: DateConstructor): DateConstructor {
  const now = (): number => Math.floor(originMs + clock.nowMs);
  return new Proxy(RealDate, {
    apply: () => new RealDate(now()).toString(),
    construct: (target, args: unknown[], newTarget) =>
      Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget) as object,
    get: (target, name) => (name === 'now' ? now : (Reflect.get(target, name) as unknown)),
  });
}
