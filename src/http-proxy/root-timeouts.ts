import {
  type Addressed,
  ContextRoots,
  type ContextRoot,
  type ResolvedRoot,
  type RootTimeouts,
} from './context-root.ts';

/** Returns the timeouts for a request, or undefined if its context root overrides none. */
export type TimeoutsOf<Timeouts> = (request: Addressed) => Timeouts | undefined;

/**
 * Applies the `timeouts` of each context root to the timeouts of a listener or a pool. Returns undefined if no context
 * root has any, so that requests then need no lookup.
 */
export function timeoutsByRoot<Timeouts extends RootTimeouts>(
  roots: readonly ContextRoot[],
  defaults: Timeouts,
): TimeoutsOf<Timeouts> | undefined {
  const merged = new Map<RootTimeouts | undefined, Timeouts>();
  for (const { timeouts } of roots) {
    if (timeouts === undefined) continue;
    const overrides = Object.entries(timeouts).map(([key, ms]: [string, unknown]) => [
      key,
      ms === 0 ? Infinity : ms,
    ]);
    merged.set(timeouts, { ...defaults, ...(Object.fromEntries(overrides) as RootTimeouts) });
  }
  if (merged.size === 0) return undefined;
  const index = new ContextRoots(roots);
  return (request) => merged.get(index.of(request).timeouts);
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
