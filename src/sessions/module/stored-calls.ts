import type { KeyDigest } from '../../base/key-digest.ts';
import { isDigestOfCall } from '../../protocol/ring/index.ts';
import { sessionLimits } from '../replication/limits.ts';
import { hasRoom, type HeldSession, type SessionStore } from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import type { DueSession } from '../store/driver.ts';
import { storeLimits } from '../store/limits.ts';
import type { Outcome } from '../store/round.ts';
import type { SessionDatabase } from '../store/session-database.ts';
import type { SessionPlaces } from '../store/waker.ts';
import { alarmCount, postponeDueAlarms } from './alarms/stored-alarm.ts';
import { applicationLimits } from './limits.ts';
import { entryPrefixes, type SessionEntries } from './session-entries.ts';

/*
 * The session of a call without a routing key lives in replicated memory, so that an ordinary call costs the database
 * nothing and works during an outage. Such a session gets a backup in the database when the module calls `sync()`, or when
 * it has an alarm but no call.
 *
 * The session in memory stays authoritative. A marker in it makes each primary copy further changes to the backup. If all
 * instances with the session have stopped, the next one restores it when it starts, or when an alarm is due. A backup
 * without alarms expires as any idle row does (`stored-expiry.ts`).
 */

const marker = 's:';

export interface StoredCallsOptions {
  readonly database: SessionDatabase;
  readonly store: SessionStore;
  readonly places: SessionPlaces;
  /** Called when a session's alarms must be scheduled again. */
  readonly loaded: (entries: SessionEntries) => void;
  /** Updates the expiry of a session in replicated memory. */
  readonly settle: (key: KeyDigest) => void;
  /** Returns whether a session has a dialog, a debt or a WebSocket. */
  readonly isInUse: (key: KeyDigest) => boolean;
  /** Lists the keys of the sessions that have a running handler or a ringing call. */
  readonly handlers: () => Iterable<KeyDigest>;
}

export function hasBackup(held: HeldSession | undefined): boolean {
  return held?.get(marker) !== undefined;
}

export class StoredCalls {
  readonly #options: StoredCallsOptions;
  /** The sessions whose backup may be missing or out of date, and those whose backup is being written for that reason. */
  readonly #changed = new Set<KeyDigest>();
  readonly #saving = new Set<KeyDigest>();
  #isPolling = false;

  constructor(options: StoredCallsOptions) {
    this.#options = options;
  }

  /** Lists the sessions whose changes would be lost with this process. */
  unsaved(): readonly KeyDigest[] {
    return [...this.#saving, ...this.#changed];
  }

  /** Must be called after each change of a session's values, alarms or dialogs. */
  changed(held: HeldSession): void {
    if (!isDigestOfCall(held.key) || !this.#needsBackup(held)) return;
    this.#changed.add(held.key);
    this.#poll(sessionLimits.gatePollMs);
  }

  /** Calls back once the database has the present values and alarms of a session. */
  save(key: KeyDigest, done: (outcome: Outcome) => void, isUrgent = true): void {
    const { database, store } = this.#options;
    const held = store.findUnlessLeft(key);
    if (held === undefined || (!hasBackup(held) && namesIn(held).length === 0)) return done('kept');
    const copy = database.copyOf(key);
    const checked = (found: readonly string[] | undefined): void =>
      found === undefined ? done('down') : this.#write(held, copy, done);
    database.check(copy, { receipts: [], done: checked }, isUrgent);
  }

  /** Must be called when a backup is due and has just been checked. */
  woken(copy: Copy): void {
    const held = this.#options.store.findUnlessLeft(copy.key);
    if (hasBackup(held)) this.#write(held!, copy, () => undefined);
    else if (alarmCount(copy) > 0) this.#restore(copy);
  }

  /** Restores the sessions that no instance has, because a request does not look for a backup. */
  restoreAll(after?: DueSession): void {
    const { database, places } = this.#options;
    const again = (delayMs: number): void =>
      void database.clock.after(delayMs, () => this.restoreAll(after));
    if (!places.hasReadyInstance) return again(sessionLimits.gatePollMs);
    database.driver.due(Number.MAX_SAFE_INTEGER, after, storeLimits.pageRows).then(
      (page) =>
        this.#restoreEach(page.map(({ key }) => key).filter(isDigestOfCall), () => {
          if (page.length === storeLimits.pageRows) this.restoreAll(page.at(-1));
        }),
      () => again(storeLimits.scanMs),
    );
  }

  #restoreEach(keys: KeyDigest[], done: () => void): void {
    const { database, places } = this.#options;
    let key = keys.pop();
    while (key !== undefined && places.claimTo(key) !== 'owner') key = keys.pop();
    if (key === undefined) return done();
    places.find(key, (instance) => {
      if (instance === undefined) {
        const copy = database.copyOf(key);
        database.check(
          copy,
          { receipts: [], done: (found) => found && this.#restore(copy) },
          false,
        );
      }
      this.#restoreEach(keys, done);
    });
  }

