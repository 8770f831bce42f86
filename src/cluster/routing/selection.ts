import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import type { CallCounts } from '../calls/call-counts.ts';
import { acceptsNewSessions, ringsFor, type ClusterView } from '../view/index.ts';
import type { Ring, RingMember } from '../../protocol/ring/index.ts';

/*
 * Selects the instances for a new session, for SIP and for HTTP.
 *
 * A load-balancing algorithm is a `SelectionPolicy`, which only ranks the members of one ring. `selectInstances` applies
 * the rules that all algorithms share: the best priority comes first, and instances that accept no new sessions come
 * after all others. They are not removed, because an overloaded or suspected instance is better than none.
 *
 * With `consistentHash`, all peers that have the same view select the same instances. A retransmission may enter the
 * cluster at any peer, so that order must not change between versions. The other policies depend on local state, and
 * the transaction directory keeps their retransmissions together.
 */

/** A load-balancing algorithm. */
export interface SelectionPolicy {
  /** Returns at most `count` distinct members of the ring, the preferred one first. */
  rank(ring: Ring, keyDigest: KeyDigest, count: number, view: ClusterView): readonly string[];
}

/** Returns at most `count` instances for a new session, in the order in which to try them. */
export function selectInstances(
  policy: SelectionPolicy,
  view: ClusterView,
  keyDigest: KeyDigest,
  count: number,
): readonly string[] {
  const { unavailable } = view;
  const rings = ringsFor(view, keyDigest);
  if (rings.length === 1 && unavailable.size === 0) {
    return policy.rank(rings[0]!, keyDigest, count, view);
  }
  const ranked = rings.flatMap((each) =>
    policy.rank(each, keyDigest, count + unavailable.size, view),
  );
  const available = ranked.filter((name) => acceptsNewSessions(view, name));
  if (available.length >= count) return available.slice(0, count);
  const lastResort = ranked.filter((name) => !acceptsNewSessions(view, name));
  return [...available, ...lastResort].slice(0, count);
}

/** Ranks the owner of the routing key first, then its successors on the ring. */
export const consistentHash: SelectionPolicy = {
  rank: (ring, keyDigest, count) => ring.successors(keyDigest, count),
};

/** Weighted round robin. */
export class RoundRobin implements SelectionPolicy {
  /**
   * The number of round-robin selections so far. The caller advances it, because one selection may rank the rings of
   * several priorities.
   */
  turn = 0;

  /** Advances past the turns of unavailable instances, so that their share is spread over all others. */
  skipUnavailable(view: ClusterView, keyDigest = noDigest): void {
    if (view.unavailable.size === 0) return;
    for (const { rotation } of ringsFor(view, keyDigest)) {
      for (let at = 0; at < rotation.length; at++) {
        if (!acceptsNewSessions(view, rotation[(this.turn + at) % rotation.length]!)) continue;
        this.turn += at;
        return;
      }
    }
  }

  rank({ rotation }: Ring, _keyDigest: KeyDigest, count: number): readonly string[] {
    return rotate(rotation, this.turn, count);
  }
}

/** Returns the first `count` distinct names of a rotation, starting at position `turn` and wrapping around. */
export function rotate(rotation: readonly string[], turn: number, count: number): string[] {
  const names: string[] = [];
  for (let at = 0; at < rotation.length && names.length < count; at++) {
    const name = rotation[(turn + at) % rotation.length]!;
    if (!names.includes(name)) names.push(name);
  }
  return names;
}

/** Ranks only one instance: the available one with the fewest calls per weight. Ring order breaks ties. */
export class LeastCalls implements SelectionPolicy {
  readonly #counts: CallCounts;
  readonly #isAvoided: (instance: string) => boolean;

  /** @param isAvoided whether an instance is to be passed over while there is another one */
  constructor(counts: CallCounts, isAvoided: (instance: string) => boolean = () => false) {
    this.#counts = counts;
    this.#isAvoided = isAvoided;
  }

  rank(
    { members }: Ring,
    keyDigest: KeyDigest,
    _count: number,
    view: ClusterView,
  ): readonly string[] {
    const available =
      view.unavailable.size === 0
        ? members
        : members.filter(({ name }) => acceptsNewSessions(view, name));
    let least = Infinity;
    let lightest: string[] = [];
    const preferred = available.filter(({ name }) => !this.#isAvoided(name));
    for (const { name, weight } of preferred.length > 0 ? preferred : available) {
      const calls = this.#counts.callsOf(name) ?? this.#estimate(name, available, view) * weight;
      // The call that is being routed is counted too; otherwise weights would not distinguish idle instances.
      const load = (calls + this.#counts.recentOf(name) + 1) / weight;
      if (load > least) continue;
      if (load < least) lightest = [];
      least = load;
      lightest.push(name);
    }
    return lightest.length <= 1 ? lightest : firstOnRing(lightest, keyDigest, view.ring);
  }

  /**
   * Estimates the calls per weight of an instance for which no peer reports a count. A remote server has had no calls
   * yet. Any other instance has a peer that does not report, so it is assumed to have the average load and does not
   * attract every new call.
   */
  #estimate(name: string, available: readonly RingMember[], { instances }: ClusterView): number {
    if (instances.get(name)?.isServer === true) return 0;
    const counts = this.#counts;
    const reported = available.filter((member) => counts.callsOf(member.name) !== undefined);
    const calls = reported.reduce((sum, member) => sum + (counts.callsOf(member.name) ?? 0), 0);
    const weight = reported.reduce((sum, member) => sum + member.weight, 0);
    return weight === 0 ? 0 : calls / weight;
  }
}

function firstOnRing(
  names: readonly string[],
  keyDigest: KeyDigest,
  ring: Ring,
): readonly string[] {
  const owner = ring.successors(keyDigest, 1);
  if (names.includes(owner[0] ?? '')) return owner;
  const all = ring.successors(keyDigest, ring.members.length);
  return all.filter((name) => names.includes(name)).slice(0, 1);
}
