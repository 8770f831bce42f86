import type { Member } from '../protocol/gossip/index.ts';
import type { Clock } from './clock.ts';

/** A peer, as simulated gossip sees it. */
export interface GossipNode {
  readonly name: string;
  readonly isRunning: boolean;
  /** Runs an action in the peer's process: now, after a stall, or never if the process has ended. */
  run(action: () => void): void;
  membersChanged(members: readonly Member[]): void;
  /** Receives the cluster state of another node in a full sync. */
  stateReceived(bytes: Uint8Array): void;
}

export interface MembershipOptions {
  readonly clock: Clock;
  readonly random: () => number;
  /** The longest time in ms that a change takes to reach a peer. */
  readonly gossipDelayMsMax: number;
}

/** Simulates the effect of gossip, without its protocol: each peer learns of each change after a random delay. */
export class SimulatedMembership {
  readonly #options: MembershipOptions;
  readonly #listeners: GossipNode[] = [];
  /** The member list of each node. */
  readonly #known = new Map<GossipNode, Map<string, Member>>();
  /** The latest state of each member, apart from the effects of partitions. */
  readonly #truth = new Map<string, Member>();
  /** One side of each partition. Gossip does not pass between it and the other nodes. */
  readonly #sides = new Set<readonly string[]>();
  /** The cluster state that each node offers in a full sync. */
  readonly #states = new Map<GossipNode, Uint8Array>();

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  /**
   * Adds a node, which learns the current members at once, as after a full sync with a seed. In a partition, a seed on
   * the node's own side reports the other side as dead.
   */
  join(listener: GossipNode): void {
    const isApart = ({ name }: Member): boolean => this.#areApart(name, listener.name);
    const hasSeed = this.#hasSeed(listener);
    this.#listeners.push(listener);
    const members = [...this.#truth.values()]
      .filter((member) => hasSeed || !isApart(member))
      .map((member): Member => (isApart(member) ? { ...member, state: 'dead' } : member));
    this.#known.set(listener, new Map(members.map((member) => [member.name, member])));
    listener.membersChanged(members);
  }

  setState(node: GossipNode, bytes: Uint8Array): void {
    this.#states.set(node, bytes);
  }

  /** Exchanges the cluster state between a node and a member that it can reach. */
  sync(node: GossipNode, name: string): void {
    const other = this.#listeners.findLast((listener) => listener.name === name);
    if (other === undefined || this.#areApart(node.name, name)) return;
    const send = (from: GossipNode, to: GossipNode, next?: () => void): void => {
      const bytes = this.#states.get(from);
      const receive = (): void => {
        if (bytes !== undefined) to.stateReceived(bytes);
        next?.();
      };
      this.#options.clock.after(1, () => to.run(receive));
    };
    send(node, other, () => send(other, node));
  }

  /**
   * Stops gossip between `side` and the other nodes, which suspect each other, and declare each other dead after `noticedMs`.
   * @returns a function that ends the partition; the nodes must then announce themselves again
   */
  separate(side: readonly string[], noticedMs: number): () => void {
    const names = this.#listeners.filter(({ isRunning }) => isRunning).map(({ name }) => name);
    const others = names.filter((name) => !side.includes(name));
    for (const name of [...side, ...others]) {
      const member = this.#truth.get(name);
      if (member === undefined) continue;
      const incarnation = this.#next(name);
      const hearers = side.includes(name) ? others : side;
      if (member.state === 'alive')
        this.#tell({ ...member, state: 'suspect' }, noticedMs / 3, hearers);
      this.#tell({ ...member, state: 'dead', incarnation }, noticedMs, hearers);
      this.#truth.set(name, { ...member, incarnation });
    }
    this.#sides.add(side);
    return () => void this.#sides.delete(side);
  }

  /** Publishes the tags of a node. The node itself sees them at once. */
  announce(listener: GossipNode, tags: Member['tags']): void {
    const { name } = listener;
    this.#tell(memberOf(name, 'alive', tags, this.#next(name)), 0);
  }

  /**
   * Declares a member dead or departed.
   * @param delayMs the time until the first peer notices
   */
  end(name: string, state: 'dead' | 'left', delayMs = 0): void {
    const tags = this.#truth.get(name)?.tags ?? {};
    this.#tell(memberOf(name, state, tags, this.#next(name)), delayMs);
  }

  /**
   * Marks a member as suspect.
   * @param doubters the peers that learn of the suspicion; by default all
   */
  suspect(name: string, doubters?: readonly string[]): void {
    const known = this.#truth.get(name)!;
    if (known.state === 'alive') this.#tell({ ...known, state: 'suspect' }, 0, doubters);
  }

  /** Makes a suspected member announce that it is alive, with a higher incarnation. */
  refute(name: string): void {
    const { tags, state } = this.#truth.get(name)!;
    if (state === 'suspect') this.#tell(memberOf(name, 'alive', tags, this.#next(name)), 0);
  }

  #hasSeed({ name }: GossipNode): boolean {
    return this.#listeners.some(
      (it) => it.isRunning && it.name !== name && !this.#areApart(it.name, name),
    );
  }

  #areApart(one: string, other: string): boolean {
    return [...this.#sides].some((side) => side.includes(one) !== side.includes(other));
  }

  #next(name: string): number {
    return (this.#truth.get(name)?.incarnation ?? 0) + 1;
  }

  #tell(member: Member, delayMs: number, hearers?: readonly string[]): void {
    const { clock, random, gossipDelayMsMax } = this.#options;
    this.#truth.set(member.name, member);
    for (const listener of this.#listeners) {
      if (!listener.isRunning) continue;
      if (member.state !== 'dead' && this.#areApart(member.name, listener.name)) {
        // A node that has started without a seed learns of the other side from the first one that it finds.
        const isNew = !this.#known.get(listener)!.has(member.name) && this.#hasSeed(listener);
        if (isNew) this.#learn(listener, { ...member, state: 'dead' });
        continue;
      }
      const isSelf = listener.name === member.name;
      if (isSelf && member.state === 'alive') this.#learn(listener, member);
      else if (isSelf || hearers?.includes(listener.name) === false) continue;
      else clock.after(delayMs + random() * gossipDelayMsMax, () => this.#learn(listener, member));
    }
  }

  #learn(listener: GossipNode, member: Member): void {
    const known = this.#known.get(listener)!;
    const old = known.get(member.name);
    if (!listener.isRunning || (old !== undefined && !supersedes(member, old))) return;
    known.set(member.name, member);
    const members = [...known.values()];
    listener.run(() => listener.membersChanged(members));
  }
}

/** Whether an update supersedes a known state. As in SWIM, a suspicion overrides `alive` at the same incarnation. */
function supersedes(member: Member, old: Member): boolean {
  if (member.incarnation !== old.incarnation) return member.incarnation > old.incarnation;
  return member.state === 'suspect' && old.state === 'alive';
}

function memberOf(
  name: string,
  state: Member['state'],
  tags: Member['tags'],
  incarnation: number,
): Member {
  // The worker processes `p1` and `p1.2` share a host.
  return { name, address: name.replace(/\.\d+$/u, ''), port: 7946, tags, state, incarnation };
}
