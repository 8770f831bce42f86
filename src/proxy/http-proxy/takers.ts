import { acceptsNewSessions, type ClusterView } from '../../cluster/view/index.ts';
import type { RingMember } from '../../protocol/ring/index.ts';
import { takerLimits } from './limits.ts';

/*
 * Finds the instances that may take a request which waits for a connection to another instance of its pool.
 *
 * A server with a low weight is idle most of the time, so it would take most waiting requests. A canary or a server in
 * slow start would then get far more than its share. Requests therefore move only to servers of a similar or higher
 * weight, unless they are urgent: any server is better than a timeout or a rejection.
 */

/** The results for each view, by the instance at which the request waits. */
const results = new WeakMap<ClusterView, Map<string | undefined, ReadonlySet<string>>>();

/**
 * Returns the instances that may take a request from `instance`. They include that instance if it gets new sessions.
 * @param instance undefined for an urgent request
 * @param view the view of the request's pool
 */
export function takersFrom(instance: string | undefined, view: ClusterView): ReadonlySet<string> {
  const known = results.get(view)?.get(instance);
  if (known !== undefined) return known;
  const takers = findTakers(instance, view);
  if (!results.has(view)) results.set(view, new Map());
  results.get(view)!.set(instance, takers);
  return takers;
}

function findTakers(instance: string | undefined, view: ClusterView): ReadonlySet<string> {
  const available = availableMembers(view);
  if (instance === undefined) return new Set(available.map(({ name }) => name));
  // The requests of an unavailable instance must always find a taker.
  const reference =
    available.find(({ name }) => name === instance)?.weight ??
    Math.max(...available.map(({ weight }) => weight));
  const isHeavyEnough = ({ name, weight }: RingMember): boolean => {
    const isRampingUp = view.instances.get(name)?.isRampingUp === true;
    return weight >= reference * (isRampingUp ? 1 : takerLimits.weightRatioMin);
  };
  return new Set(available.filter(isHeavyEnough).map(({ name }) => name));
}

/** Returns the instances that get the new sessions of a pool: the available ones of the best priority. */
function availableMembers(view: ClusterView): readonly RingMember[] {
  const isAvailable = ({ name }: RingMember): boolean =>
    view.instances.get(name)?.status === 'ready' && acceptsNewSessions(view, name);
  const byPriority = (view.priorities ?? [view.ring]).map(({ members }) =>
    members.filter(isAvailable),
  );
  return byPriority.find((members) => members.length > 0) ?? [];
}
