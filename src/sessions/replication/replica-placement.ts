import type { KeyDigest } from '../../base/key-digest.ts';
import { acceptsNewSessions, ringsWithout, type ClusterView } from '../../cluster/view/index.ts';
import { locateLeased, type KeyOverrides } from '../../cluster/affinity/key-overrides.ts';
import type { Key } from '../../cluster/routing/routing-key.ts';
import {
  locateFailover,
  locateKey,
  locateNew,
  locateStamped,
  successorsOf,
  type Located,
} from '../../cluster/routing/locate.ts';

/**
 * Chooses the instances that hold a session's replicas. They are the instances to which the session's next request
 * would be routed, by its routing key or by any of its stamps, both now and after the primary has failed. After a
 * failover, the request therefore arrives at a replica without a search.
 */
export class ReplicaPlacement {
  readonly #view: () => ClusterView;
  readonly #keyOverrides: KeyOverrides;
  /** A cache of the cluster view as it would be without certain instances, by the names of those instances. */
  readonly #without = new Map<string, ClusterView>();
  #latest: ClusterView | undefined;

  constructor(view: () => ClusterView, keyOverrides: KeyOverrides) {
    this.#view = view;
    this.#keyOverrides = keyOverrides;
  }

  /**
   * Returns the instances that should hold a session's replicas. The first one receives the session's requests once all
   * peers know that the instances in `without` have failed.
   *
   * @param key The digest of the routing key.
   * @param homes The instances that the session's stamps may name.
   * @param without The instances to treat as failed. They are never returned.
   */
  of(key: KeyDigest, homes: readonly string[], without: readonly string[]): readonly string[] {
    const view = this.#view();
    const later = this.#located(key, homes, this.#viewWithout(view, without));
    const placement = later.flatMap(({ instance }) => instance ?? []);
    for (const located of this.#located(key, homes, view)) {
      const { instance } = located;
      // A link fails before gossip declares its peer dead. In that period, requests go to the next instance on the
      // ring.
      const isGone = instance === undefined || without.includes(instance);
      const next = isGone
        ? successorsOf(located, view).find((name) => !without.includes(name))
        : instance;
      if (next !== undefined) placement.push(next);
    }
    return [...new Set(placement)];
  }

  /**
   * Returns the owner of a routing key by the pins and the ring, if the ring is stable and that instance accepts new
   * sessions. A lease does not count, because it lasts for as long as its instance serves the session.
   */
  homeOf(key: KeyDigest, nowMs: number): string | undefined {
    const view = this.#view();
    if (nowMs < view.convergingUntilMs) return undefined;
    const owner = this.#keyOverrides.ownerOf(key, view);
    return owner !== undefined && acceptsNewSessions(view, owner) ? owner : undefined;
  }

  #located(key: KeyDigest, homes: readonly string[], view: ClusterView): readonly Located[] {
    const ruleKey: Key = { kind: 'key', digest: key, reason: 'rule' };
    const home = this.#keyOverrides.homeOf(key, view);
    const stamped = homes.map((beroute) => {
      const stamp = { bekey: key, beroute };
      const failover = (): Located => {
        const located = locateFailover(stamp, view, false);
        return home === undefined ? located : { ...located, instance: home };
      };
      return locateStamped(stamp, view) ?? failover();
    });
    const begun = locateLeased(ruleKey, home, view) ?? locateNew(ruleKey, view);
    return [...stamped, begun, locateKey(ruleKey, view)];
  }

  /** Returns the view as it will be once gossip has removed the given instances. */
  #viewWithout(view: ClusterView, gone: readonly string[]): ClusterView {
    if (this.#latest !== view) this.#without.clear();
    this.#latest = view;
    const names = gone.join(' ');
    const known = this.#without.get(names);
    if (known !== undefined) return known;
    const { instances } = view;
    const made = {
      ...gone.reduce((left, name) => ({ ...left, ...ringsWithout(left, name) }), view),
      instances: new Map([...instances].filter(([name]) => !gone.includes(name))),
    };
    this.#without.set(names, made);
    return made;
  }
}
