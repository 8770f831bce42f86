import type { KeyDigest } from '../../base/key-digest.ts';
import { httpLimits } from '../../protocol/http/limits.ts';
import { acceptsNewSessions, type ClusterView } from '../view/index.ts';
import { own } from '../../base/bounded-cache.ts';
import { consistentHash, rotate, selectInstances } from './selection.ts';

/** The round-robin state of one peer for HTTP. */
export interface Turn {
  /** The zero-based position of the next instance in the round-robin order. */
  next: number;
  /** For `least-connections`: the time at which the slow start of each instance began. */
  coldSinceMs?: ReadonlyMap<string, number>;
  /** For `least-connections`: a number from 0 to 1 that selects the sessions that an instance gets during slow start. */
  phase?: number;
  /** The states of the pools other than the default pool. */
  ofPools?: Map<string, Turn>;
}

/** Whether an instance may keep serving a session that carries its stamp. */
export function servesItsSessions(view: ClusterView, instance: string): boolean {
  const status = view.instances.get(instance)?.status;
  return status !== undefined && status !== 'disabled';
}

/**
 * Lists the instances to try for an HTTP request, in order, and caches the lists for each view.
 *
 * For a new session, unavailable instances come last, followed by the peer's own instance in case no other is
 * reachable. An existing session does not fall back to the peer's own instance, because that instance lacks the
 * session's state.
 *
 * In a cluster with pools, the view must be that of one pool (`viewOfPool`).
 */
export class Candidates {
  readonly #attemptsMax: number;
  #view: ClusterView | undefined;
  /** The peer's own instance; undefined unless it is ready. */
  #own: string | undefined;
  #ready: ReadonlySet<string> = new Set();
  /** The round-robin rotation: the available instances of the best priority, or all ready ones if none is available. */
  #weightedRotation: readonly string[] = [];
  #lastChoice: readonly string[] = [];
  /** The list of instances to try while the ring has a single member. It is the same for every routing key. */
  #only: readonly string[] | undefined;
  /**
   * The cached lists of instances to try, in ring order, by digest. A session sends many requests with the same digest.
   */
  #ofDigest = new Map<KeyDigest, readonly string[]>();
  /** The cached lists of instances to try for new sessions, used when there are priorities or unavailable instances. */
  #ofNewDigest = new Map<KeyDigest, readonly string[]>();

  /**
   * @param attemptsMax the number of instances to try for one request, not counting the fallback to the peer's own
   *   instance; at least 1
   */
  constructor(attemptsMax: number) {
    this.#attemptsMax = attemptsMax;
  }

  /**
   * Returns the candidates for an existing session, which stays with its instance even while that is unavailable.
   *
   * @param first the instance to try first; undefined selects the owner of the digest
   * @param keyDigest if empty, the other candidates follow in round-robin order instead of ring order
   */
  sticky(
    view: ClusterView,
    first: string | undefined,
    keyDigest: KeyDigest,
    turn: number,
  ): readonly string[] {
    this.#refresh(view);
    const others = keyDigest === '' ? this.#rotation(turn) : this.#inRingOrder(view, keyDigest);
    const names = this.#behind(first, others);
    return view.pools === undefined ? names : this.#withAvailable(view, names, keyDigest);
  }

