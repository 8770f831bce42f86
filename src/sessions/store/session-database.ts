import { randomBytes } from 'node:crypto';
import type { Counters } from '../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { LimitedLog } from '../../base/limited-log.ts';
import type { Log } from '../../base/log.ts';
import { own } from '../../base/own-text.ts';
import type { SessionPorts } from '../replication/ports.ts';
import { Copy, type Check, type CopyParts } from './copy.ts';
import type { Commit, Snapshot, StoreDriver, StoreFaultKind } from './driver.ts';
import { Lane, type LaneOptions } from './lane.ts';
import { storeLimits } from './limits.ts';
import { WriteCount } from './write-count.ts';

/*
 * A database holds a module's values and alarms, so that an acknowledged write outlasts every peer. It also decides
 * between two instances that write to one session, by compare-and-set, so the peers need no consensus of their own.
 * Dialogs stay in replicated memory (`replication/`), so calls go on while the database is down.
 *
 * This file has the loaded sessions of one process (`copy.ts`), and the two lanes in which their operations travel
 * (`lane.ts`). `waker.ts` loads the sessions whose alarms are due. `module/stored-sessions.ts` connects them to a module.
 */

export interface DatabaseStatus {
  /** Set while an operation has gone without a reply for too long. */
  readonly outage: { readonly kind: StoreFaultKind; readonly cause: string } | undefined;
  /** The time since the database was found to have lost confirmed commits, if that is recent. */
  readonly rewindAgeMs: number | undefined;
  /** The number of sessions whose values are in this process's memory. */
  readonly loaded: number;
  /** The number of those that wait for a load or a commit. */
  readonly waiting: number;
}

export interface DatabaseClock extends Pick<SessionPorts, 'after'> {
  readonly now: () => number;
  readonly unixMs: () => number;
}

export interface SessionDatabaseOptions extends Pick<CopyParts, 'idleMs'> {
  readonly driver: StoreDriver;
  /** The name of this process, and the tag of its module's pool. */
  readonly name: string;
  readonly poolTag: string;
  readonly clock: DatabaseClock;
  readonly counters: Pick<Counters, 'count'>;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

/** The callbacks of the code that uses the copies. */
export interface CopyOwner extends Pick<CopyParts, 'loaded' | 'committing' | 'whenReplicated'> {
  /** Called at each interval of `scanMs`, before unused copies are unloaded. */
  scanning(): void;
  /** Returns a function that tells whether a session must stay in memory now. */
  inUse(): (key: KeyDigest) => boolean;
  unloaded(key: KeyDigest): void;
}

export class SessionDatabase {
  readonly driver: StoreDriver;
  readonly idleMs: number | undefined;
  readonly poolTag: string;
  readonly clock: DatabaseClock;
  readonly count: (reason: string) => void;
  /** The copies to which the module has written in this turn of the event loop. */
  readonly written: Set<Copy> = new Set<Copy>();
  readonly #log: SessionDatabaseOptions['log'];
  readonly #parts: CopyParts;
  readonly #writes: WriteCount;
  readonly #copies = new Map<KeyDigest, Copy>();
  /** The copies that have been unloaded. A module that has kept a `Session` for a timer can still use its copy. */
  readonly #dormant = new Map<KeyDigest, WeakRef<Copy>>();
  readonly #collected = new FinalizationRegistry<KeyDigest>((key) => {
    if (this.#dormant.get(key)?.deref() === undefined) this.#dormant.delete(key);
  });
  readonly #due = new Set<Copy>();
  /** The copies whose checks wait until no request has to. */
  readonly #backlog = new Set<Copy>();
  #owner: CopyOwner | undefined;
  #contendedUntilMs = -Infinity;
  #rewoundMs = -Infinity;
  #isFlushing = false;
  #isStopped = false;

