import { sessionLimits } from './limits.ts';

type Role = 'primary' | 'replica';

/** The two limits of an instance: the number of its sessions, and their total size. */
export type SessionLimit = 'sessions' | 'characters';

/** What a session added to a {@link Capacity} when it was last counted. */
export interface Counted {
  readonly role: Role;
  readonly characters: number;
  readonly isUnclaimed: boolean;
}

interface Countable {
  readonly entries: { readonly characters: number };
  readonly isUnclaimed: boolean;
  counted: Counted | undefined;
}

/** The usage of one limit. Sessions and replicas share it, because a promotion needs no memory. */
export class Budget {
  readonly max: number;
  readonly used: Record<Role, number> = { primary: 0, replica: 0 };
  readonly #unclaimed: Record<Role, number> = { primary: 0, replica: 0 };
  /**
   * What the instance has written since it became full, less what it has freed. Promotions and replicas do not count, so
   * they cannot use up a reserve.
   */
  #excess = 0;

  constructor(max: number) {
    this.max = max;
  }

  get total(): number {
    return this.used.primary + this.used.replica;
  }

  /** The used share of the limit, without the sessions that would be dropped for new ones. */
  get fill(): number {
    const { primary, replica } = this.#unclaimed;
    return (this.total - primary - replica) / this.max;
  }

  /** Only its primary can drop an unclaimed session, so its replica must not keep out a new session. */
  get #room(): number {
    return this.max - this.total + this.#unclaimed.replica;
  }

  /** @param reserve the share of the limit that may be written while the instance is full */
  allows(amount: number, reserve: number): boolean {
    return amount <= Math.max(this.#room, reserve * this.max - this.#excess);
  }

  add({ role, isUnclaimed }: Counted, amount: number): void {
    this.used[role] += amount;
    if (isUnclaimed) this.#unclaimed[role] += amount;
  }

  /** Must follow each change, with the amount that the instance has written or freed as the primary. */
  settle(written: number): void {
    this.#excess = Math.max(0, Math.min(this.#excess + written, -this.#room));
  }
}

/** Counts the sessions and replicas of an instance against both limits. */
export class Capacity {
  readonly sessions: Budget = new Budget(sessionLimits.sessionsMax);
  readonly characters: Budget = new Budget(sessionLimits.charactersMax);

  /** Counts a session after any change of its size or role. An undefined role stops counting it. */
  count(record: Countable, role: Role | undefined): void {
    const { counted: before, entries, isUnclaimed } = record;
    const after = role && { role, characters: entries.characters, isUnclaimed };
    record.counted = after;
    recount(this.sessions, before, after, () => 1);
    recount(this.characters, before, after, ({ characters }) => characters);
  }
}

function recount(
  budget: Budget,
  before: Counted | undefined,
  after: Counted | undefined,
  amountOf: (counted: Counted) => number,
): void {
  const { primary } = budget.used;
  if (before !== undefined) budget.add(before, -amountOf(before));
  if (after !== undefined) budget.add(after, amountOf(after));
  budget.settle(before?.role === 'replica' ? 0 : budget.used.primary - primary);
}
