import type { KeyDigest } from '../../base/key-digest.ts';
import type { Runner } from '../../cluster/messages/index.ts';
import {
  acceptsNewSessions,
  isLiving,
  type AnnouncedMember,
  type ClusterView,
  type InstanceStatus,
} from '../../cluster/view/index.ts';
import type { SeenInstance } from './ports.ts';
import type { ReplicaPlacement } from './replica-placement.ts';

export interface SessionCluster {
  readonly view: ClusterView;
  members(): readonly AnnouncedMember[];
}

interface SessionPeersParts {
  readonly isUpstream: boolean;
  readonly cluster: SessionCluster;
  readonly links: () => { isUp(peer: string): boolean };
  readonly placement: ReplicaPlacement;
}

/** Knows the state of the other instances, and which of them can hold the replicas of this instance's sessions. */
export class SessionPeers {
  /** See `SessionPlaces.deadPeers`. */
  dead: ReadonlySet<string> = new Set();
  /**
   * The instances that cannot hold this instance's replicas: remote servers, instances with worker processes, and
   * instances that run another kind of application.
   */
  unable: readonly string[] = [];
  otherModules: readonly Runner[] = [];
  readonly #parts: SessionPeersParts;
  #members: ReadonlyMap<string, AnnouncedMember> = new Map();
  /** The other instances that have this instance's gossip address, and therefore fail together with its host. */
  #sameHost: readonly string[] = [];
  /** The fingerprint ({@link stateOf}) of the cluster at the last call of {@link update}, kept to detect changes. */
  #fingerprint = '';

  constructor(parts: SessionPeersParts) {
    this.#parts = parts;
  }

  get ownStatus(): InstanceStatus {
    const { instances, instance } = this.#parts.cluster.view;
    return instances.get(instance)?.status ?? 'joining';
  }

  /** Reads the view, and returns whether it has changed in a way that affects the placement of replicas. */
  update(): boolean {
    const { cluster, isUpstream } = this.#parts;
    const known = cluster.members();
    const fingerprint = stateOf(cluster.view, known);
    if (fingerprint === this.#fingerprint) return false;
    this.#fingerprint = fingerprint;
    this.#members = new Map(known.map((member) => [member.name, member]));
    this.dead = new Set(known.filter(({ state }) => state === 'dead').map(({ name }) => name));
    this.unable = [...cluster.view.instances.values()]
      .filter(({ isServer, applications, workers }) => {
        // In the view, a peer with only an HTTP server is indistinguishable from one with an embedded module. If such a
        // peer stores no sessions, it rejects the replicas that it is sent.
        const isAlike = isUpstream || applications.length === 0;
        return isServer === true || workers !== undefined || !isAlike;
      })
      .map(({ name }) => name);
    const { self, instances } = cluster.view;
    const host = this.#members.get(self)?.address;
    this.#sameHost = known
      .filter(({ name, address }) => address === host && name !== self && instances.has(name))
      .map(({ name }) => name);
    this.otherModules = [...instances.values()]
      .filter(({ name, sessions }) => sessions === 'module' && name !== self)
      .filter(({ name }) => !this.unable.includes(name))
      .map(({ name }) => ({ instance: name, epoch: this.epochOf(name) ?? 0 }));
    return true;
  }

  /**
   * Returns the failover targets of a session for the failure of this process, and then those for the failure of its
   * host. Only the primary chooses, and it sends the list to the replicas, so peers need not agree on this rule.
   */
  readonly placesOf = (
    key: KeyDigest,
    homes: readonly string[],
    failed: readonly string[],
  ): readonly string[] => {
    const { placement } = this.#parts;
    const without = [...failed, ...this.unable];
    const places = placement.of(key, homes, without);
    if (!places.some((name) => this.#sameHost.includes(name))) return places;
    const elsewhere = placement.of(key, homes, [...without, ...this.#sameHost]);
    return [...new Set([...places, ...elsewhere])];
  };

  /** See `SessionPorts.seen`. */
  readonly seen = (instance: string): SeenInstance | undefined => {
    const { cluster, links } = this.#parts;
    const { state, announced } = this.#members.get(instance) ?? {};
    if (announced === undefined || state === 'dead' || state === 'left') return undefined;
    const isLinked = instance === cluster.view.self || links().isUp(instance);
    const { status } = announced;
    const takesOver = status === 'ready';
    return { epoch: announced.epoch, isServing: status !== 'disabled', isLinked, takesOver };
  };

  /** See `SessionPorts.hasLeft`. */
  readonly hasLeft = (instance: string): boolean => {
    const { state, announced } = this.#members.get(instance) ?? {};
    const isLeaving = announced?.status === 'draining' || announced?.status === 'disabled';
    return state === 'left' || isLeaving;
  };

  epochOf(instance: string): number | undefined {
    return this.#members.get(instance)?.announced?.epoch;
  }
}

/** Returns a string that changes whenever the placement of sessions or replicas may change. */
function stateOf(view: ClusterView, members: readonly AnnouncedMember[]): string {
  const { ring, priorities = [], pools } = view;
  const ofPools = [...(pools?.values() ?? [])].map(({ rings }) =>
    rings.map(({ version }) => version),
  );
  const placement = members.map((member) => {
    const { name, state, announced } = member;
    const { epoch, status } = announced ?? {};
    return [name, isLiving(member) ? epoch : state, status, !acceptsNewSessions(view, name)];
  });
  return JSON.stringify([
    ring.version,
    priorities.map(({ version }) => version),
    ofPools,
    placement,
  ]);
}
