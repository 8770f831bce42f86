import { hash } from 'node:crypto';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import {
  createRing,
  ringVersion,
  tagOfDigest,
  tagOfPool,
  type Ring,
  type RingMember,
} from '../../protocol/ring/index.ts';

/*
 * A pool is a set of instances with its own ring. The digest of a routing key names its pool (`ring/pool-digest.ts`),
 * so every lookup by digest stays within that pool and the pool's fallbacks.
 */

/** The instances of one pool that are on a ring. */
export interface Pool {
  readonly name: string;
  /** The names of the pool's instances, including those that are dead or not ready. */
  readonly instances: readonly string[];
  /** The ring of all ready instances of the pool, whatever their priority. */
  readonly ring: Ring;
  /** The rings for new sessions in order of preference: one for each priority, then those of the fallback pools. */
  readonly rings: readonly Ring[];
  /** The pools to which this pool's sessions may fail over, in order of preference. */
  readonly fallbacks: readonly string[];
}

/** The pools by their tag. The default pool has the empty tag. */
export type Pools = ReadonlyMap<string, Pool>;

/** Maps the name of each configured pool to the name of its fallback pool, if it has one. */
export type PoolFallbacks = ReadonlyMap<string, string | undefined>;

/** An instance, as far as pools are concerned. An instance that is not on the ring has the weight 0. */
export interface PoolMember extends RingMember {
  readonly priority: number;
}

/** Builds the pools, or returns undefined if the cluster has only the default pool. Unchanged rings are reused. */
export function poolsOf(
  members: readonly PoolMember[],
  configured: PoolFallbacks,
  previous: Pools | undefined,
): Pools | undefined {
  const byPool = Map.groupBy(members, ({ pool = defaultPool }) => pool);
  const names = new Set([defaultPool, ...configured.keys(), ...byPool.keys()]);
  if (names.size === 1) return undefined;
  const known = new Map<string, Ring>();
  for (const { ring, rings } of previous?.values() ?? []) {
    for (const each of [ring, ...rings]) known.set(each.version, each);
  }
  const ringOf = (some: readonly RingMember[]): Ring => {
    const ring = known.get(ringVersion(some)) ?? createRing(some);
    known.set(ring.version, ring);
    return ring;
  };
  const priorityRingsOf = (name: string): Ring[] => {
    const onRing = (byPool.get(name) ?? []).filter(({ weight }) => weight > 0);
    return [...Map.groupBy(onRing, ({ priority }) => priority)]
      .toSorted(([one], [other]) => one - other)
      .map(([, alike]) => ringOf(alike));
  };
  const pools = new Map<string, Pool>();
  for (const name of names) {
    const fallbacks = fallbacksOf(name, configured);
    const rings = [name, ...fallbacks].flatMap(priorityRingsOf);
    const instances = (byPool.get(name) ?? []).map((member) => member.name);
    pools.set(tagOfPool(name), {
      name,
      instances,
      ring: ringOf(byPool.get(name) ?? []),
      rings,
      fallbacks,
    });
  }
  return pools;
}

/** Returns the digest by which peers compare their fallbacks, or undefined if no pool has one. */
export function fallbacksDigestOf(configured: PoolFallbacks): string | undefined {
  const pairs = [...configured].flatMap(([name, next]) =>
    next === undefined ? [] : `${name} ${next}`,
  );
  if (pairs.length === 0) return undefined;
  return hash('sha256', pairs.sort().join('\n'), 'base64url').slice(0, 8);
}

/** Follows the chain of fallbacks until it ends or returns to a pool that it has passed. */
function fallbacksOf(name: string, configured: PoolFallbacks): string[] {
  const chain: string[] = [];
  let next = configured.get(name);
  while (next !== undefined && next !== name && !chain.includes(next)) {
    chain.push(next);
    next = configured.get(next);
  }
  return chain;
}

/**
 * Returns the ring of the whole cluster. It lists the members of all pools, but looks each digest up in the digest's
 * own pool, and then in that pool's fallbacks.
 */
export function clusterRingOf(members: readonly RingMember[], pools: Pools | undefined): Ring {
  if (pools === undefined) return onlyDefaultPool(createRing(members));
  const successors = (keyDigest: KeyDigest, count: number): readonly string[] => {
    const pool = pools.get(tagOfDigest(keyDigest));
    if (pool === undefined) return [];
    const own = pool.ring.successors(keyDigest, count);
    if (own.length >= count || pool.fallbacks.length === 0) return own;
    const others = pool.fallbacks.flatMap(
      (name) => pools.get(tagOfPool(name))?.ring.successors(keyDigest, count) ?? [],
    );
    return [...own, ...others].slice(0, count);
  };
  return {
    version: ringVersion(members),
    members: members.filter(({ weight }) => weight > 0).toSorted(byName),
    rotation: pools.get('')?.ring.rotation ?? [],
    owner: (keyDigest) => successors(keyDigest, 1)[0],
    successors,
  };
}

/** A stamp can outlive all instances of its pool. Its session must not then fail over to the default pool. */
function onlyDefaultPool(ring: Ring): Ring {
  const successors = (keyDigest: KeyDigest, count: number): readonly string[] =>
    tagOfDigest(keyDigest) === '' ? ring.successors(keyDigest, count) : [];
  return { ...ring, owner: (keyDigest) => successors(keyDigest, 1)[0], successors };
}

function byName(one: RingMember, other: RingMember): number {
  return one.name < other.name ? -1 : 1;
}