  constructor({ driver, name, poolTag, clock, counters, log, idleMs }: SessionDatabaseOptions) {
    const after: DatabaseClock['after'] = (delayMs, callback) =>
      clock.after(delayMs, () => this.#isStopped || callback());
    const limitedLog = new LimitedLog(log, clock.now);
    const processToken = randomBytes(12).toString('base64url');
    let commitCount = 0;
    this.driver = driver;
    this.idleMs = idleMs;
    this.poolTag = poolTag;
    this.#writes = new WriteCount(driver, name);
    this.clock = { now: clock.now, unixMs: clock.unixMs, after };
    this.count = (reason) => counters.count('session_store', reason);
    this.#log = log;
    const events: Omit<LaneOptions<never, never>, 'send' | 'siding'> = {
      after,
      advanced: () => this.#flushSoon(),
      failed: () => this.count('failed-operation'),
      changed: () => this.#outageChanged(),
    };
    const send: StoreDriver['commit'] = (batch) => this.#writes.commit(batch);
    const siding = new Lane<Commit, Snapshot | undefined>({
      ...events,
      send,
      isSingle: true,
      changed: (): void => {
        if (!siding.isDown || this.isDown || this.#parts.commits.fault !== undefined) return;
        limitedLog.warn(
          { keyDigest: siding.operations[0]?.item.key, cause: siding.fault?.message },
          "the session store does not confirm the commit of a session, whose requests fail until it does; look for an open transaction that locks the session's rows, or for a slow trigger",
        );
      },
    });
    this.#parts = {
      ...this.clock,
      idleMs,
      count: this.count,
      loads: new Lane({ ...events, send: (batch) => driver.load(batch, name) }),
      commits: new Lane({ ...events, send, siding }),
      newVersion: () => `${processToken}.${(++commitCount).toString(36)}`,
      due: (copy) => this.#sendSoon(copy),
      written: (copy) => {
        this.written.add(copy);
        this.#flushSoon();
      },
      lost: ({ key }) =>
        limitedLog.warn(
          { keyDigest: key },
          "writes for which no request waited were lost, because another instance had changed their session; an alarm or ended runs again, but a module's timer does not",
        ),
      loaded: (copy, hasChanged) => this.#owner?.loaded(copy, hasChanged),
      committing: (copy) => this.#owner?.committing(copy),
      rejected: ({ key }, { message: cause }) => {
        this.count('rejected');
        limitedLog.warn(
          { keyDigest: key, cause },
          "the session store has rejected a session's changes, and the requests that made them have failed; check the constraints and triggers of its tables",
        );
      },
      whenReplicated: (key, done) =>
        this.#owner?.whenReplicated(key, () => {
          done();
          this.#flushSoon();
        }),
    };
  }

  get status(): DatabaseStatus {
    const { loads, commits } = this.#parts;
    const lane = [commits, loads].find(({ isDown }) => isDown);
    const silence = `it has not replied for ${storeLimits.downMs / 1_000} s`;
    const { kind = 'unreachable', message: cause = silence } = lane?.fault ?? {};
    const waiting = loads.size + commits.size + this.#due.size + this.#backlog.size;
    const ageMs = this.clock.now() - this.#rewoundMs;
    const rewindAgeMs = ageMs < storeLimits.rewindNoticeMs ? ageMs : undefined;
    return { outage: lane && { kind, cause }, rewindAgeMs, loaded: this.#copies.size, waiting };
  }

  /** Whether a write could not be confirmed now. A full database may still serve reads. */
  get isDown(): boolean {
    return this.#parts.loads.isDown || this.#parts.commits.isDown;
  }

  /** Whether more sessions may be loaded for their alarms. */
  get hasRoom(): boolean {
    return this.#backlog.size === 0 && this.#copies.size <= storeLimits.loadedMax;
  }

  attach(owner: CopyOwner): void {
    this.#owner = owner;
    this.#unloadLater(0);
    this.#watchForRewind();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Must be called when peers have come or gone, because sessions may then have two primaries. */
  membersChanged(): void {
    this.#contendedUntilMs = this.clock.now() + storeLimits.contendedMs;
  }

  copies(): Iterable<Copy> {
    return this.#copies.values();
  }

  /** Returns the copy of a session if it is in memory. This does not count as a use. */
  peek(key: KeyDigest): Copy | undefined {
    return this.#copies.get(key);
  }

  /** Returns the copy of a session, which may not be loaded yet. */
  copyOf(key: KeyDigest): Copy {
    let copy = this.#copies.get(key);
    if (copy === undefined) {
      copy = this.#dormant.get(key)?.deref() ?? new Copy(own(key), this.#parts);
      this.#dormant.delete(key);
      this.#collected.unregister(copy);
      this.#copies.set(copy.key, copy);
    }
    copy.usedMs = this.clock.now();
    return copy;
  }

  /** Whether a handler may use a copy at once. It never overtakes one that waits. */
  isReady(copy: Copy): boolean {
    const contendedUntilMs = Math.max(copy.contendedUntilMs, this.#contendedUntilMs);
    return !copy.isInDoubt && !copy.hasChecks && this.clock.now() >= contendedUntilMs;
  }

  /**
   * Loads a copy or checks its version. If the database is down, the caller is told so at once.
   * @param isUrgent false if no client waits
   */
  check(copy: Copy, check: Check, isUrgent = true): void {
    const { loads } = this.#parts;
    copy.check(check);
    if (loads.isDown || copy.isStalled) copy.giveUp();
    else if (!isUrgent) {
      this.#backlog.add(copy);
      this.#flushSoon();
    } else this.#sendSoon(copy);
  }

  /** Whether a request may wait for the first load of a session. */
  admitsLoad(copy: Copy): boolean {
    const isFull = this.#parts.loads.size >= storeLimits.waitingLoadsMax;
    if (!isFull || copy.isLoaded || copy.isBusy) return true;
    this.count('loads-full');
    return false;
  }

  /** Sends a load that nobody needs, so that an outage is known before a request meets it. */
  probe(): void {
    const { loads } = this.#parts;
    if (loads.size > 0) return;
    const ignore = (): void => undefined;
    const item = { key: noDigest, known: undefined, receipts: [] };
    loads.add({ item, characters: 0, done: ignore, stalled: ignore });
    this.#flushSoon();
  }

  /** Resolves when no operation is left, or after the time in which the database must reply. */
  async whenIdle(): Promise<void> {
    const { downMs, retryMs } = storeLimits;
    for (let waitedMs = 0; waitedMs < downMs && this.status.waiting > 0; waitedMs += retryMs)
      await new Promise<void>((resolve) => void this.clock.after(retryMs, resolve));
  }

  #sendSoon(copy: Copy): void {
    this.#due.add(copy);
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.clock.after(0, () => this.#flush());
  }

  #flush(): void {
    const { loads, commits } = this.#parts;
    const due = [...this.#due];
    this.#isFlushing = false;
    this.#due.clear();
    this.written.clear();
    for (const copy of due) copy.send();
    for (const copy of this.#backlog) {
      if (loads.isDown) copy.giveUp();
      else if (loads.size < storeLimits.backgroundLoadsMax) copy.send();
      else break;
      this.#backlog.delete(copy);
    }
    // Only a reply ends a failure, and all loads may have been abandoned.
    if (loads.fault !== undefined) this.probe();
    loads.flush();
    commits.flush();
  }

  #outageChanged(): void {
    const { outage } = this.status;
    this.#flushSoon();
    if (outage === undefined) return this.#log.info({}, 'the session store is available again');
    this.count('down');
    this.#log.error(
      outage,
      'the session store is not available, so requests that use values fail while calls go on; check the database',
    );
  }

  #watchForRewind(): void {
    const report = (hasFallen: boolean): void => {
      if (!hasFallen) return;
      this.#rewoundMs = this.clock.now();
      this.count('rewound');
      this.#log.error(
        {},
        'the session store has gone back in time, and has lost writes that it had confirmed; unless you have restored a backup, make its standby synchronous',
      );
    };
    // The lanes report an outage.
    void this.#writes
      .hasFallen()
      .then(report, () => undefined)
      .then(() => this.clock.after(storeLimits.rewindCheckMs, () => this.#watchForRewind()));
  }

  /** @param scans the number of scans since the last one that looked at every copy */
  #unloadLater(scans: number): void {
    const { scanMs, unloadMs } = storeLimits;
    this.clock.after(scanMs, () => {
      this.#owner!.scanning();
      const isDue = scans * scanMs >= unloadMs / 12;
      if (isDue) this.#unloadUnused(unloadMs);
      for (let idleMs = unloadMs / 2; idleMs > 100 && this.#isCrowded(); idleMs /= 2)
        this.#unloadUnused(idleMs, () => this.count('unloaded-for-room'));
      this.#unloadLater(isDue ? 0 : scans + 1);
    });
  }

  #isCrowded(): boolean {
    let characters = 0;
    for (const copy of this.#copies.values()) characters += copy.characters;
    const { loadedMax, loadedCharactersMax } = storeLimits;
    return this.#copies.size > loadedMax || characters > loadedCharactersMax;
  }

  #unloadUnused(idleMs: number, unloaded?: () => void): void {
    const nowMs = this.clock.now();
    const isInUse = this.#owner!.inUse();
    for (const [key, copy] of this.#copies) {
      if (nowMs - copy.usedMs < idleMs || copy.isBusy || isInUse(key)) continue;
      copy.unloaded();
      this.#copies.delete(key);
      this.#dormant.set(key, new WeakRef(copy));
      this.#collected.register(copy, key, copy);
      this.#owner!.unloaded(key);
      unloaded?.();
    }
  }
}
