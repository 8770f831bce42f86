import { defaultPool } from '../../../base/pool.ts';
import { acceptsNewSessions, type ClusterView } from '../../../cluster/view/index.ts';
import { tagOfDigest, tagOfPool } from '../../../protocol/ring/index.ts';
import type { Explanation, Outcome, SeenPool } from './explanation.ts';
import type { TracedRun } from './traced-keys.ts';

/** Describes a pool. The result is empty for the default pool of a cluster that has no other pools. */
export function seenPool(
  name: string,
  view: ClusterView,
  instance: string | undefined,
): { readonly pool?: SeenPool } {
  if (view.pools === undefined && name === defaultPool) return {};
  const found = view.pools?.get(tagOfPool(name));
  if (found === undefined) return { pool: { name, isKnown: false, instances: [], fallbacks: [] } };
  const { ring, fallbacks } = found;
  const instances = ring.members.map((member) => member.name);
  const isUnhealthy = instances.length > 0 && !instances.some((it) => acceptsNewSessions(view, it));
  const serving = instance === undefined ? name : poolOfInstance(instance, view);
  return {
    pool: {
      name,
      isKnown: true,
      instances,
      ...(isUnhealthy ? { isUnhealthy } : {}),
      fallbacks,
      ...(fallbacks.includes(serving) ? { servedBy: serving } : {}),
    },
  };
}

/** Returns the members of an explanation that say to which pool the request belongs, and why. */
export function explainedPool(
  run: TracedRun,
  view: ClusterView,
): Pick<Explanation, 'pool' | 'poolSteps'> {
  const name = poolOfRun(run, view);
  if (name === undefined) return {};
  const { poolSteps } = run.keys;
  return {
    ...seenPool(name, view, instanceOf(run.outcome)),
    ...(poolSteps.length === 0 ? {} : { poolSteps }),
  };
}

/**
 * Returns the pool in which a request was routed, or undefined if it needed no instance. The digest comes first, because
 * the digest of a stamp takes precedence over the rules.
 */
export function poolOfRun(
  { digest, keys, outcome }: TracedRun,
  view: ClusterView,
): string | undefined {
  const instance = instanceOf(outcome);
  const named = digest === '' ? undefined : view.pools?.get(tagOfDigest(digest))?.name;
  if (named !== undefined && named !== defaultPool) return named;
  if (keys.pool !== undefined) return keys.pool;
  if (instance !== undefined) return named ?? poolOfInstance(instance, view);
  return named;
}

function instanceOf(outcome: Outcome): string | undefined {
  if (outcome.kind === 'any') return outcome.instances[0];
  return outcome.kind === 'instance' ? outcome.instance : undefined;
}

function poolOfInstance(instance: string, { instances }: ClusterView): string {
  return instances.get(instance)?.pool ?? defaultPool;
}
