import type { KeyDigest } from '../../base/key-digest.ts';
import type { Ownership } from './diverged-copies.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';

/**
 * The purpose of a write, which decides whether a full instance accepts it (`admission.ts`): an ordinary value, a value
 * of the request that issues the session's cookie, a value of a call, or the state of a call's dialog.
 */
export type SessionUse = 'value' | 'new-cookie' | 'call' | 'dialog';

/** The error of a write for which the instance has no room. */
export class InstanceFullError extends RangeError {}

/** The state of one routing key, as its primary sees it. Entries are named texts, usually JSON. */
export interface HeldSession {
  /** The digest of the routing key, 22 characters long. */
  readonly key: KeyDigest;
  /** Becomes false once another instance is the primary or the session has been released. */
  readonly isHeld: boolean;
  /** The number of entries. */
  readonly size: number;
  get(name: string): string | undefined;
  /** Returns the names of all entries. */
  names(): Iterable<string>;
  /** Returns the names with a prefix of two characters, oldest change first, without a scan of a large session. */
  namesWith(prefix: string): ReadonlySet<string>;
  /** Sets an entry, or removes it if `value` is undefined. Throws a RangeError if a limit would be exceeded. */
  set(name: string, value: string | undefined, use?: SessionUse): void;
}

/** The application's callbacks for changes that the store initiates. */
export interface SessionOwner {
  /** Called when this instance has been promoted to the session's primary. */
  resumed(session: HeldSession): void;
  /** Called when another instance has become the primary. The application must stop acting for the session. */
  lost(session: HeldSession): void;
  /** Called when entries from another primary have been merged in. */
  merged(session: HeldSession): void;
  /** Returns undefined unless several sessions may share the record, and its primary chooses their owner. */
  ownershipOf?(key: KeyDigest): Ownership | undefined;
  /** Returns whether a session has a call, whose replica even a full instance stores. */
  hasCall(session: HeldSession): boolean;
  /** Returns whether a session has a dialog, an alarm or a WebSocket, so that it must not be dropped for room. */
  isInUse(session: HeldSession): boolean;
}

/** What keeps the sessions of a module with a database at this instance. */
export interface StoredActivity {
  isDown(): boolean;
  /** Lists the keys of the sessions with a timer for which a drain should wait. */
  timed(drainBeganMs: number): Iterable<KeyDigest>;
  /** Lists the keys of the sessions that have a WebSocket or an event stream. */
  connected(): Iterable<KeyDigest>;
  /** Returns whether a session has been used so lately that it may never leave memory. */
  isActive(key: KeyDigest): boolean;
  /** Returns whether a session has a dialog, a long timer or values in replicated memory, or is used outside its handlers. */
  isTied(key: KeyDigest): boolean;
  /** Returns whether a session has any pending timer, or a load or a commit is under way. */
  isBusy(key: KeyDigest): boolean;
}

/** The part of an application's state that is not replicated, which stays here when a session moves. */
export interface SessionActivity {
  /** Undefined if all values are in replicated memory. */
  readonly stored?: StoredActivity | undefined;
  /** Whether the application can restart a session's timers at another instance. If not, its sessions stay in a drain. */
  canResume(): boolean;
  /** Lists the ringing calls and the requests in progress, each with the key of its session. */
  work(): Iterable<readonly [key: KeyDigest, work: object]>;
  /** Lists the keys of the sessions whose requests a handler is working on. A call that rings is not among them. */
  handlers(): Iterable<KeyDigest>;
  /** Lists the keys of the sessions whose incoming calls ring, or whose module has asked for the same patience. */
  ringing(): Iterable<KeyDigest>;
  /** Lists the keys of the sessions in which an answered call is being bridged to a new one, which a move would cancel. */
  bridging(): Iterable<KeyDigest>;
  /** Returns the key of the session that has an in-dialog request's dialog at this instance. */
  sessionOfDialog(request: SipMessage): KeyDigest | undefined;
  /** Returns whether a request belongs to a server transaction of the application. */
  hasTransaction(request: Buffer): boolean;
  /** Called once the other peers have had time to learn of a drain, before the first session is handed over. */
  drainBegan(): void;
  /** Closes the WebSockets of sessions that are about to move. Returns the keys of those whose listeners may still write. */
  closeWebSockets(keys: ReadonlySet<KeyDigest>): ReadonlySet<KeyDigest>;
  /** Called when another instance has become the primary of a session, for any reason. */
  moved(key: KeyDigest): void;
  /** Called when this instance learns that a session has begun at another one. */
  beganElsewhere(key: KeyDigest): void;
}

