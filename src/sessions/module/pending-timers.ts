import { AsyncLocalStorage } from 'node:async_hooks';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { Visit } from './visit.ts';

/*
 * A timer cannot wait for the database, so its session must stay in memory and at its instance until the timer has fired.
 * A timer belongs to the session of the handler that started it, directly or through other timers.
 */

export interface ModuleTimerState {
  /** Infinity for an interval, which has no last run. */
  readonly delayMs: number;
  isPending(): boolean;
  hasRef(): boolean;
}

export interface PendingTimer {
  readonly state: ModuleTimerState;
  readonly startedMs: number;
  readonly visit: Visit;
}

/** The timers of an instance, and the visit to which the running code belongs. */
const starter = new AsyncLocalStorage<readonly [PendingTimers, Visit]>();

/** Must be called by `setTimeout` and its relatives. It does nothing outside the code of a module. */
export function timerStarted(state: ModuleTimerState): void {
  const [timers, visit] = starter.getStore() ?? [];
  timers?.started(visit!, state);
}

/** Must be called when a timer fires, in the asynchronous context in which it was started. */
export function timerFired(): void {
  const [timers, visit] = starter.getStore() ?? [];
  timers?.fired(visit!);
}

/** Runs a library for the peer. Its timers belong to no session, although a handler may have caused the call. */
export function outsideModule<Result>(call: () => Result): Result {
  return starter.exit(call);
}

/** The timers of one instance's module, by session. */
export class PendingTimers {
  readonly #timers = new Map<KeyDigest, PendingTimer[]>();
  readonly #outlasted = new WeakSet<Visit>();
  readonly #now: () => number;
  readonly #firedLate: (key: KeyDigest) => void;

  /** @param firedLate called when a timer fires after its handler has ended */
  constructor(now: () => number, firedLate: (key: KeyDigest) => void) {
    this.#now = now;
    this.#firedLate = firedLate;
  }

  /** Runs code whose timers belong to the session of a visit. */
  run<Result>(visit: Visit, call: () => Result): Result {
    return starter.run([this, visit], call);
  }

  started(visit: Visit, state: ModuleTimerState): void {
    const timers = this.#timers.get(visit.key) ?? [];
    timers.push({ state, startedMs: this.#now(), visit });
    this.#timers.set(visit.key, timers);
  }

  fired(visit: Visit): void {
    if (visit.isRunning) return;
    this.#outlasted.add(visit);
    this.#firedLate(visit.key);
  }

  /** Returns whether a timer of a visit has fired after its handler had ended. */
  hasFiredLate(visit: Visit): boolean {
    return this.#outlasted.has(visit);
  }

  /** Returns whether a session has a pending timer whose last run is after a time. */
  has(key: KeyDigest, afterMs = -Infinity): boolean {
    const isLater = ({ state, startedMs }: PendingTimer): boolean =>
      state.isPending() && startedMs + state.delayMs > afterMs;
    return this.#timers.get(key)?.some(isLater) === true;
  }

  /** Lists the sessions that have a selected pending timer, and forgets the timers that have ended. */
  keys(isSelected: (timer: PendingTimer, key: KeyDigest) => boolean): KeyDigest[] {
    const keys: KeyDigest[] = [];
    for (const [key, timers] of this.#timers) {
      const pending = timers.filter(({ state }) => state.isPending());
      if (pending.length === 0) this.#timers.delete(key);
      else this.#timers.set(key, pending);
      if (pending.some((timer) => isSelected(timer, key))) keys.push(key);
    }
    return keys;
  }
}
