import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';

/** Makes a peer announce another cluster protocol level, and waits until the cluster has followed. */
export function announceLevel(
  cluster: SimulatedCluster<unknown>,
  name: string,
  level: number,
): void {
  const { world, membership } = cluster.peer(name).core;
  const gossip = world.gossip!;
  const setTags = originals.get(gossip) ?? gossip.setTags.bind(gossip);
  originals.set(gossip, setTags);
  gossip.setTags = (tags) => setTags({ ...tags, ver: String(level) });
  membership.announce();
  cluster.settle();
}

const originals = new WeakMap<object, (tags: Readonly<Record<string, string>>) => void>();