/** The sessions of one instance, as its application sees them. */
export interface SessionStore {
  attach(owner: SessionOwner): void;
  /** Marks the application as a module, whose sessions a drain hands over and whose primaries confirm their role. */
  observe(activity: SessionActivity): void;
  /**
   * Returns the session with this instance as its primary, after promoting a replica or starting a new session if
   * necessary. Returns undefined if a new session finds no room. A promotion always succeeds.
   */
  open(key: KeyDigest, use?: SessionUse): HeldSession | undefined;
  /** Records that a client has come back to a session, which is therefore never dropped for room. */
  claim(key: KeyDigest): void;
  /**
   * Calls back when the module's code may run for a session that has just been promoted, unless it has left by then.
   * {@link SessionOwner.resumed} must call it.
   */
  whenSafe(session: HeldSession, run: () => void): void;
  /** Returns whether that code is postponed, because the session may have crashed its former primaries. */
  isPostponed(session: HeldSession): boolean;
  /**
   * Returns the session if this instance is its primary, or has a replica and cannot reach the primary. Never starts
   * one.
   */
  find(key: KeyDigest): HeldSession | undefined;
  /** Like {@link find}, but never takes back a session that {@link hasLeft}. */
  findUnlessLeft(key: KeyDigest): HeldSession | undefined;
  /** Returns the primary of a session if that is another, reachable instance. Requests should be forwarded there. */
  holderOf(key: KeyDigest): string | undefined;
  /** Records that a request was routed to the local application, which may therefore begin its session again. */
  admitted(key: KeyDigest): void;
  /** Returns whether another instance has the session, so that this one must not act for it. */
  hasLeft(key: KeyDigest): boolean;
  /**
   * Returns whether a session is on offer or about to return to its owner, so that no alarm may begin here.
   * @param withinMs also counts a session that is free to move, if the drain's patience with ringing calls ends within this time
   */
  isMoving(key: KeyDigest, withinMs?: number): boolean;
  /** Records that the application has tried to write to a session that has left. */
  discarded(key: KeyDigest): void;
  /** Returns a mark of the present moment for {@link hasDiscardedSince}. */
  mark(): number;
  /** Returns whether a write to a session may have been lost here since a {@link mark}. */
  hasDiscardedSince(key: KeyDigest, mark: number): boolean;
  /** Returns whether another instance has taken a session from this healthy one, without waiting for its handlers. */
  wasOvertaken(key: KeyDigest): boolean;
  /** Whether this process has just resumed from a stall, and does not know yet if a replica has taken a session over. */
  mayBeReplaced(key: KeyDigest): boolean;
  /** Takes a moved or offered session back at once, if a former handle on it still shows the entries of this instance's replica. */
  takeBack(former: HeldSession): void;
  /** Asks for a session back, and calls `done` when it has come or the wait has timed out. */
  recall(key: KeyDigest, done: () => void): void;
  /** Lists the sessions for which this instance is the primary. */
  held(): Iterable<HeldSession>;
  /** Returns the entry names of a session or its replica, or undefined if this instance has no record of it. */
  peek(key: KeyDigest): readonly string[] | undefined;
  /**
   * Calls back once, possibly synchronously, when all changes so far are replicated, and after 100 ms at the latest. It
   * does not wait if there is no instance to hold a replica, and waits longer if the primary's role is in doubt.
   */
  whenReplicated(session: HeldSession, done: () => void): void;
  /**
   * Calls `done` with whether this instance is still the session's primary. After a stall or a lost link, this instance
   * may have been declared dead, so it first waits for the replicas to confirm its role, or for a timeout.
   */
  whenSure(session: HeldSession, done: (isHeld: boolean) => void): void;
  /**
   * Calls `done` with whether this instance may begin work for a session now. Unlike {@link whenSure}, it always asks the
   * replicas that respond, and reports false after a timeout or while the session is about to move.
   */
  confirmRole(session: HeldSession, done: (isConfirmed: boolean) => void): void;
  /** Ends the session on all instances. */
  release(session: HeldSession): void;
}

/**
 * Runs the callback `set`, which writes to a session. Returns false if the write was rejected for exceeding a session
 * limit. The store has already counted the rejection in its metrics.
 */
export function hasRoom(set: () => void): boolean {
  try {
    set();
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}
