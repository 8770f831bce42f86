import type { KeyDigest } from '../../base/key-digest.ts';
import { isDigestOfCall } from '../../protocol/ring/index.ts';
import { sessionLimits } from '../replication/limits.ts';
import type { StoredActivity } from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import { storeLimits } from '../store/limits.ts';
import type { SessionDatabase } from '../store/session-database.ts';
import type { PendingTimers } from './pending-timers.ts';
import type { Visit } from './visit.ts';

export interface SessionTiesOptions {
  readonly database: SessionDatabase;
  /** Returns whether a session has a dialog, a debt or a WebSocket. */
  readonly isInUse: (key: KeyDigest) => boolean;
  /** Lists the keys of the sessions that have a WebSocket or an event stream. */
  readonly connected: () => Iterable<KeyDigest>;
}

/**
 * Reports what ties the sessions of a module with a database to this instance. A former primary discards the writes of
 * timers, because `resumed` may have restarted them, so a session waits for its timers before it moves.
 */
export class SessionTies implements StoredActivity {
  readonly connected: () => Iterable<KeyDigest>;
  readonly #options: SessionTiesOptions;
  readonly #timers: PendingTimers;
  readonly #usedOutsideMs = new WeakMap<Copy, number>();
  /** Whether the module has written from code that is neither a handler nor its timer. Any session may have such work pending. */
  #hasHiddenWork = false;

  constructor(options: SessionTiesOptions, timers: PendingTimers) {
    this.#options = options;
    this.#timers = timers;
    this.connected = options.connected;
  }

  isDown(): boolean {
    return this.#options.database.isDown;
  }

  /** Records that code outside a session's handlers has used it. Such code may do so again, and no timer shows that. */
  usedOutside(copy: Copy, context: Visit, isWrite: boolean): void {
    this.#hasHiddenWork ||= isWrite && !this.#timers.hasFiredLate(context);
    this.#usedOutsideMs.set(copy, this.#options.database.clock.now());
  }

  /** The callback of a timer may await other work before it writes, so it counts as a use of the session outside a handler. */
  timerFired(key: KeyDigest): void {
    const { database } = this.#options;
    const copy = database.peek(key);
    if (copy !== undefined) this.#usedOutsideMs.set(copy, database.clock.now());
  }

  /**
   * A drain waits for the calls and connections of a session, so the timers that such a session starts later do not count.
   * Neither do those of a running handler, which has limits of its own and can still write after a move.
   */
  timed(drainBeganMs: number): Iterable<KeyDigest> {
    const { isInUse, connected } = this.#options;
    const untilMs = drainBeganMs + sessionLimits.handoverTimersMs;
    const streaming = new Set(connected());
    return this.#timers.keys(
      ({ state, startedMs, visit }, key) =>
        !visit.isRunning &&
        startedMs + state.delayMs <= untilMs &&
        (startedMs <= drainBeganMs || !(isInUse(key) || streaming.has(key))),
    );
  }

  isActive(key: KeyDigest): boolean {
    const { database } = this.#options;
    const { usedMs = -Infinity } = database.peek(key) ?? {};
    return database.clock.now() - usedMs < storeLimits.unloadMs / 2;
  }

  isTied(key: KeyDigest): boolean {
    if (this.#hasHiddenWork) return true;
    const { database, isInUse } = this.#options;
    const copy = database.peek(key);
    // The stamp in a cookie names the instance of its session, whichever owns its digest.
    if (copy?.label.isCookie === true) return true;
    const usedMs = (copy && this.#usedOutsideMs.get(copy)) ?? -Infinity;
    const nowMs = database.clock.now();
    if (isDigestOfCall(key) || isInUse(key) || nowMs - usedMs < storeLimits.unloadMs) return true;
    return this.#timers.has(key, nowMs + sessionLimits.returnWaitMs);
  }

  isBusy(key: KeyDigest): boolean {
    return this.#options.database.peek(key)?.isBusy === true || this.#timers.has(key);
  }
}
