import { defaultPool } from '../../base/pool.ts';
import type { ClusterView } from './view.ts';

/** Whether a pool may be empty or down on purpose. */
export function isOptionalPool(view: ClusterView, pool: string = defaultPool): boolean {
  return view.optionalPools?.has(pool) === true;
}

/**
 * Whether an instance is a remote server without SIP in an optional pool. Such a server counts as up until requests to
 * it fail, although it may not be running, so it must not hide an outage of the other instances.
 */
export function isOptionalHttpServer(view: ClusterView, name: string): boolean {
  const instance = view.instances.get(name);
  if (instance?.isServer !== true) return false;
  return instance.applications.length === 0 && isOptionalPool(view, instance.pool);
}
