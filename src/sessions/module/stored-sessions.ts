import type { KeyDigest } from '../../base/key-digest.ts';
import { own } from '../../base/own-text.ts';
import { isDigestOfCall } from '../../protocol/ring/index.ts';
import { sessionLimits } from '../replication/limits.ts';
import { hasRoom } from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import type { DueSession } from '../store/driver.ts';
import { storeLimits } from '../store/limits.ts';
import type { Round } from '../store/round.ts';
import type { CopyOwner, SessionDatabase } from '../store/session-database.ts';
import { applicationLimits } from './limits.ts';
import { completedLabel } from './session-entries.ts';
import { PendingTimers } from './pending-timers.ts';
import { labelEntry, writeLabel } from './session-label.ts';
import { SessionTies, type SessionTiesOptions } from './session-ties.ts';
import { StoredCalls, type StoredCallsOptions } from './stored-calls.ts';
import { StoredExpiry } from './stored-expiry.ts';
import type { Visit } from './visit.ts';

/*
 * The life of a session whose values are in a database: its load, its place, and its departure from memory.
 *
 * While such a session is in memory, its label in replicated memory marks the instance that has it. Requests therefore
 * follow it, and a drain moves it, as they do for any session. Nothing else depends on that marker: if two instances take
 * themselves for the primary, the database keeps the writes of only one.
 */

export interface StoredSessionsOptions extends StoredCallsOptions, SessionTiesOptions {
  /** Called when another instance has written to a session, so that the clients of this one have missed a change. */
  readonly changedElsewhere: (key: KeyDigest) => void;
  readonly unloaded: (key: KeyDigest) => void;
  /** Lists the keys of the sessions that have any request in progress, or a connection. */
  readonly busyKeys: () => Iterable<KeyDigest>;
}

export class StoredSessions implements CopyOwner {
  readonly timers: PendingTimers;
  readonly ties: SessionTies;
  readonly calls: StoredCalls;
  readonly #options: StoredSessionsOptions;
  readonly #database: SessionDatabase;
  readonly #expiry: StoredExpiry;
  /** The sessions that have left while a handler may still run here. */
  readonly #leftBehind = new Set<KeyDigest>();

