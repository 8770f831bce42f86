import type { Health } from '../../base/health.ts';
import { endpointText, type Member } from '../../protocol/gossip/index.ts';
import type { RingMember } from '../../protocol/ring/index.ts';
import {
  instanceNameOf,
  type AnnouncedMember,
  type Announcement,
  type InstanceStatus,
} from './announcement.ts';

/** Whether a member is alive or suspect. A member's routing keys move only when gossip has declared it dead. */
export function isLiving(member: Member): boolean {
  return member.state === 'alive' || member.state === 'suspect';
}

/** Returns the members of the ring: the ready instances, with their weight reduced during ramp-up. */
export function ringMembersOf(members: readonly AnnouncedMember[]): RingMember[] {
  const onRing: RingMember[] = [];
  for (const member of members) {
    if (!isLiving(member)) continue;
    const { announced } = member;
    if (announced?.status !== 'ready') continue;
    const { weight, share = 1, pool } = announced;
    onRing.push({
      name: member.name,
      weight: weight * share,
      ...(member.slot === undefined ? {} : { slot: member.slot }),
      ...(pool === undefined ? {} : { pool }),
    });
  }
  return onRing;
}

/** Returns the fields of a member that the status output shows. */
export function memberStatus(member: AnnouncedMember): {
  name: string;
  state: Member['state'];
  address: string;
  status: InstanceStatus | undefined;
  weight: number;
  pool?: string;
  level?: number;
  health?: Exclude<Health, 'up'>;
  stateDigest?: string;
  instance?: string;
} {
  const { name, state, announced } = member;
  const { status, weight = 0, pool, level, health, stateDigest } = announced ?? {};
  return {
    name,
    state,
    address: endpointText(member),
    status,
    weight,
    ...(pool === undefined ? {} : { pool }),
    ...(level === undefined ? {} : { level }),
    ...(health === undefined ? {} : { health }),
    ...(stateDigest === undefined ? {} : { stateDigest }),
    ...(announced?.isFurtherWorker === true ? { instance: instanceNameOf(member) } : {}),
  };
}

/** A living peer and its announcement. */
export interface LivingPeer {
  readonly name: string;
  readonly address: string;
  readonly announced: Announcement;
}

/** Returns the living members that are peers. Other members, such as observers, have no announcement. */
export function livingPeers(members: readonly AnnouncedMember[]): LivingPeer[] {
  return members
    .filter(isLiving)
    .flatMap(({ name, address, announced }) =>
      announced === undefined ? [] : [{ name, address, announced }],
    );
}

/**
 * Returns the addresses of the hosts that cannot take the floating addresses. If keepalived checks no peer at all, another
 * program moves the addresses, about which the peers know nothing.
 */
export function hostsWithoutKeepalived(members: readonly AnnouncedMember[]): Set<string> {
  const peers = livingPeers(members);
  const hostsWith = (value: boolean): string[] =>
    peers.flatMap(({ address, announced }) => (announced.hasKeepalived === value ? address : []));
  const checked = hostsWith(true);
  return new Set(
    checked.length === 0 ? [] : hostsWith(false).filter((it) => !checked.includes(it)),
  );
}
