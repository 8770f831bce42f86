/**
 * A clock for tests that combine real sockets with timeouts. On the real clock, a timeout of 50 ms that is meant for a
 * silent client also hits a healthy one whenever the machine pauses the process. This clock counts only the time in
 * which the process has nothing to do, so a timer fires after the loopback traffic and the file operations that were
 * under way, however slow the machine is.
 *
 * A real timer ticks every millisecond and looks at what the event loop has done since the last tick. By default the
 * clock runs no faster than the real one, so the kernel's own delays, such as a delayed ACK, keep their length.
 *
 * The clock cannot see the work of another process, or that of zlib and crypto in the thread pool. It does not drive
 * `Date`, the timeouts of `dns.Resolver` or those of `node:test`. Give those generous limits.
 */
import { AsyncResource } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import type { TimerOptions } from 'node:timers';
import promises from 'node:timers/promises';
import { Clock, type Appointment } from '../../src/testing/clock.ts';

/** A tick that follows I/O adds this much, so that a timeout still ends a flood that never pauses. */
const busyTickMs = 1 / 16;
/** A tick adds this much while the event loop turns without I/O, as it does for a test that polls. */
const pollingTickMs = 1;
/** A tick that follows a sleep of the event loop adds at most this much, however late it comes. */
const idleTickMsMax = 10;
/** These requests run in Node's thread pool, where they cause no event until they end. */
const threadPoolRequest = /^(?:FSReq|CloseReq|FileHandleCloseReq|GetAddrInfoReq|GetNameInfoReq)/u;

const real = { setInterval, clearTimeout, setImmediate };
const clock = new Clock();
/** The timers that keep the process alive. */
const referenced = new Set<IdleTimer>();
let ticker: NodeJS.Timeout | undefined;
let seen = { events: 0, idleTime: 0 };
let hasFired = false;
let isProcessFast: boolean | undefined;

type Callback = (...args: unknown[]) => void;

/** What `setTimeout` and `setInterval` return. */
class IdleTimer {
  readonly #callback: () => void;
  readonly #delayMs: number;
  readonly #repeats: boolean;
  #appointment: Appointment | undefined;
  #hasRef = true;
  #isClosed = false;

  constructor(callback: () => void, delayMs: number | undefined, repeats = false) {
    this.#callback = AsyncResource.bind(callback);
    // Node also replaces a delay that is too long with 1 ms.
    this.#delayMs = delayMs !== undefined && delayMs >= 1 && delayMs < 2 ** 31 ? delayMs : 1;
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    if (this.#isClosed) return this;
    const appointment = clock.at(Math.ceil(clock.nowMs + this.#delayMs), () => {
      hasFired = true;
      // Each callback gets an immediate of its own, so that promises settle between two timers as they do in Node.
      real.setImmediate(() => {
        if (this.#appointment !== appointment) return;
        if (this.#repeats) this.refresh();
        else this.#set(undefined);
        this.#callback();
      });
    });
    return this.#set(appointment);
  }

  close(): this {
    this.#isClosed = true;
    return this.#set(undefined);
  }

  ref(): this {
    this.#hasRef = true;
    return this.#set(this.#appointment);
  }

  unref(): this {
    this.#hasRef = false;
    return this.#set(this.#appointment);
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  #set(appointment: Appointment | undefined): this {
    if (appointment !== this.#appointment) this.#appointment?.cancel();
    this.#appointment = appointment;
    if (this.#hasRef && appointment !== undefined) referenced.add(this);
    else referenced.delete(this);
    if (referenced.size > 0) ticker?.ref();
    else ticker?.unref();
    return this;
  }
}

/** Returns how much the clock may advance, given what the event loop has done since the last tick. */
function tickMs(isFast: boolean): number {
  const before = seen;
  const { uvMetricsInfo, idleTime } = performance.nodeTiming;
  seen = { events: uvMetricsInfo.events, idleTime };
  if (seen.events !== before.events) return busyTickMs;
  if (process.getActiveResourcesInfo().some((name) => threadPoolRequest.test(name))) return 0;
  if (idleTime === before.idleTime) return pollingTickMs;
  return isFast ? idleTickMsMax : Math.min(idleTime - before.idleTime, idleTickMsMax);
}

/** Advances the clock, but not past the next timer, whose I/O may cancel the later ones. */
function tick(isFast: boolean): void {
  hasFired = false;
  clock.runUntil(() => hasFired, tickMs(isFast));
  clock.run(0);
}

/** Lets time pass at once, as for a process that was paused. The timers that become due fire in the next turn. */
export function skipTime(durationMs: number): void {
  clock.run(durationMs);
}

function clear(timer: IdleTimer | NodeJS.Timeout | undefined): void {
  if (timer instanceof IdleTimer) timer.close();
  else real.clearTimeout(timer);
}

function sleep(delayMs?: number, value?: unknown, options: TimerOptions = {}): Promise<unknown> {
  const { signal, ref = true } = options;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close();
      reject(new DOMException('The operation was aborted', 'AbortError'));
    };
    const timer = new IdleTimer(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, delayMs);
    if (!ref) timer.unref();
    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });
}

function timeoutSignal(delayMs: number): AbortSignal {
  const controller = new AbortController();
  const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  new IdleTimer(() => controller.abort(reason), delayMs).unref();
  return controller.signal;
}

const socketTimers = new WeakMap<Socket, IdleTimer>();

/** Emits `timeout` after a whole period without traffic, which can be one period later than in Node. */
function setSocketTimeout(this: Socket, delayMs: number, callback?: () => void): Socket {
  socketTimers.get(this)?.close();
  Object.assign(this, { timeout: delayMs });
  if (delayMs === 0) return callback === undefined ? this : this.off('timeout', callback);
  const traffic = (): number => this.bytesRead + this.bytesWritten;
  let before = traffic();
  const timer = new IdleTimer(() => {
    if (this.destroyed) return;
    if (traffic() === before) this.emit('timeout');
    else timer.refresh();
    before = traffic();
  }, delayMs);
  socketTimers.set(this, timer.unref());
  return callback === undefined ? this : this.once('timeout', callback);
}

/**
 * Puts `performance.now`, `setTimeout`, `setInterval`, `AbortSignal.timeout` and `socket.setTimeout` on the idle clock
 * for the rest of the process. Call it at the top of a test file. Files that share a process must use the same speed.
 *
 * @param isFast makes idle time pass up to ten times as fast. Use it only if all timeouts that must not expire are a
 *   second or longer, because a delayed ACK then takes 400 ms.
 */
export function useIdleClock({ isFast = false } = {}): void {
  isProcessFast ??= isFast;
  if (isFast !== isProcessFast)
    throw new Error(
      'the idle clock already runs at the other speed; give this file another process',
    );
  if (ticker !== undefined) return;
  clock.run(Math.ceil(performance.now()));
  ticker = real.setInterval(tick, 1, isFast).unref();
  Object.assign(performance, { now: clock.now });
  Object.assign(globalThis, {
    setTimeout: (callback: Callback, delayMs?: number, ...args: unknown[]) =>
      new IdleTimer(() => callback(...args), delayMs),
    setInterval: (callback: Callback, delayMs?: number, ...args: unknown[]) =>
      new IdleTimer(() => callback(...args), delayMs, true),
    clearTimeout: clear,
    clearInterval: clear,
  });
  Object.assign(promises, { setTimeout: sleep });
  Object.assign(AbortSignal, { timeout: timeoutSignal });
  Object.assign(Socket.prototype, { setTimeout: setSocketTimeout });
  syncBuiltinESMExports();
}
