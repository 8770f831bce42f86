import type { KeyDigest } from '../../base/key-digest.ts';
import type { SessionStore } from '../replication/store.ts';
import type { Confirmation, Outcome } from '../store/round.ts';

/** Confirms the state of a session in replicated memory, once its replicas have it. All its waiters share one wait. */
export class ReplicaConfirmation implements Confirmation {
  outcome: Confirmation['outcome'];
  readonly isCommit = false;
  /** The mark of the store after which a lost write makes this a conflict. */
  sinceMark: number;
  readonly #store: SessionStore;
  readonly #key: KeyDigest;
  #waiters: ((outcome: Outcome) => void)[] | undefined;

  constructor(store: SessionStore, key: KeyDigest, sinceMark: number) {
    this.#store = store;
    this.#key = key;
    this.sinceMark = sinceMark;
  }

  /** Whether the wait has not begun, so that it will confirm further writes too. */
  get isUnsent(): boolean {
    return this.#waiters === undefined;
  }

  wait(done: (outcome: Outcome) => void): void {
    if (this.outcome !== undefined) return done(this.outcome);
    if (this.#waiters !== undefined) return void this.#waiters.push(done);
    const [store, key] = [this.#store, this.#key];
    const waiters = (this.#waiters = [done]);
    const judge = (): void => {
      const outcome = store.hasDiscardedSince(key, this.sinceMark) ? 'conflict' : 'kept';
      this.outcome = outcome;
      for (const waiter of waiters.splice(0)) waiter(outcome);
    };
    const held = store.findUnlessLeft(key);
    if (held === undefined) judge();
    else store.whenReplicated(held, judge);
  }
}
