/**
 * What has become of the state that a handler has seen. After `conflict`, its writes may be lost. After `down`, they may
 * still be committed.
 */
export type Outcome = 'kept' | 'conflict' | 'down';

/** The proof, still to come, that a state of a session is safe to report. */
export interface Confirmation {
  readonly outcome: 'kept' | 'conflict' | undefined;
  /** Whether the outcome decides about writes to a database. */
  readonly isCommit: boolean;
  /** Calls back once, possibly synchronously. */
  wait(done: (outcome: Outcome) => void): void;
}

/** The reads and writes of one session that one operation of the database confirms. */
export class Round implements Confirmation {
  outcome: Confirmation['outcome'];
  isCommit = false;
  /** Whether the database has been down since the round's latest write. */
  hasStalled = false;
  readonly changes: Map<string, string | null> = new Map<string, string | null>();
  readonly receipts: string[] = [];
  readonly #awaited: () => void;
  #waiters: ((outcome: Outcome) => void)[] = [];
  #watcherCount = 0;

  /** @param awaited called when somebody begins to wait, because a round of reads is sent only then */
  constructor(awaited: () => void) {
    this.#awaited = awaited;
  }

  get isAwaited(): boolean {
    return this.#waiters.length > this.#watcherCount;
  }

  wait(done: (outcome: Outcome) => void): void {
    if (this.outcome !== undefined) return done(this.outcome);
    this.#waiters.push(done);
    this.#awaited();
  }

  /** Waits for a commit without answering for it, so that its loss is still logged if nobody else waits. */
  watch(done: () => void): void {
    this.#watcherCount++;
    this.wait(done);
  }

  /** Calls the waiters with the outcome, or with `down` if there is none yet. */
  release(): void {
    const waiters = this.#waiters;
    this.hasStalled = this.outcome === undefined;
    this.#waiters = [];
    this.#watcherCount = 0;
    for (const done of waiters) done(this.outcome ?? 'down');
  }
}