  #needsBackup(held: HeldSession): boolean {
    return hasBackup(held) || (alarmCount(held) > 0 && !this.#options.isInUse(held.key));
  }

  #poll(delayMs: number): void {
    if (this.#isPolling || this.#changed.size === 0) return;
    this.#isPolling = true;
    const { database } = this.#options;
    database.clock.after(delayMs, () => {
      this.#saveChanged();
      this.#isPolling = false;
      this.#poll(database.isDown ? applicationLimits.rerunMs : sessionLimits.gatePollMs);
    });
  }

  /** An alarm gets no backup while a handler runs or a call rings, because the session may still get a dialog. */
  #saveChanged(): void {
    const { database, store, handlers } = this.#options;
    const running = new Set(handlers());
    for (const key of [...this.#changed]) {
      const held = store.findUnlessLeft(key);
      const isEarly = running.has(key) && !hasBackup(held);
      if (held === undefined || !this.#needsBackup(held)) this.#changed.delete(key);
      else if (!isEarly && !database.isDown && !this.#saving.has(key)) this.#saveInBackground(held);
    }
  }

  #saveInBackground(held: HeldSession): void {
    const { key } = held;
    const retry = (): void => {
      this.#saving.delete(key);
      this.changed(held);
    };
    const saved = (outcome: Outcome): void => {
      if (outcome === 'kept') this.#saving.delete(key);
      else this.#options.database.clock.after(applicationLimits.rerunMs, retry);
    };
    this.#changed.delete(key);
    this.#saving.add(key);
    this.save(key, saved, false);
  }

  /** A primary that may have been replaced first confirms its role, so that it cannot undo its successor's backup. */
  #write(held: HeldSession, copy: Copy, done: (outcome: Outcome) => void): void {
    const { store, settle } = this.#options;
    store.whenSure(held, (isHeld) => {
      if (!isHeld) return done(store.hasLeft(held.key) ? 'conflict' : 'kept');
      if (!hasBackup(held) && !this.#adopt(held, copy)) return done('conflict');
      // All deletions come first, so that the copy never exceeds the limits of a session in between.
      for (const name of namesIn(copy))
        if (copy.get(name) !== held.get(name)) copy.set(name, undefined);
      for (const name of namesIn(held)) copy.set(name, held.get(name));
      const written = (outcome: Outcome): void => {
        const isOver = held.isHeld && namesIn(held).length === 0 && !copy.isDirty;
        if (outcome === 'kept' && isOver && namesIn(copy).length === 0) {
          held.set(marker, undefined);
          settle(held.key);
        }
        done(outcome);
      };
      if (copy.isDirty) copy.lastCommit!.wait(written);
      else written('kept');
    });
  }

  /** Of two instances that restore a due alarm at once, only one commits its next attempt. */
  #restore(copy: Copy): void {
    const { database, store } = this.#options;
    const restore = (outcome: Outcome): void => {
      if (outcome !== 'kept' || store.holderOf(copy.key) !== undefined) return;
      const held = namesIn(copy).length === 0 ? undefined : store.open(copy.key);
      if (held === undefined || hasBackup(held)) return;
      database.count('call-restored');
      this.#adopt(held, copy);
    };
    postponeDueAlarms(copy, database.clock.unixMs());
    if (copy.isDirty) copy.lastCommit!.wait(restore);
    else restore('kept');
  }

  /**
   * Gives a session the marker, and the entries of an earlier backup. Those have been confirmed, so they replace what was
   * written without knowledge of them. Returns false if they have, or if the session has no room.
   */
  #adopt(held: HeldSession, copy: Copy): boolean {
    const { loaded, settle } = this.#options;
    const { value, expiry } = entryPrefixes;
    const differing = namesIn(copy).filter((name) => held.get(name) !== copy.get(name));
    const isReplacing = differing.some((name) => held.get(name) !== undefined);
    const isAdopted = hasRoom(() => {
      for (const name of differing) {
        const ofExpiry = expiry + name.slice(value.length);
        if (name.startsWith(value)) held.set(ofExpiry, copy.get(ofExpiry), 'call');
        held.set(name, copy.get(name), 'call');
      }
      held.set(marker, '1', 'dialog');
    });
    if (differing.length > 0) {
      loaded(held);
      settle(held.key);
    }
    return isAdopted && !isReplacing;
  }
}

/** Returns the names of the entries that hold values and alarms. */
function namesIn(entries: SessionEntries): string[] {
  const { value, expiry, alarm } = entryPrefixes;
  return [value, expiry, alarm].flatMap((prefix) => [...entries.namesWith(prefix)]);
}
