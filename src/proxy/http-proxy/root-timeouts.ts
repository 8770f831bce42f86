import { memoized } from '../../base/memoized.ts';
import {
  type Addressed,
  ContextRoots,
  type ContextRoot,
  type ResolvedRoot,
  type RootTimeouts,
} from './context-root.ts';

/** Returns the timeouts for a request, or undefined if its context root overrides none. */
export type TimeoutsOf<Timeouts> = (request: Addressed) => Timeouts | undefined;

/** All servers share one index, because a site may have a context root for each of them. */
const indexOf = memoized((roots: readonly ContextRoot[]) =>
  roots.some((it) => it.timeouts) ? new ContextRoots(roots) : undefined,
);

/**
 * Applies the `timeouts` of each context root to the timeouts of a listener or a pool. Returns undefined if no context
 * root has any, so that requests then need no lookup.
 */
export function timeoutsByRoot<Timeouts extends RootTimeouts>(
  roots: readonly ContextRoot[],
  defaults: Timeouts,
): TimeoutsOf<Timeouts> | undefined {
  const index = indexOf(roots);
  if (index === undefined) return undefined;
  const merged = memoized((timeouts: RootTimeouts) => {
    const overrides = Object.entries(timeouts).map(([key, ms]: [string, unknown]) => [
      key,
      ms === 0 ? Infinity : ms,
    ]);
    return { ...defaults, ...(Object.fromEntries(overrides) as RootTimeouts) };
  });
  return (request) => {
    const { timeouts } = index.of(request);
    return timeouts && merged(timeouts);
  };
}

/** Names a context root for the peer that delivers a request, which may see another path and Host than the client sent. */
export function nameOfRoot({ host, path }: ResolvedRoot): string {
  return host + (path || '/');
}

/** Reads the result of {@link nameOfRoot}, or a request target. */
export function addressedBy(name: string): Addressed {
  const slash = Math.max(0, name.indexOf('/'));
  return { host: name.slice(0, slash), target: name.slice(slash) };
}
