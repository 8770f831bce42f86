import type { KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import { digestOfPool, ringWithout, type Ring } from '../../../protocol/ring/index.ts';
import {
  jvmRoutesOf,
  ringsFor,
  ringsWithout,
  type ClusterView,
} from '../../../cluster/view/index.ts';
import type { Explanation, Outcome } from './explanation.ts';
import { poolOfRun } from './seen-pool.ts';
import type { TracedRun } from './traced-keys.ts';

/**
 * Returns the outcomes of a request if its instance were draining, and if it were gone, after the cluster has
 * converged.
 *
 * @param decide routes the request again with another cluster view
 */
export async function whatIfOutcomes(
  outcome: Outcome,
  view: ClusterView,
  decide: (view: ClusterView) => Promise<{ readonly outcome: Outcome }>,
): Promise<Pick<Explanation, 'ifDraining' | 'ifGone'>> {
  if (outcome.kind !== 'instance') return {};
  const draining = whenDraining(view, outcome.instance);
  const ifGone = (await decide(whenGone(draining, outcome.instance))).outcome;
  // A draining server keeps its calls and their routing keys, but a module hands them over as if it had failed.
  const handsOver = view.instances.get(outcome.instance)?.sessions === 'module';
  return { ifDraining: handsOver ? ifGone : (await decide(draining)).outcome, ifGone };
}

/** Returns a view in which the instance is draining: it is on no ring, but keeps its existing sessions. */
function whenDraining(view: ClusterView, name: string): ClusterView {
  const instance = view.instances.get(name);
  const instances = new Map(view.instances);
  if (instance?.status === 'ready') instances.set(name, { ...instance, status: 'draining' });
  return {
    ...view,
    instances,
    ...ringsWithout(view, name),
    // Assume that all peers have converged on the new ring.
    pastRings: [],
    convergingUntilMs: 0,
  };
}

/**
 * Returns a view in which the instance has left the cluster.
 * @param view the result of {@link whenDraining}
 */
function whenGone(view: ClusterView, name: string): ClusterView {
  const instances = new Map([...view.instances].filter(([each]) => each !== name));
  const lost = [...view.applications].filter(([, each]) => each === name);
  // If this peer itself is gone, another peer receives the request.
  const next = [...instances.values()].find(({ isServer }) => isServer !== true)?.name;
  return {
    ...view,
    self: view.self === name ? (next ?? name) : view.self,
    instance: view.instance === name ? (next ?? name) : view.instance,
    instances,
    applications: new Map([...view.applications].filter(([, each]) => each !== name)),
    departed: new Map([...view.departed, ...lost]),
    jvmRoutes: jvmRoutesOf(instances.values()),
    unavailable: new Map([...view.unavailable].filter(([each]) => each !== name)),
    recovered: new Map([...view.recovered].filter(([each]) => each !== name)),
    peers: view.peers && ringWithout(view.peers, name),
  };
}

/**
 * Replaces a round-robin choice with the list of all eligible instances, because the next request could go to any of
 * them.
 */
export function widenRoundRobin(run: TracedRun, view: ClusterView): Outcome {
  const { outcome } = run;
  if (outcome.kind !== 'instance' || outcome.by !== 'round-robin') return outcome;
  const rings = ringsFor(view, digestOfPool(poolOfRun(run, view) ?? defaultPool));
  // The instance is on a later ring if the preferred priority, or the pool itself, has no available instance.
  const ring = rings.find(({ members }) => members.some(({ name }) => name === outcome.instance));
  return ring === undefined ? outcome : anyOf(outcome.by, ring);
}

export function preferredRing(view: ClusterView, keyDigest: KeyDigest): Ring {
  return ringsFor(view, keyDigest)[0] ?? view.ring;
}

export function anyOf(by: string, { members }: Ring): Outcome {
  return { kind: 'any', instances: members.map(({ name }) => name), by };
}
