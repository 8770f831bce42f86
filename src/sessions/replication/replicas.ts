import type { ReplicationItem } from './messages.ts';

/** The primary's view of one replica. */
export interface Replica {
  /** The start time of the process that has the replica, or 0 if it is unknown. */
  epoch: number;
  /** The logical time up to which the replica has acknowledged all changes. */
  acked: number;
  /** The logical time up to which all of the session's changes have been sent to the replica. */
  sent: number;
  /** The instruction to send to the replica with the next update: see {@link ReplicationItem.order}. */
  order: ReplicationItem['order'];
  /** The kind of update for which the instance had no room. It is set until that instance has stored the replica. */
  rejected: 'ordinary' | 'urgent' | undefined;
}

export function newReplica(epoch = 0): Replica {
  return { epoch, acked: 0, sent: 0, order: undefined, rejected: undefined };
}

/**
 * The instances that must acknowledge: those that should have a replica now (`awaited`), or all that may have one and are
 * `linked` or `live`. `direct` is like `live`, but accepts a stand-in for an instance that only a third peer reaches.
 */
export type Repliers = 'awaited' | 'linked' | 'direct' | 'live';

/** A caller that waits for acknowledgements from replicas. */
export interface Wait {
  /** The logical time that the replicas must acknowledge. */
  readonly clock: number;
  readonly repliers: Repliers;
  readonly end: () => void;
}

/** The instances that should hold the replicas of a session. */
export interface Placement {
  /**
   * The value of the replicator's change counter when this placement was computed. The placement is outdated once the
   * counter has moved on.
   */
  readonly version: number;
  readonly wanted: readonly string[];
  /**
   * The instances whose acknowledgement the primary waits for: `wanted`, with substitutes for those that are
   * unresponsive or full.
   */
  readonly awaited: readonly string[];
}
