import type { KeyDigest } from '../../base/key-digest.ts';
import { idleDelayMs } from '../module/session-times.ts';
import type { DueSession } from './driver.ts';
import { storeLimits } from './limits.ts';
import type { SessionDatabase } from './session-database.ts';

/*
 * Loads the sessions whose alarms or expiries are due. A row stays due until a commit changes it, so no alarm can be
 * missed while the ring changes. Every peer reads all due rows, and wakes those whose requests it would get.
 */

/** Where the sessions of a cluster are. */
export interface SessionPlaces {
  /**
   * Returns `here` if this instance is a session's primary, `owner` if the session would begin here, `stand-in` if it could
   * begin here, and `none` if another instance is known to have it or this one takes no such session.
   */
  claimTo(key: KeyDigest): 'here' | 'owner' | 'stand-in' | 'none';
  /** Whether any instance of this one's pool accepts new sessions. */
  readonly hasReadyInstance: boolean;
  /** The peers that gossip has declared dead, without those that have left. */
  readonly deadPeers: ReadonlySet<string>;
  /** Calls back with the instance that has a session, after asking the other peers if necessary. */
  find(key: KeyDigest, done: (instance: string | undefined) => void): void;
}

interface Sighting {
  readonly wakeUnixMs: number;
  readonly sinceMs: number;
}

type ReadPage = (
  byUnixMs: number,
  after: DueSession | undefined,
  size: number,
) => Promise<readonly DueSession[]>;

/** Starts the scans of a database. Idle sessions have a scan of their own, so that a backlog of them holds up no alarm. */
export function startWaking(
  database: SessionDatabase,
  places: SessionPlaces,
  wake: (it: DueSession) => void,
): void {
  const { driver, idleMs } = database;
  const reads: ReadPage[] = [(...page) => driver.due(...page)];
  if (idleMs !== undefined) reads.push(idlePages(database, idleDelayMs(idleMs)));
  for (const read of reads) new Scan(database, places, read, wake).scanLater();
  pruneAfter(database, storeLimits.pruneMs);
}

/** Reads one page in each interval of a scan, because a new setting can make millions of sessions due at once. */
function idlePages({ driver, poolTag, clock }: SessionDatabase, delayMs: number): ReadPage {
  return async (byUnixMs, after, size) => {
    if (after !== undefined)
      await new Promise<void>((done) => void clock.after(storeLimits.scanMs, done));
    const last = after && { key: after.key, sinceUnixMs: after.wakeUnixMs - delayMs };
    const page = await driver.idle(poolTag, byUnixMs - delayMs, last, size);
    return page.map(({ key, sinceUnixMs }) => ({ key, wakeUnixMs: sinceUnixMs + delayMs }));
  };
}

function pruneAfter(database: SessionDatabase, delayMs: number): void {
  const { driver, clock } = database;
  const { receiptMs, pageRows, pruneMs, retryMs } = storeLimits;
  clock.after(delayMs, () => {
    driver.prune(Math.floor(clock.unixMs()) - receiptMs, pageRows).then(
      (count) => pruneAfter(database, count < pageRows ? pruneMs : retryMs),
      () => pruneAfter(database, pruneMs),
    );
  });
}

class Scan {
  readonly #database: SessionDatabase;
  readonly #read: ReadPage;
  readonly #places: SessionPlaces;
  readonly #wake: (session: DueSession) => void;
  /** The overdue sessions of other instances at the head of the last scan, and of the present one. A backlog moves its head. */
  #overdue = new Map<KeyDigest, Sighting>();
  #seen = new Map<KeyDigest, Sighting>();
  #searchCount = 0;

  constructor(
    database: SessionDatabase,
    places: SessionPlaces,
    read: ReadPage,
    wake: (it: DueSession) => void,
  ) {
    this.#database = database;
    this.#read = read;
    this.#places = places;
    this.#wake = wake;
  }

  scanLater(): void {
    const { clock } = this.#database;
    this.#overdue = this.#seen;
    this.#seen = new Map();
    clock.after(storeLimits.scanMs, () =>
      this.#readPage(Math.floor(clock.unixMs()) + storeLimits.wakeAheadMs, undefined),
    );
  }

  #readPage(byUnixMs: number, after: DueSession | undefined): void {
    const database = this.#database;
    this.#read(byUnixMs, after, storeLimits.pageRows).then(
      (page) =>
        this.#consider([...page].reverse(), () => {
          if (page.length < storeLimits.pageRows) this.scanLater();
          else this.#readPage(byUnixMs, page.at(-1));
        }),
      () => {
        database.probe();
        this.scanLater();
      },
    );
  }

  /** Works through a page as fast as its sessions can be found and loaded. */
  #consider(rest: DueSession[], done: () => void): void {
    const { backgroundLoadsMax, wakePauseMs } = storeLimits;
    const count = this.#database.hasRoom ? backgroundLoadsMax - this.#searchCount : 0;
    for (let begun = 0; begun < count && rest.length > 0;)
      if (this.#wakeIfOurs(rest.pop()!)) begun++;
    if (rest.length === 0) done();
    else this.#database.clock.after(wakePauseMs, () => this.#consider(rest, done));
  }

  #wakeIfOurs(session: DueSession): boolean {
    const { key } = session;
    const claim = this.#places.claimTo(key);
    if (claim === 'none' || (claim === 'stand-in' && !this.#isLate(session))) return false;
    if (claim === 'here') this.#wake(session);
    else {
      this.#searchCount++;
      this.#places.find(key, (instance) => {
        this.#searchCount--;
        if (instance === undefined) this.#wake(session);
      });
    }
    return true;
  }

  /** Peers that disagree about the ring may each take another one for the owner. */
  #isLate({ key, wakeUnixMs }: DueSession): boolean {
    const { now, unixMs } = this.#database.clock;
    if (wakeUnixMs > unixMs() || this.#seen.size >= storeLimits.pageRows) return false;
    const last = this.#overdue.get(key);
    const sinceMs = last?.wakeUnixMs === wakeUnixMs ? last.sinceMs : now();
    const isLate = now() - sinceMs >= storeLimits.lateMs;
    if (!isLate) this.#seen.set(key, { wakeUnixMs, sinceMs });
    return isLate;
  }
}
