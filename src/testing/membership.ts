import type { Member } from '../gossip/index.ts';
import type { Clock } from './clock.ts';

/** A peer, as simulated gossip sees it. */
export interface GossipNode {
  readonly name: string;
  readonly isRunning: boolean;
  /** Runs an action in the peer's process: now, after a stall, or never if the process has ended. */
  run(action: () => void): void;
  membersChanged(members: readonly Member[]): void;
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
  readonly #truth = new Map<string, Member>();

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  /** Adds a node, which learns the current members at once, as after a full sync with a seed. */
  join(listener: GossipNode): void {
    this.#listeners.push(listener);
    this.#known.set(listener, new Map(this.#truth));
    listener.membersChanged([...this.#truth.values()]);
  }

  /** Publishes the tags of a node. The node itself sees them at once. */
  announce(listener: GossipNode, tags: Member['tags']): void {
    const { name } = listener;
    this.#tell(memberOf(name, 'alive', tags, this.#next(name)), 0);
  }

  /**
   * Declares a member dead or departed.
   * @param delayMs the time until the first peer notices
   * @param hearers the peers that learn of the change; by default all
   */
  end(name: string, state: 'dead' | 'left', delayMs = 0, hearers?: readonly string[]): void {
    const tags = this.#truth.get(name)?.tags ?? {};
    this.#tell(memberOf(name, state, tags, this.#next(name)), delayMs, hearers);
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

  #next(name: string): number {
    return (this.#truth.get(name)?.incarnation ?? 0) + 1;
  }

  #tell(member: Member, delayMs: number, hearers?: readonly string[]): void {
    const { clock, random, gossipDelayMsMax } = this.#options;
    this.#truth.set(member.name, member);
    for (const listener of this.#listeners) {
      if (!listener.isRunning) continue;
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
