import type { KeyDigest } from '../../base/key-digest.ts';
import { acceptsNewSessions, type ClusterView } from '../../cluster/view/index.ts';
import type { HttpWindows } from '../overload/http-windows.ts';

/**
 * Returns the first instance on the ring whose open requests are below `factor` times its weighted share (Mirrokni,
 * Thorup and Zadimoghaddam, "Consistent Hashing with Bounded Loads").
 *
 * Each ingress peer bounds only the requests that it forwards. All peers walk the ring in the same order, so the excess
 * of a routing key warms the same few caches. It never reaches a standby instance or a fallback pool.
 *
 * @param preferred the instance that would get the routing key without a bound
 */
export function withinBound(
  preferred: string,
  digest: KeyDigest,
  factor: number,
  view: ClusterView,
  windows: HttpWindows,
): string {
  if (windows.of(preferred).connections === 0) return preferred;
  const ring =
    view.priorities?.find(({ members }) => members.some(({ name }) => name === preferred)) ??
    view.ring;
  const members = ring.members.filter(
    ({ name }) => name === preferred || takesExcess(name, preferred, view, windows),
  );
  // The total includes the new request, so at least one instance is below its bound.
  const total = members.reduce((sum, { name }) => sum + windows.of(name).connections, 1);
  const perWeight = (factor * total) / members.reduce((sum, { weight }) => sum + weight, 0);
  const below = members.filter(
    ({ name, weight }) => windows.of(name).connections < perWeight * weight,
  );
  const isBelow = (instance: string): boolean => below.some(({ name }) => name === instance);
  if (isBelow(preferred)) return preferred;
  return ring.successors(digest, ring.members.length).find(isBelow) ?? preferred;
}

/** An instance that fails its requests at once looks idle, so it gets only an occasional request until one succeeds. */
function takesExcess(
  instance: string,
  preferred: string,
  view: ClusterView,
  windows: HttpWindows,
): boolean {
  if (!windows.of(instance).takesExcessOf(windows.of(preferred), windows.now())) return false;
  return view.instances.get(instance)?.status === 'ready' && acceptsNewSessions(view, instance);
}
