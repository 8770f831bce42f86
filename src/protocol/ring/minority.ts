import { Quorum, type CountedMember } from './quorum.ts';
import { quorumLimits } from './limits.ts';

/**
 * Tracks whether this peer acts as part of the minority side of a network partition. That state begins when the
 * {@link Quorum} is lost. It lasts until the missing peers are back and their links are up, because calls on those
 * peers would be misrouted until then.
 */
export class Minority {
  readonly #quorum = new Quorum();
  #isPresent = false;
  #healedAtMs = Infinity;
  #dueMs = Infinity;

  get isPresent(): boolean {
    return this.#isPresent;
  }

  /**
   * The time at which this peer stops acting as a minority even if links are still down; `Infinity` unless it is
   * waiting for links.
   */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** The number of members that are alive and not suspected, and the size of the cluster before the partition. */
  get counted(): { readonly inSight: number; readonly size: number } {
    return { inSight: this.#quorum.reachable, size: this.#quorum.size };
  }

  /** @param members all members that gossip knows, including this peer */
  update(members: Iterable<CountedMember>, nowMs: number): void {
    this.#quorum.update(members, nowMs);
  }

  /**
   * Decides again whether this peer acts as part of a minority. Call this when members or links change, and at
   * {@link dueMs}.
   *
   * @param isLinked returns whether there is a link to every other peer
   * @returns whether the decision has changed
   */
  judge(isLinked: () => boolean, nowMs: number): boolean {
    const { isMinority } = this.#quorum;
    if (isMinority || !this.#isPresent) this.#healedAtMs = Infinity;
    else if (this.#healedAtMs === Infinity) this.#healedAtMs = nowMs;
    const waitsUntilMs = this.#healedAtMs + quorumLimits.joinWaitMs;
    const isWaiting = waitsUntilMs !== Infinity && nowMs < waitsUntilMs && !isLinked();
    this.#dueMs = isWaiting ? waitsUntilMs : Infinity;
    if (isWaiting || isMinority === this.#isPresent) return false;
    this.#isPresent = isMinority;
    return true;
  }
}
