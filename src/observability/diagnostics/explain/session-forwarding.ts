import type { KeyLocation } from './explanation.ts';
import type { Surroundings } from './recording-ports.ts';
import type { TracedRun } from './traced-keys.ts';

/*
 * The pipeline selects an instance, but an instance with an embedded module forwards each request to the primary of its
 * session (`sessions/replication/session-router.ts`). These functions add that last step to a dry run.
 */

/** Returns a run whose outcome is the instance that would finally serve the request. */
export async function forwardedRun<Run extends TracedRun>(
  run: Run,
  { primaryAt }: Surroundings,
): Promise<Run> {
  const { outcome, digest } = run;
  if (outcome.kind !== 'instance' || digest === '') return run;
  const instance = (await primaryAt?.(outcome.instance, digest)) ?? outcome.instance;
  if (instance === outcome.instance) return run;
  return { ...run, outcome: { kind: 'instance', instance, by: 'session', passedOver: [] } };
}

/** Returns a location whose instance is the one that would finally serve a new request with the routing key. */
export async function forwardedLocation<Location extends KeyLocation>(
  location: Location,
  { primaryAt }: Pick<Surroundings, 'primaryAt'>,
): Promise<Location> {
  const { instance: selected, digest, owner } = location;
  const instance = selected && (await primaryAt?.(selected, digest));
  if (instance === undefined || instance === selected) return location;
  const { home: _home, homeBy: _homeBy, ...rest } = location;
  return {
    ...rest,
    instance,
    ...(instance !== owner && { home: instance, homeBy: 'use' }),
  } as Location;
}
