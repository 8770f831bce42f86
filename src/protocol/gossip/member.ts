import type { Endpoint } from './address.ts';
import type { MemberState, RemoteState } from './message.ts';
import type { Tags } from './wire/tags.ts';
import type { Timer } from './timers.ts';

/** An immutable snapshot of one member. */
export interface Member {
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly tags: Tags;
  readonly state: MemberState;
  readonly incarnation: number;
}

/** A running suspicion. When its timer expires without a refutation, the member is declared dead. */
export interface Suspicion {
  startedAt: number;
  /** The names of the members that reported this member as suspect. The first one started the suspicion. */
  readonly accusers: Set<string>;
  /** The number of extra probes that were made after the suspicion timeout expired. */
  retries: number;
  /** The number of confirmations from other members that reduces the suspicion timeout to `minMs`. */
  readonly confirmationsMax: number;
  readonly minMs: number;
  readonly maxMs: number;
  timer: Timer;
}

/**
 * This peer's mutable record of one member. Only `Membership` changes the record, and it changes the `state` field only
 * through `Roster`.
 */
export interface MemberRecord {
  readonly name: string;
  endpoint: Endpoint;
  meta: Uint8Array;
  /** The member's gossip tags, decoded from `meta`. */
  tags: Tags;
  versions: Uint8Array;
  /** The cached entry for full syncs, which is cleared whenever the record changes. */
  syncEntry: RemoteState | undefined;
  /**
   * The incarnation of the `alive` message that supplied the member's address and metadata. It is below `incarnation`
   * if this peer missed a later `alive` message.
   */
  contentIncarnation: number;
  incarnation: number;
  state: MemberState;
  stateSince: number;
  suspicion: Suspicion | undefined;
  /**
   * True if the member's last probe failed and none of the members that were asked to ping it indirectly responded. The
   * next probe decides whether to suspect the member.
   */
  needsSecondProbe: boolean;
  /** True if this state came from a full sync and was not rebroadcast, because the cluster already knows it. */
  wasNotBroadcast: boolean;
}

export function snapshot(record: MemberRecord): Member {
  return {
    name: record.name,
    address: record.endpoint.address,
    port: record.endpoint.port,
    tags: record.tags,
    state: record.state,
    incarnation: record.incarnation,
  };
}

/** Returns whether a state is `alive` or `suspect`. */
export function isLiveState(state: MemberState): boolean {
  return state === 'alive' || state === 'suspect';
}

export function isLive(record: MemberRecord): boolean {
  return isLiveState(record.state);
}

const rank: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 };

/**
 * Returns whether a received state replaces the known one. A higher incarnation always wins, and with equal
 * incarnations the more severe state wins. This is a total order, so members converge regardless of the order of
 * messages.
 */
export function supersedes(
  incarnation: number,
  state: MemberState,
  known: { readonly incarnation: number; readonly state: MemberState },
): boolean {
  if (incarnation !== known.incarnation) return incarnation > known.incarnation;
  return rank[state] > rank[known.state];
}
