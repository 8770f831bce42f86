import { fnv1aText } from '../../base/fnv1a.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import { tableLimits } from './limits.ts';

/** The shard that every peer keeps. */
export const globalShard = '';

/** The shards for entries that belong to no instance. No instance can have such a name. */
export const hashedShards: readonly string[] = Array.from(
  { length: tableLimits.hashedShards },
  (_, at) => `#${at}`,
);

export function hashedShardOf(key: string): string {
  return hashedShards[(fnv1aText(key) >>> 16) % hashedShards.length]!;
}

/** Whether a shard has the name of an instance. */
export function isInstanceShard(shard: string): boolean {
  return shard !== globalShard && !shard.startsWith('#');
}

/** A living process that takes part in the shared tables. */
export interface TablePeer {
  readonly name: string;
  /** The name of the instance that the process serves. The worker processes of a sidecar peer share it. */
  readonly instance: string;
  /** Whether the instance's calls and connections end with this process, as those of an embedded module do. */
  readonly isSelfContained: boolean;
}

interface Host {
  readonly position: string;
  readonly processes: readonly TablePeer[];
}

/**
 * Selects the processes that keep a shard. The hosts lie on a circle in the order of their hashes, and a shard goes to
 * the host at the hash of its instance and to the next ones. A sidecar peer therefore keeps the shard of its own server,
 * and a peer shares shards only with its few neighbours. The result depends on nothing but the living processes.
 */
export class Placement {
  /** The names of all processes, in the same order at every peer. */
  readonly names: readonly string[];
  readonly #hosts: readonly Host[];
  readonly #keepers = new Map<string, readonly string[]>();

  constructor(peers: readonly TablePeer[]) {
    const sorted = peers.toSorted((one, other) => (one.name < other.name ? -1 : 1));
    this.names = sorted.map(({ name }) => name);
    this.#hosts = [...Map.groupBy(sorted, ({ name }) => hostOf(name))]
      .map(([name, processes]) => ({ position: positionOf(name), processes }))
      .sort((one, other) => (one.position < other.position ? -1 : 1));
    this.#keepers.set(globalShard, this.names);
  }

  /** Returns the keepers of a shard in their order of precedence. */
  keepersOf(shard: string): readonly string[] {
    const keepers = this.#keepers.get(shard) ?? this.#select(shard);
    this.#keepers.set(shard, keepers);
    return keepers;
  }

  /** Returns the other processes with which a process can share the shard of an instance. */
  neighboursOf(name: string): readonly string[] {
    const hosts = this.#hosts;
    const at = hosts.findIndex(({ processes }) => processes.some((each) => each.name === name));
    const isNear = (_: Host, other: number): boolean =>
      Math.min(Math.abs(at - other), hosts.length - Math.abs(at - other)) < this.#copies;
    const near = hosts.filter(isNear).flatMap(({ processes }) => processes);
    return near.map((each) => each.name).filter((other) => other !== name);
  }

  get #copies(): number {
    const { smallClusterHosts, smallClusterCopies, copies } = tableLimits;
    return this.#hosts.length <= smallClusterHosts ? smallClusterCopies : copies;
  }

  #select(instance: string): readonly string[] {
    const hosts = this.#hosts;
    const position = positionOf(hostOf(instance));
    const at = Math.max(
      0,
      hosts.findIndex((host) => host.position >= position),
    );
    const chosen = [...hosts.slice(at), ...hosts.slice(0, at)].slice(0, this.#copies);
    const own = chosen[0]?.processes.filter((each) => each.instance === instance) ?? [];
    if (own.some(({ isSelfContained }) => isSelfContained)) return own.map(({ name }) => name);
    // The worker processes of one peer stop together, so the copies go to different hosts if there are any.
    const others =
      hosts.length === 1
        ? chosen[0]!.processes.slice(0, tableLimits.copies)
        : chosen.slice(own.length > 0 ? 1 : 0).map(({ processes }) => processes[0]!);
    return [...new Set([...own, ...others].map(({ name }) => name))];
  }
}

/** Worker processes are named like `peer-1.2`. */
export function hostOf(name: string): string {
  return name.replace(/\.\d+$/, '');
}

/** Similar names have similar hashes, so the hash is hashed again. */
function positionOf(host: string): string {
  return hash64(hash64(host));
}
