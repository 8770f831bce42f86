import { quorumLimits } from './limits.ts';

/** The gossip state of a member, as far as the quorum needs it. */
export interface CountedMember {
  readonly name: string;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
}

/**
 * Detects that this peer sees less than half of the cluster that existed before a partition.
 *
 * A suspected member counts as unreachable: a peer that suspects most members is probably cut off itself, long before
 * it declares them dead. Only members that fail within `lostTogetherMs` of each other count as lost. Members that leave
 * gracefully, or fail one by one over a day, shrink the cluster instead. A peer stays in the minority until enough
 * members return or gossip removes the lost members from its list.
 *
 * Exactly half is not a minority. Otherwise both sides of an even split would be minorities, and so would the surviving
 * peer of a two-peer cluster.
 */
export class Quorum {
  /** The members that count towards the cluster size, each with the time of its death, or undefined while it lives. */
  readonly #lostAtMs = new Map<string, number | undefined>();
  #reachable = 0;

  /** The number of members that are alive and not suspected, including this peer. */
  get reachable(): number {
    return this.#reachable;
  }

  /** The size of the cluster, including recently lost members. */
  get size(): number {
    return this.#lostAtMs.size;
  }

  get isMinority(): boolean {
    return this.#reachable * 2 < this.size;
  }

  /** @param members all members that gossip knows, including this peer */
  update(members: Iterable<CountedMember>, nowMs: number): void {
    if (!this.isMinority) this.#forgetBefore(nowMs - quorumLimits.lostTogetherMs);
    const gone = new Set(this.#lostAtMs.keys());
    this.#reachable = 0;
    for (const { name, state } of members) {
      if (state === 'left') continue;
      gone.delete(name);
      if (state === 'dead') this.#lose(name, nowMs);
      else if (state === 'alive') this.#meet(name);
      else if (this.#lostAtMs.has(name)) this.#lostAtMs.set(name, undefined);
    }
    for (const name of gone) this.#lostAtMs.delete(name);
  }

  #meet(name: string): void {
    this.#lostAtMs.set(name, undefined);
    this.#reachable++;
  }

  /** Records a member's death. A member that this peer never saw alive does not count as lost. */
  #lose(name: string, nowMs: number): void {
    if (!this.#lostAtMs.has(name)) return;
    this.#lostAtMs.set(name, this.#lostAtMs.get(name) ?? nowMs);
  }

  #forgetBefore(timeMs: number): void {
    for (const [name, lostAtMs] of this.#lostAtMs) {
      if (lostAtMs !== undefined && lostAtMs < timeMs) this.#lostAtMs.delete(name);
    }
  }
}
