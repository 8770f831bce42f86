import type { KeyDigest } from '../../../base/key-digest.ts';
import {
  longDigest,
  restOfDigest,
  shortDigest,
  tagOfDigest,
} from '../../../protocol/ring/index.ts';
import type {
  HeldSession,
  SessionActivity,
  SessionOwner,
  SessionStore,
  SessionUse,
} from '../../replication/store.ts';
import {
  GuestSession,
  guestPrefix,
  guestsAmong,
  namesOfGuest,
  firstKeyOwnership,
} from './guest-session.ts';

/**
 * Lets the sessions of colliding routing keys share one replicated record (see `session-keys.ts`).
 *
 * Stamps, queries and replication know only the short digest, so these sessions have one primary, and move and fail over
 * together. The module's side of this adapter sees separate sessions, each with its own key and entries.
 */
export class SharedRecords implements SessionStore {
  readonly #store: SessionStore;
  readonly #localGuestsOf: (short: KeyDigest) => Iterable<KeyDigest>;
  readonly #hasDatabase: boolean;
  /** The handles of the guests of each record. */
  readonly #guests = new WeakMap<HeldSession, Map<KeyDigest, GuestSession>>();
  /** Collects the callbacks of {@link whenSafe} during a promotion, because a record takes only one. */
  #resuming: (() => void)[] | undefined;

  /**
   * @param localGuestsOf lists the guests that may have a handler or a connection here, with or without entries
   * @param hasDatabase whether a database decides which routing key is the first, so that no merge may change that
   */
  constructor(
    store: SessionStore,
    localGuestsOf: (short: KeyDigest) => Iterable<KeyDigest>,
    hasDatabase: boolean,
  ) {
    this.#hasDatabase = hasDatabase;
    this.#store = store;
    this.#localGuestsOf = localGuestsOf;
  }

