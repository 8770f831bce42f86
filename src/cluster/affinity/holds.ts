import { own } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { HoldBasis } from '../messages/index.ts';
import { mayServe, type ClusterView } from '../view/index.ts';
import { leaseLimits } from './limits.ts';

/** One peer's report that calls or connections with a routing key are active at an instance. */
export interface Hold {
  /** The `hash64` of the name of the peer that sees the calls or connections, or empty if the hold is published. */
  readonly reporter: string;
  readonly instance: string;
  readonly basis: HoldBasis;
  /** The Unix time in ms at which the use began. */
  readonly sinceMs: number;
  /** Set if none of the calls is answered. A call that rings in vain must not take a conference's routing key. */
  readonly isRinging?: boolean;
}

export interface StoredHold extends Hold {
  /** The monotonic time at which the hold was stored. */
  readonly receivedMs: number;
}

/** Calls rank first because they cannot be moved, whereas the client of a closed connection reconnects. */
const ranks: Readonly<Record<HoldBasis, number>> = { calls: 0, connections: 1, yielding: 2 };

const none: readonly StoredHold[] = [];

/** Returns whether an instance can still serve its existing sessions. */
export function isServing(instance: string, { instances }: ClusterView): boolean {
  const { status = 'disabled', health } = instances.get(instance) ?? {};
  return status !== 'disabled' && health !== 'gone';
}

/**
 * The holds of all peers, by the digest of the routing key. Only its reporter changes a hold, and losing holds are kept
 * too. All peers therefore select the same winner, in whatever order the announcements arrive.
 */
export class Holds {
  readonly #holds = new Map<KeyDigest, readonly StoredHold[]>();

  /** The number of routing keys that have a hold. */
  get size(): number {
    return this.#holds.size;
  }

  of(digest: KeyDigest): readonly StoredHold[] {
    return this.#holds.get(digest) ?? none;
  }

  /** Iterates over the routing keys that have a hold. The table may change while the iteration is paused. */
  digests(): Iterable<KeyDigest> {
    return this.#holds.keys();
  }

  /** Returns the hold that decides where a routing key belongs, or undefined if no serving instance has one. */
  winnerOf(
    digest: KeyDigest,
    view: ClusterView,
    accepts?: (hold: Hold) => boolean,
  ): Hold | undefined {
    const holds = this.#holds.get(digest);
    if (holds === undefined) return undefined;
    let winner: Hold | undefined;
    for (const hold of holds) {
      if (!isServing(hold.instance, view) || accepts?.(hold) === false) continue;
      if (!mayServe(view, hold.instance, digest)) continue;
      if (winner === undefined || outranks(hold, winner)) winner = hold;
    }
    return winner;
  }

  /** Stores a hold in place of its former version. Returns false if the table is full. */
  put(digest: KeyDigest, hold: Hold, nowMs: number): boolean {
    const known = this.#holds.get(digest);
    if (known === undefined && this.#holds.size >= leaseLimits.leasesMax) return false;
    const { reporter, instance } = hold;
    const names = { reporter: own(reporter), instance: own(instance) };
    const others = (known ?? none).filter((each) => !isSameHold(each, hold));
    this.#holds.set(own(digest), [...others, { ...hold, ...names, receivedMs: nowMs }]);
    return true;
  }

  /** Removes the selected holds of a routing key, and returns whether there were any. */
  remove(digest: KeyDigest, isSelected: (hold: Hold, receivedMs: number) => boolean): boolean {
    const known = this.#holds.get(digest) ?? none;
    const kept = known.filter((hold) => !isSelected(hold, hold.receivedMs));
    if (kept.length === known.length) return false;
    if (kept.length === 0) this.#holds.delete(digest);
    else this.#holds.set(digest, kept);
    return true;
  }
}

/** Returns whether two holds are versions of one. A reporter has one hold for calls and one for connections. */
export function isSameHold(one: Hold, other: Omit<Hold, 'sinceMs'>): boolean {
  const isSameKind = (one.basis === 'calls') === (other.basis === 'calls');
  return isSameKind && one.reporter === other.reporter && one.instance === other.instance;
}

function outranks(one: Hold, other: Hold): boolean {
  if (one.basis !== other.basis) return ranks[one.basis] < ranks[other.basis];
  if (!one.isRinging !== !other.isRinging) return other.isRinging === true;
  if (one.sinceMs !== other.sinceMs) return one.sinceMs < other.sinceMs;
  return one.instance < other.instance;
}
