import type { KeyDigest } from '../../base/key-digest.ts';
import type { HeldSession, SessionStore } from '../replication/store.ts';

/*
 * No client may be told of a write that was discarded. A handler can outlast its instance's role as the primary, so each
 * request has a fence, which holds its response back until the session's changes are replicated, and reports if any was
 * lost. `replication/session-gate.ts` is the counterpart for a request that has not reached the module yet.
 *
 * A module may write through any `Session` object that it has kept, so the fence watches the whole session.
 */

export class RequestFence {
  readonly #store: SessionStore;
  readonly #mark: number;
  /** The session as the request found it. The handler can still read it after a move, until the response leaves. */
  session: HeldSession | undefined;
  /** Whether a write through the request's own `Session` object was lost. */
  hasLostOwnWrite = false;
  /** Whether such a write was rejected, because the instance is full. */
  hasFoundNoRoom = false;
  /** Whether the request is a call that has begun to ring, which a move does not wait for. */
  hasRung = false;
  /** Whether the request is an open INVITE. Its answer may come after many moves, so each of its writes is watched. */
  awaitsAnswer = false;

  /** Decides whether a write of an alarm's handler is applied. It may also throw to end that handler. */
  admitsWrite: (() => boolean) | undefined;

  /** Must be called when the request reaches the module. */
  constructor(store: SessionStore, key: KeyDigest) {
    this.#store = store;
    this.#mark = store.mark();
    this.session = store.find(key);
  }

  /** Whether the module has written to any session since the request began. */
  get maySeeWrites(): boolean {
    return this.#store.mark() !== this.#mark;
  }

  /**
   * Applies a write of the request, unless its session has left. A ringing call takes the session back, as its answer
   * would, because it would otherwise have to fail. So does a handler from which such a call has taken the session.
   */
  write(key: KeyDigest, apply: () => void): void {
    const store = this.#store;
    const mayTakeBack = this.hasRung || (this.session?.isHeld === false && store.wasOvertaken(key));
    if (mayTakeBack && this.session !== undefined) store.takeBack(this.session);
    if (store.hasLeft(key)) {
      this.hasLostOwnWrite = true;
      return store.discarded(key);
    }
    if (this.admitsWrite?.() === false) return;
    const mark = store.mark();
    apply();
    const held = this.awaitsAnswer ? store.find(key) : undefined;
    if (held === undefined) return;
    store.whenReplicated(held, () => {
      this.hasLostOwnWrite ||= store.hasDiscardedSince(key, mark);
    });
  }

  /** Calls back, possibly synchronously, with whether all that was written to the session since the request began is kept. */
  settle(key: KeyDigest, done: (isKept: boolean) => void): void {
    const store = this.#store;
    const held = store.hasLeft(key) ? undefined : store.find(key);
    const judge = (): void => done(!store.hasDiscardedSince(key, this.#mark));
    this.session = undefined;
    if (held === undefined) judge();
    else store.whenReplicated(held, judge);
  }
}