  attach(owner: SessionOwner): void {
    const forEach = (record: HeldSession, call: (session: HeldSession) => void): void => {
      for (const session of this.#sessionsIn(record)) call(session);
    };
    this.#store.attach({
      resumed: (record) => {
        if (this.#sessionsIn(record).every((it) => it === record)) return owner.resumed(record);
        const runs: (() => void)[] = (this.#resuming = []);
        forEach(record, (session) => hasEntries(session) && owner.resumed(session));
        this.#resuming = undefined;
        this.#store.whenSafe(record, () => {
          for (const run of runs) run();
        });
      },
      lost: (record) => forEach(record, (session) => owner.lost(session)),
      merged: (record) => forEach(record, (session) => owner.merged(session)),
      ownershipOf: (key) =>
        this.#hasDatabase || tagOfDigest(key) === '' ? undefined : firstKeyOwnership,
      hasCall: (record) => this.#sessionsIn(record).some((it) => owner.hasCall(it)),
      isInUse: (record) => this.#sessionsIn(record).some((it) => owner.isInUse(it)),
    });
  }

  observe(activity: SessionActivity): void {
    const keysOf = (short: KeyDigest): KeyDigest[] => [short, ...this.#localGuestsOf(short)];
    const shortened = (keys: Iterable<KeyDigest>): Iterable<KeyDigest> =>
      Iterator.from(keys).map(shortDigest);
    const isAny = (short: KeyDigest, test: (key: KeyDigest) => boolean): boolean => {
      const record = this.#store.find(short);
      const stored = record === undefined ? [] : this.#sessionsIn(record).map(({ key }) => key);
      return [...stored, ...keysOf(short)].some(test);
    };
    const { stored } = activity;
    this.#store.observe({
      ...activity,
      stored: stored && {
        isDown: () => stored.isDown(),
        timed: (drainBeganMs) => shortened(stored.timed(drainBeganMs)),
        connected: () => shortened(stored.connected()),
        isActive: (short) => isAny(short, (key) => stored.isActive(key)),
        isTied: (short) => isAny(short, (key) => stored.isTied(key)),
        isBusy: (short) => isAny(short, (key) => stored.isBusy(key)),
      },
      work: () => Iterator.from(activity.work()).map(([key, work]) => [shortDigest(key), work]),
      handlers: () => shortened(activity.handlers()),
      ringing: () => shortened(activity.ringing()),
      bridging: () => shortened(activity.bridging()),
      sessionOfDialog: (request) => {
        const key = activity.sessionOfDialog(request);
        return key && shortDigest(key);
      },
      closeWebSockets: (keys) =>
        new Set(shortened(activity.closeWebSockets(new Set([...keys].flatMap(keysOf))))),
      moved: (short) => {
        for (const key of keysOf(short)) activity.moved(key);
      },
      beganElsewhere: (short) => {
        for (const key of keysOf(short)) activity.beganElsewhere(key);
      },
    });
  }

  open(key: KeyDigest, use?: SessionUse): HeldSession | undefined {
    const record = this.#store.open(shortDigest(key), use);
    return record === undefined || record.key === key ? record : this.#guestIn(record, key);
  }

  find(key: KeyDigest): HeldSession | undefined {
    const record = this.#store.find(shortDigest(key));
    if (record === undefined || record.key === key) return record;
    return this.#sessionsIn(record).find((it) => it.key === key);
  }

  findUnlessLeft(key: KeyDigest): HeldSession | undefined {
    return this.hasLeft(key) ? undefined : this.find(key);
  }

  *held(): Generator<HeldSession> {
    for (const record of this.#store.held()) yield* this.#sessionsIn(record);
  }

  peek(key: KeyDigest): readonly string[] | undefined {
    const names = this.#store.peek(shortDigest(key));
    return names === undefined || restOfDigest(key) === '' ? names : namesOfGuest(names, key);
  }

  /** The record ends with the last of its sessions. */
  release(session: HeldSession): void {
    const record = recordOf(session);
    if (!session.isHeld) return;
    const others = this.#sessionsIn(record).filter((it) => it !== session && hasEntries(it));
    if (others.length === 0) return this.#store.release(record);
    for (const name of [...session.names()])
      if (!name.startsWith(guestPrefix)) session.set(name, undefined);
    this.#guests.get(record)?.delete(session.key);
  }

  whenSafe(session: HeldSession, run: () => void): void {
    if (this.#resuming === undefined) this.#store.whenSafe(recordOf(session), run);
    else this.#resuming.push(run);
  }

  // --- The other operations concern the whole record.

  claim(key: KeyDigest): void {
    this.#store.claim(shortDigest(key));
  }

  holderOf(key: KeyDigest): string | undefined {
    return this.#store.holderOf(shortDigest(key));
  }

  admitted(key: KeyDigest): void {
    this.#store.admitted(shortDigest(key));
  }

  hasLeft(key: KeyDigest): boolean {
    return this.#store.hasLeft(shortDigest(key));
  }

  isMoving(key: KeyDigest, withinMs?: number): boolean {
    return this.#store.isMoving(shortDigest(key), withinMs);
  }

  discarded(key: KeyDigest): void {
    this.#store.discarded(shortDigest(key));
  }

  mark(): number {
    return this.#store.mark();
  }

  hasDiscardedSince(key: KeyDigest, mark: number): boolean {
    return this.#store.hasDiscardedSince(shortDigest(key), mark);
  }

  wasOvertaken(key: KeyDigest): boolean {
    return this.#store.wasOvertaken(shortDigest(key));
  }

  mayBeReplaced(key: KeyDigest): boolean {
    return this.#store.mayBeReplaced(shortDigest(key));
  }

  recall(key: KeyDigest, done: () => void): void {
    this.#store.recall(shortDigest(key), done);
  }

  isPostponed(session: HeldSession): boolean {
    return this.#store.isPostponed(recordOf(session));
  }

  takeBack(former: HeldSession): void {
    this.#store.takeBack(recordOf(former));
  }

  whenReplicated(session: HeldSession, done: () => void): void {
    this.#store.whenReplicated(recordOf(session), done);
  }

  whenSure(session: HeldSession, done: (isHeld: boolean) => void): void {
    this.#store.whenSure(recordOf(session), done);
  }

  confirmRole(session: HeldSession, done: (isConfirmed: boolean) => void): void {
    this.#store.confirmRole(recordOf(session), done);
  }

  /** Returns the record itself, which is the session of its first routing key, and then its guests. */
  #sessionsIn(record: HeldSession): readonly HeldSession[] {
    for (const rest of guestsAmong(record)) this.#guestIn(record, longDigest(record.key, rest));
    return [record, ...(this.#guests.get(record)?.values() ?? [])];
  }

  #guestIn(record: HeldSession, key: KeyDigest): GuestSession {
    const guests = this.#guests.get(record) ?? new Map<KeyDigest, GuestSession>();
    const guest = guests.get(key) ?? new GuestSession(record, key);
    this.#guests.set(record, guests.set(key, guest));
    return guest;
  }
}

function recordOf(session: HeldSession): HeldSession {
  return session instanceof GuestSession ? session.record : session;
}

/** The entries of guests do not count for the record's own session. */
function hasEntries(session: HeldSession): boolean {
  return session.size > session.namesWith(guestPrefix).size;
}
