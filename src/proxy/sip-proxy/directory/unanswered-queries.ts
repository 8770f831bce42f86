import { BoundedCache } from '../../../base/bounded-cache.ts';
import { slowLinkLimits } from '../limits.ts';

/** The peers that did not respond to the latest lookup of a transaction, and the time of its first such lookup. */
interface Unanswered {
  readonly peers: readonly string[];
  readonly sinceMs: number;
}

/**
 * Records the lookups that timed out. A timeout does not mean that no peer knows the transaction or call, because the
 * slow peer may be the one that has it.
 */
export class UnansweredQueries {
  readonly #now: () => number;
  #byTransaction: BoundedCache<Unanswered> | undefined;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Records the peers that did not respond to a lookup. An empty list means that all peers responded. */
  record(transaction: string, peers: readonly string[]): void {
    const before = this.#byTransaction?.peek(transaction);
    if (before === undefined && peers.length === 0) return;
    this.#byTransaction ??= new BoundedCache(slowLinkLimits.lookupsRemembered);
    this.#byTransaction.set(transaction, { peers, sinceMs: before?.sinceMs ?? this.#now() });
  }

  /** Returns the peers whose response is missing. The list is empty once the request has waited long enough. */
  peersOf(transaction: string): readonly string[] {
    const { peers = [], sinceMs = 0 } = this.#byTransaction?.peek(transaction) ?? {};
    return this.#now() - sinceMs < slowLinkLimits.lookupWaitMs ? peers : [];
  }
}