  /**
   * Replaces the last failover target if no candidate is available. Servers that are down stay on the ring, so they
   * could otherwise use up all attempts before the pool's fallback is reached.
   */
  #withAvailable(
    view: ClusterView,
    names: readonly string[],
    keyDigest: KeyDigest,
  ): readonly string[] {
    if (names.length < 2 || names.some((name) => acceptsNewSessions(view, name))) return names;
    const [best] = keyDigest === '' ? this.#weightedRotation : this.byKey(view, keyDigest);
    return best === undefined || names.includes(best) ? names : names.with(-1, best);
  }

  /**
   * Returns the candidates for a new session with a routing key: its owner, or the next available instance, comes
   * first.
   *
   * @param first an instance that takes precedence if it is available
   */
  byKey(view: ClusterView, keyDigest: KeyDigest, first?: string): readonly string[] {
    this.#refresh(view);
    const names =
      this.#lastChoice.length === 0 && view.priorities === undefined
        ? this.#inRingOrder(view, keyDigest)
        : this.#remembered(this.#ofNewDigest, keyDigest, () =>
            selectInstances(consistentHash, view, keyDigest, this.#attemptsMax + 1),
          );
    const goesFirst = first !== undefined && acceptsNewSessions(view, first);
    return this.#withOwn(goesFirst ? this.#behind(first, names) : names);
  }

  #behind(first: string | undefined, others: readonly string[]): readonly string[] {
    if (first === undefined || first === others[0]) return others;
    const behind = others.filter((name) => name !== first);
    return [first, ...behind.slice(0, this.#attemptsMax - 1)];
  }

  /**
   * Returns the candidates in round-robin order and advances the turn. The rotation omits
   * unavailable instances, so their share is spread over all others.
   */
  next(view: ClusterView, turn: Turn): readonly string[] {
    this.#refresh(view);
    const candidates = this.#rotation(turn.next);
    const count = this.#weightedRotation.length;
    turn.next = count === 0 ? 0 : (turn.next + 1) % count;
    return this.#withOwn(candidates);
  }

  /**
   * Returns the candidates in round-robin order, behind an instance that another algorithm selects.
   * @param select receives the next instance in round-robin order
   */
  selected(view: ClusterView, turn: Turn, select: (proposed: string) => string): readonly string[] {
    const names = this.next(view, turn);
    const [proposed] = names;
    return proposed === undefined ? names : this.#withOwn(this.#behind(select(proposed), names));
  }

  #withOwn(names: readonly string[]): readonly string[] {
    const own = this.#own;
    return own === undefined || names.includes(own) ? names : [...names, own];
  }

  #inRingOrder(view: ClusterView, keyDigest: KeyDigest): readonly string[] {
    if (this.#only !== undefined) return this.#only;
    return this.#remembered(this.#ofDigest, keyDigest, () =>
      view.ring.successors(keyDigest, this.#attemptsMax + 1),
    );
  }

  #remembered(
    known: Map<KeyDigest, readonly string[]>,
    keyDigest: KeyDigest,
    find: () => readonly string[],
  ): readonly string[] {
    let names = known.get(keyDigest);
    if (names === undefined) {
      names = find()
        .filter((name) => this.#ready.has(name))
        .slice(0, this.#attemptsMax);
      if (known.size >= httpLimits.digestsOfCandidatesMax) known.clear();
      known.set(own(keyDigest), names);
    }
    return names;
  }

  #rotation(from: number): string[] {
    const names = rotate(this.#weightedRotation, from, this.#attemptsMax);
    for (const name of this.#lastChoice) if (names.length < this.#attemptsMax) names.push(name);
    return names;
  }

  /** Recomputes the derived state when the view has changed. Names are sorted, so that all peers use the same order. */
  #refresh(view: ClusterView): void {
    if (this.#view === view) return;
    this.#view = view;
    this.#ofDigest.clear();
    this.#ofNewDigest.clear();
    const ready = [...view.instances.values()].filter(({ status }) => status === 'ready');
    const names = ready.map(({ name }) => name).sort();
    this.#ready = new Set(names);
    this.#own = this.#ready.has(view.instance) ? view.instance : undefined;
    const { members } = view.ring;
    this.#only =
      members.length === 1 ? names.filter((name) => name === members[0]!.name) : undefined;
    const isAvailable = (name: string): boolean =>
      this.#ready.has(name) && acceptsNewSessions(view, name);
    const rotations = (view.priorities ?? [view.ring]).map(({ rotation }) =>
      rotation.filter(isAvailable),
    );
    this.#weightedRotation = rotations.find((rotation) => rotation.length > 0) ?? names;
    const later = [...new Set([...rotations.flat(), ...names])];
    this.#lastChoice = later.filter((name) => !this.#weightedRotation.includes(name));
  }
}