  constructor(options: StoredSessionsOptions) {
    this.#options = options;
    this.#database = options.database;
    this.timers = new PendingTimers(options.database.clock.now, (key) => this.ties.timerFired(key));
    this.ties = new SessionTies(options, this.timers);
    this.calls = new StoredCalls(options);
    this.#expiry = new StoredExpiry(options.database, {
      isInUse: options.isInUse,
      woken: (copy) =>
        isDigestOfCall(copy.key) ? this.calls.woken(copy) : this.loaded(copy, false),
    });
    options.database.attach(this);
  }

  get isDown(): boolean {
    return this.#database.isDown;
  }

  /** Returns this object if a session's values belong in the database. Those of a Call-ID have at most a backup there. */
  for(key: KeyDigest): this | undefined {
    return key === '' || isDigestOfCall(key) ? undefined : this;
  }

  copyOf(key: KeyDigest): Copy {
    return this.#database.copyOf(key);
  }

  /** Returns the copy of a session if it is loaded. */
  find(key: KeyDigest): Copy | undefined {
    const copy = this.#database.peek(key);
    return copy?.isLoaded === true ? copy : undefined;
  }

  /**
   * Returns the writes of other handlers that a visit's output may report. In an outage, those of earlier turns wait for
   * long, and must not fail a handler that uses no value.
   *
   * @param isEvent whether the writes of this turn count for all sessions
   */
  reportableWrites(visit: Visit, isEvent: boolean): Round[] {
    const { written } = this.#database;
    const { copy, writeCount } = visit;
    const copies = isEvent ? [...written] : [];
    if (copy !== undefined && copy.writeCount !== writeCount && (!this.isDown || written.has(copy)))
      copies.push(copy);
    return copies.map(({ lastWrite }) => lastWrite!);
  }

  /** Lists the keys of the sessions in which a write of the module waits for its commit. */
  *uncommitted(): Generator<KeyDigest> {
    for (const { key, lastWrite } of this.#database.copies())
      if (lastWrite?.isCommit === true && lastWrite.outcome === undefined) yield key;
    yield* this.calls.unsaved();
  }

  /** Calls back once a visit may use its session's copy, or cannot get it. {@link label} must follow. */
  enter(visit: Visit, proceed: () => void): void {
    const copy = this.#copyFor(visit);
    if (!this.#database.isReady(copy) && this.#database.admitsLoad(copy))
      return this.whenChecked(visit, [], proceed);
    this.#begin(visit, copy);
    proceed();
  }

  /** Gives a visit the session of a cookie that it has just issued. */
  enterNew(visit: Visit): void {
    this.#copyFor(visit).beginEmpty();
    this.label(visit);
  }

  /** Gives a session the name of a visit that has been found to belong to it. */
  label({ copy, label }: Visit): void {
    if (copy === undefined) return;
    const isNamed = copy.label.name === undefined && label.name !== undefined;
    const name = isNamed ? own(label.name) : undefined;
    copy.label = completedLabel(copy.label, { ...label, name });
    if (isNamed && copy.size > 0 && !this.isDown) copy.commit();
  }

  /**
   * Like {@link enter}, but always asks the database.
   * @param done gets those of the receipts that exist, or undefined if the database is down
   * @param isUrgent false if no client waits
   */
  whenChecked(
    visit: Visit,
    receipts: readonly string[],
    done: (found: readonly string[] | undefined) => void,
    isUrgent = true,
  ): void {
    const copy = this.#copyFor(visit);
    const checked = (found: readonly string[] | undefined): void => {
      visit.isChecked = found !== undefined;
      this.#begin(visit, copy);
      done(found);
    };
    this.#database.check(copy, { receipts, done: checked }, isUrgent);
  }

  /** Begins to load a copy for which no handler waits. */
  load(copy: Copy, isUrgent = true): void {
    if (copy.hasChecks || (isUrgent && !this.#database.admitsLoad(copy))) return;
    this.#database.check(copy, { receipts: [], done: () => undefined }, isUrgent);
  }

  /** Calls back after a delay, or later if the database is down by then. */
  whenUp(delayMs: number, callback: () => void): void {
    this.#database.clock.after(delayMs, () => {
      if (this.isDown) this.whenUp(applicationLimits.rerunMs, callback);
      else callback();
    });
  }

  /** Makes the next handler of a session wait for a check. */
  doubt(key: KeyDigest): Copy {
    const copy = this.copyOf(key);
    copy.isInDoubt = true;
    return copy;
  }

  /** Must be called when a session has come from another instance, which may still write for a while. */
  moved(key: KeyDigest): Copy {
    const copy = this.doubt(key);
    copy.contendedUntilMs = this.#database.clock.now() + storeLimits.contendedMs;
    return copy;
  }

  /** Must be called when a session has left. A handler that stays behind cannot wait for a check, so its copy is kept fresh. */
  left(key: KeyDigest): void {
    this.moved(key);
    if (this.#leftBehind.size === 0) this.#refreshLater();
    this.#leftBehind.add(key);
  }

  #refreshLater(): void {
    const { store, handlers } = this.#options;
    this.#database.clock.after(sessionLimits.gatePollMs, () => {
      const running = new Set(handlers());
      for (const key of this.#leftBehind) {
        if (running.has(key) && store.hasLeft(key)) this.load(this.copyOf(key));
        else this.#leftBehind.delete(key);
      }
      if (this.#leftBehind.size > 0) this.#refreshLater();
    });
  }

  /** Marks this instance as the one that has a session, unless another one has it. */
  mark(copy: Copy): void {
    const { store } = this.#options;
    const held = store.holderOf(copy.key) === undefined ? store.open(copy.key) : undefined;
    if (held === undefined || held.get(labelEntry) !== undefined) return;
    writeLabel(held, copy.label);
    if (held.get(labelEntry) === undefined) hasRoom(() => held.set(labelEntry, '{}'));
  }

  /** Loads a session whose alarm or expiry is due soon. Local timers then fire its alarms. */
  wake(due: DueSession): void {
    if (!this.#options.store.isMoving(due.key)) this.#expiry.wake(due);
  }

  // --- The callbacks of the database

  loaded(copy: Copy, hasChanged: boolean): void {
    if (isDigestOfCall(copy.key)) return;
    if (copy.size > 0) this.mark(copy);
    this.#options.loaded(copy);
    if (hasChanged) this.#options.changedElsewhere(copy.key);
  }

  committing(copy: Copy): void {
    this.#expiry.recordUse(copy);
  }

  whenReplicated(key: KeyDigest, done: () => void): void {
    const { store } = this.#options;
    const held = store.find(key);
    if (held === undefined) done();
    else store.whenReplicated(held, done);
  }

  /** A pending timer counts as a use unless it is unreferenced, and marks even a session that has no value yet. */
  scanning(): void {
    this.#expiry.scanning();
    for (const key of this.timers.keys(({ state }) => state.hasRef()))
      if (this.for(key)?.find(key) !== undefined) this.mark(this.copyOf(key));
  }

  inUse(): (key: KeyDigest) => boolean {
    const { busyKeys, isInUse } = this.#options;
    const busy = new Set(busyKeys());
    return (key) => busy.has(key) || isInUse(key);
  }

  unloaded(key: KeyDigest): void {
    const { store, unloaded } = this.#options;
    if (isDigestOfCall(key)) return;
    store.findUnlessLeft(key)?.set(labelEntry, undefined);
    unloaded(key);
  }

  // --- Visits

  #copyFor(visit: Visit): Copy {
    return (visit.copy = this.copyOf(visit.key));
  }

  #begin(visit: Visit, copy: Copy): void {
    if (!visit.isChecked) copy.missedCheck();
    if (copy.isLoaded) this.#expiry.visited(copy);
    visit.writeCount = copy.writeCount;
  }
}
