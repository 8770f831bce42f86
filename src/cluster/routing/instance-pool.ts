import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import type { ClusterView } from '../view/index.ts';
import { digestInPool, digestWithoutTag, tagOfDigest } from '../../protocol/ring/index.ts';

/** Returns the pool of an instance. A dead instance keeps its pool for as long as gossip remembers it. */
export function poolOfInstance({ instances, pools }: ClusterView, name: string): string {
  const living = instances.get(name);
  if (living !== undefined) return living.pool ?? defaultPool;
  for (const pool of pools?.values() ?? []) if (pool.instances.includes(name)) return pool.name;
  return defaultPool;
}

/** Whether the pool of a digest exists. The default pool always does. */
export function isPoolKnown({ pools }: ClusterView, keyDigest: KeyDigest): boolean {
  const tag = tagOfDigest(keyDigest);
  return tag === '' || pools?.has(tag) === true;
}

/**
 * Returns the digest for a session that is at a given instance, although no pool rule has sent it there. The digest
 * moves into the instance's pool, so that the session fails over within that pool. It stays unchanged if the instance
 * is in the digest's pool or in one of that pool's fallbacks.
 */
export function digestAt(view: ClusterView, instance: string, keyDigest: KeyDigest): KeyDigest {
  const tag = tagOfDigest(keyDigest);
  if (view.pools === undefined && tag === '') return keyDigest;
  const pool = poolOfInstance(view, instance);
  const wanted = view.pools?.get(tag);
  if (wanted?.name === pool || wanted?.fallbacks.includes(pool) === true) return keyDigest;
  return digestInPool(digestWithoutTag(keyDigest), pool);
}

/** Returns the version of the ring from which each pool takes the instances for new sessions. */
export function preferredRingVersions({ pools, priorities }: ClusterView): (string | undefined)[] {
  if (pools === undefined) return [priorities?.[0]?.version];
  return [...pools.values()].map(({ rings }) => rings[0]?.version);
}
