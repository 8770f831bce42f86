import { defaultPool } from '../../base/pool.ts';
import { tagOfPool } from '../../protocol/ring/index.ts';
import { jvmRoutesOf } from './build-view.ts';
import type { ClusterView } from './view.ts';

const narrowed = new WeakMap<ClusterView, Map<string, ClusterView>>();

/**
 * Returns the cluster view as it would be if only one pool and its fallbacks existed, or undefined if the pool is
 * unknown. Code that routes with this view cannot select an instance of another pool, whatever name a cookie, a session
 * ID or a pin supplies. Two pools may also use the same jvmRoute.
 */
export function viewOfPool(view: ClusterView, name: string): ClusterView | undefined {
  if (view.pools === undefined) return name === defaultPool ? view : undefined;
  const known = narrowed.get(view)?.get(name);
  if (known !== undefined) return known;
  const pool = view.pools.get(tagOfPool(name));
  if (pool?.name !== name) return undefined;
  const all = [...view.instances.values()];
  const byPool = [name, ...pool.fallbacks].map((wanted) =>
    all.filter(({ pool: its = defaultPool }) => its === wanted),
  );
  const instances = new Map(byPool.flat().map((instance) => [instance.name, instance]));
  const members = view.ring.members.filter((member) => instances.has(member.name));
  const result: ClusterView = {
    ...view,
    instances,
    ring: { ...view.ring, members, rotation: pool.ring.rotation },
    priorities: pool.rings,
    // The pool's own jvmRoutes come last, so that they replace equal ones of its fallbacks.
    jvmRoutes: new Map(byPool.toReversed().flatMap((some) => [...jvmRoutesOf(some)])),
  };
  narrowed.set(view, (narrowed.get(view) ?? new Map<string, ClusterView>()).set(name, result));
  return result;
}
