import { hash64 } from '../../protocol/sip/index.ts';
import type { ClusterView } from './view.ts';

/** Returns all live peers. Remote servers are not included. */
export function peersOf({ instances, peers }: ClusterView): readonly string[] {
  return peers === undefined ? [...instances.keys()] : peers.members.map(({ name }) => name);
}

/** Returns the live peer whose name has a given `hash64`. Messages use the hash where a name would not fit. */
export function peerByHash(view: ClusterView, hash: string): string | undefined {
  return peersOf(view).find((name) => hash64(name) === hash);
}

/** Returns the names of another instance's worker processes, or of its only peer. */
export function processesOf({ instances }: ClusterView, instance: string): readonly string[] {
  return instances.get(instance)?.workers?.map(({ peer = instance }) => peer) ?? [instance];
}

/** Whether this is the only peer. */
export function isAlone({ peers, instances }: ClusterView): boolean {
  return (peers?.members.length ?? instances.size) < 2;
}
