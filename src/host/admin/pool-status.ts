import { defaultPool } from '../../base/pool.ts';
import { acceptsNewSessions, type ClusterView } from '../../cluster/view/index.ts';
import type { PeerStatus } from './openapi/shapes.ts';

/** Lists the pools by name. A cluster without pools has no list, and an unused default pool is left out. */
export function poolsStatus(view: ClusterView): Pick<PeerStatus, 'pools'> {
  if (view.pools === undefined) return {};
  // A peer without an application announces itself as disabled, and serves no pool.
  const instances = [...view.instances.values()].filter(
    ({ status, pool, isServer }) =>
      pool !== undefined || isServer === true || status !== 'disabled',
  );
  const byPool = Map.groupBy(instances, ({ pool = defaultPool }) => pool);
  const pools = [...view.pools.values()]
    .map(({ name, ring: { members }, fallbacks }) => ({
      name,
      instances: (byPool.get(name) ?? []).map((instance) => instance.name).sort(),
      ready: members.length,
      available: members.filter((member) => acceptsNewSessions(view, member.name)).length,
      fallbacks,
    }))
    .filter(({ name, ready }) => name !== defaultPool || ready > 0);
  return { pools: pools.toSorted((one, other) => (one.name < other.name ? -1 : 1)) };
}

/** Maps each instance on the ring to its share of the routing keys of its pool, from 0 to 1. */
export function ringShares({ members }: PeerStatus['ring']): ReadonlyMap<string, number> {
  const pools = [...Map.groupBy(members, ({ pool }) => pool).values()];
  return new Map(
    pools.flatMap((alike) => {
      const total = alike.reduce((sum, { weight }) => sum + weight, 0);
      return alike.map(({ name, weight }) => [name, weight / (total || 1)] as const);
    }),
  );
}
