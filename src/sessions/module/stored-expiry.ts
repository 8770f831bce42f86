import type { KeyDigest } from '../../base/key-digest.ts';
import { isDigestOfCall } from '../../protocol/ring/index.ts';
import { hasRoom } from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import type { DueSession } from '../store/driver.ts';
import type { SessionDatabase } from '../store/session-database.ts';
import {
  entryPrefixes,
  lastUseEntry,
  lastUseOf,
  type LastUse,
  type SessionEntries,
} from './session-entries.ts';
import { dueTimeOf, lastUseStepMs, scanTimesOf } from './session-times.ts';
import { expireValues } from './session-values.ts';

export interface ExpiryHooks {
  /** Returns whether a session has a dialog, a debt or a WebSocket. */
  readonly isInUse: (key: KeyDigest) => boolean;
  /** Called when a due session has been checked, so that its alarms must be scheduled again. */
  readonly woken: (copy: Copy) => void;
}

/** Records the last use of the sessions in a database, and deletes their values when those expire. */
export class StoredExpiry {
  readonly #database: SessionDatabase;
  readonly #hooks: ExpiryHooks;
  /** The sessions whose latest visit the database may not have. */
  readonly #visited = new Set<Copy>();

  constructor(database: SessionDatabase, hooks: ExpiryHooks) {
    this.#database = database;
    this.#hooks = hooks;
  }

  /** Loads a session whose alarm or expiry is due soon. */
  wake({ key, wakeUnixMs }: DueSession): void {
    const database = this.#database;
    const copy = database.copyOf(key);
    const isOverdue = (): boolean => wakeUnixMs <= database.clock.unixMs();
    const isArmed = !copy.isInDoubt && copy.wakeUnixMs === wakeUnixMs;
    if (copy.hasChecks || (isArmed && !isOverdue())) return;
    if (copy.isInDoubt) database.count('woken');
    const done = (found: readonly string[] | undefined): void => {
      if (found === undefined || !isOverdue()) return;
      // The row is the truth, so no alarm depends on a local timer that was dropped while the session was away.
      this.#hooks.woken(copy);
      if (database.isDown) return;
      this.#expire(copy);
      if (copy.wakeUnixMs !== wakeUnixMs && !copy.isDirty) this.#correctTimes(copy);
    };
    database.check(copy, { receipts: [], done }, false);
  }

  /** Must be called before each handler of a loaded session. */
  visited(copy: Copy): void {
    if (!this.#database.isDown) this.#expire(copy);
    copy.visitedUnixMs = this.#database.clock.unixMs();
    if (!this.#isUnrecorded(copy)) return;
    this.#visited.add(copy);
    this.#storeUse(copy);
  }

  /** Tries again to store the uses that the database has not taken. */
  scanning(): void {
    for (const copy of this.#visited) {
      if (this.#isUnrecorded(copy) && this.#database.peek(copy.key) === copy) this.#storeUse(copy);
      else this.#visited.delete(copy);
    }
  }

  #isUnrecorded(copy: Copy): boolean {
    return (
      (lastUseOf(copy)?.[0] ?? 0) < copy.visitedUnixMs &&
      hasAny(copy, entryPrefixes.value, entryPrefixes.alarm)
    );
  }

  #storeUse(copy: Copy): void {
    if (!this.#database.isDown) copy.storeUse(this.#useText(copy));
  }

  #expire(copy: Copy): void {
    const { clock, idleMs, count } = this.#database;
    const unixMs = clock.unixMs();
    const isDue = (wakeUnixMs = Infinity): boolean => wakeUnixMs <= unixMs;
    if (!isDue(copy.wakeUnixMs) || !isDue(dueTimeOf(scanTimesOf(copy, idleMs), idleMs))) return;
    const { value, expiry, alarm } = entryPrefixes;
    if (hasAny(copy, expiry, alarm) || this.#hooks.isInUse(copy.key) || this.#isUnrecorded(copy)) {
      expireValues(copy, unixMs);
      return this.recordUse(copy);
    }
    count('expired');
    for (const name of [...copy.namesWith(value), lastUseEntry]) copy.set(name, undefined);
  }

  recordUse(copy: Copy): void {
    if (!hasAny(copy, entryPrefixes.value, entryPrefixes.alarm)) copy.set(lastUseEntry, undefined);
    else if ((lastUseOf(copy)?.[0] ?? 0) < this.#database.clock.unixMs()) this.#writeUse(copy);
  }

  /**
   * A scan has found a session in which nothing is due, because its times were stored under another `application.idleMs`.
   * Its last use may be unknown, or rounded up by more than this setting allows, but it cannot be later than now.
   */
  #correctTimes(copy: Copy): void {
    if ((lastUseOf(copy)?.[0] ?? Infinity) > this.#roundedUnixMs(copy)) this.#writeUse(copy);
    copy.commit();
  }

  #writeUse(copy: Copy): void {
    hasRoom(() => copy.set(lastUseEntry, this.#useText(copy)));
  }

  #useText(copy: Copy): string {
    const { isCookie = false, hash } = copy.label;
    const atUnixMs = this.#roundedUnixMs(copy);
    const lastUse: LastUse = hash === undefined ? [atUnixMs, isCookie] : [atUnixMs, isCookie, hash];
    return JSON.stringify(lastUse);
  }

  #roundedUnixMs({ key, label }: Copy): number {
    const { clock, idleMs } = this.#database;
    return (
      Math.ceil(clock.unixMs()) +
      lastUseStepMs(label.isCookie === true || isDigestOfCall(key), idleMs)
    );
  }
}

function hasAny(entries: SessionEntries, ...prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => entries.namesWith(prefix).size > 0);
}
