import type { KeyDigest } from '../../base/key-digest.ts';
import { sessionLimits } from './limits.ts';
import type { BlindWrites } from './blind-writes.ts';
import { Entries, type EntryChange } from './entries.ts';
import type { Primary, ReplicationItem, Takeover } from './messages.ts';
import type { Counted } from './capacity.ts';
import type { HeldSession } from './store.ts';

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

/** The state that an instance keeps for one session, as its primary, as a replica or as a tombstone. */
export class SessionRecord {
  readonly key: KeyDigest;
  readonly entries: Entries = new Entries();
  holder: Primary;
  /** The instances that have served the session ({@link ReplicationItem.homes}), with the most recent one last. */
  homes: readonly string[] = [];
  takeover: Takeover | undefined;
  /** On a new primary, whether the module's `resumed` handler and alarms are postponed. */
  isPostponed = false;
  /** Set while they only wait for the replication of the takeover. It ends that wait. */
  resume: (() => void) | undefined;
  /** See {@link ReplicationItem.isUnclaimed}. */
  isUnclaimed = false;
  /** On the primary, the time of the latest write of a call. */
  callWriteMs = -Infinity;
  /** The application's handle on the session. It is set only while this instance is the primary. */
  held: HeldSession | undefined;
  /** On the primary, the time at which it was last confirmed to be the session's primary. */
  sureMs: number;
  /** On the primary, set while another instance may have changes from before this one took the role. */
  blindWrites: BlindWrites | undefined;
  /** On the primary, whether it has begun the session just after a pause, and its replicas have yet to reply. */
  mayExistElsewhere = false;
  /** On the primary, the logical time after which the changes are its own. */
  ownSince = 0;
  /** On a former primary, whether another instance took the session without a failure and without an offer. */
  wasOvertaken = false;
  /** The number that `Departures` has given to this instance's latest write. */
  lastWrite = 0;
  /** Whether the session has ended, so that only the tombstones of its entries remain. */
  isOver = false;
  /** On the primary, or on the instance that ended the session: the instances that may have a replica. */
  copies: Map<string, Replica> = new Map<string, Replica>();
  placement: Placement | undefined;
  waits: readonly Wait[] = [];
  /** On the primary, another process that a replica has reported as the primary of the same session. */
  conflict: Primary | undefined;
  /** The time at which this instance learned of the other primary in `conflict`. */
  conflictMs = 0;
  /**
   * On a replica, the instances that have replicas of the session, in the order in which they would be promoted. The
   * list comes from the primary's last update ({@link ReplicationItem.copies}).
   */
  successors: readonly string[] = [];
  /** On the primary, the time until which it expects a replica to take the session over. */
  offeredUntilMs = 0;
  /** On a replica, the time since which the primary has been gone. */
  orphanedMs: number | undefined;
  counted: Counted | undefined;

  constructor(key: KeyDigest, holder: Primary) {
    this.key = key;
    this.holder = holder;
    this.sureMs = -Infinity;
  }

  /** On the primary, whether any instance has had no room for a replica. */
  get hasRejectedReplica(): boolean {
    for (const { rejected } of this.copies.values()) if (rejected !== undefined) return true;
    return false;
  }

  /** Adds to the list of instances that have served the session, and returns whether any of them was new. */
  addHomes(names: readonly string[]): boolean {
    const more = [...new Set(names)].filter((name) => !this.homes.includes(name));
    if (more.length === 0) return false;
    this.homes = [...this.homes, ...more].slice(-sessionLimits.homesMax);
    this.placement = undefined;
    return true;
  }

  /** Returns whether a successor's entries leave this primary's writes in place, except those that the successor had received. */
  survives(successor: string, theirs: readonly EntryChange[]): boolean {
    const seenClock = Math.max(this.ownSince, this.copies.get(successor)?.acked ?? 0);
    return !this.entries.wouldUndo(theirs, seenClock);
  }

  /** Adds instances that may have a replica of the session, although it is unknown how current their copies are. */
  addReplicas(names: Iterable<string>): void {
    for (const name of names) if (!this.copies.has(name)) this.copies.set(name, newReplica());
  }

  /**
   * Schedules a full snapshot of the session for all replicas. An incremental update would miss merged changes that are
   * older than the logical time that a replica has acknowledged.
   */
  resetReplicas(): void {
    for (const [name, { epoch }] of this.copies) this.copies.set(name, newReplica(epoch));
    this.placement = undefined;
  }
}

/** The application's handle on a session. It is valid while this instance remains the primary. */
export class PrimarySession implements HeldSession {
  readonly key: KeyDigest;
  readonly set: HeldSession['set'];
  readonly #record: SessionRecord;

  constructor(record: SessionRecord, set: HeldSession['set']) {
    this.key = record.key;
    this.set = set;
    this.#record = record;
  }

  get isHeld(): boolean {
    return this.#record.held === this;
  }

  isOf(record: SessionRecord | undefined): boolean {
    return this.#record === record;
  }

  get size(): number {
    return this.#record.entries.size;
  }

  get(name: string): string | undefined {
    return this.#record.entries.get(name);
  }

  namesWith(prefix: string): ReadonlySet<string> {
    return this.#record.entries.namesWith(prefix);
  }

  names(): Iterable<string> {
    return this.#record.entries.names();
  }
}
