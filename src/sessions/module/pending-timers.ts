import { AsyncLocalStorage } from 'node:async_hooks';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { Visit } from './visit.ts';

/*
 * A timer cannot wait for the database, so its session must stay in memory and at its instance until the timer has fired.
 * A timer belongs to the session of the handler that started it, directly or through other timers.
 */

type IsPending = () => boolean;

const starter = new AsyncLocalStorage<(isPending: IsPending) => void>();

/** Must be called by `setTimeout` and its relatives. It does nothing outside the code of a module. */
export function timerStarted(isPending: IsPending): void {
  starter.getStore()?.(isPending);
}

/** The timers of one instance's module, by session. */
export class PendingTimers {
  readonly #timers = new Map<KeyDigest, IsPending[]>();

  /** Runs code whose timers belong to the session of a visit. */
  run<Result>(visit: Visit, call: () => Result): Result {
    return starter.run((isPending) => {
      const timers = this.#timers.get(visit.key);
      if (timers === undefined) this.#timers.set(visit.key, [isPending]);
      else timers.push(isPending);
    }, call);
  }

  /** Lists the sessions that have a pending timer, and forgets the timers that have ended. */
  keys(): KeyDigest[] {
    for (const [key, timers] of this.#timers) {
      const pending = timers.filter((isPending) => isPending());
      if (pending.length === 0) this.#timers.delete(key);
      else this.#timers.set(key, pending);
    }
    return [...this.#timers.keys()];
  }
}
