import type { KeyDigest } from '../../base/key-digest.ts';
import { sessionLimits } from './limits.ts';
import type { BlindWrites } from './blind-writes.ts';
import { Entries, type EntryChange } from './entries.ts';
import type { Primary, Takeover } from './messages.ts';
import type { Counted } from './capacity.ts';
import { newReplica, type Placement, type Replica, type Wait } from './replicas.ts';
import type { HeldSession } from './store.ts';

/*
 * An instance has one role for each session that it knows. Each change of role creates a new role object, and only the
 * three `become` methods of the record do that. A callback can therefore tell by `isCurrent` whether the role for which it
 * began has ended. `role-changes.ts` has the causes and effects of these changes.
 */

export type Role = PrimaryRole | ReplicaRole | TombstoneRole;

/** The roles in which an instance sends updates to other instances. */
export abstract class SendingRole {
  /** The instances that may have a replica. */
  readonly copies: Map<string, Replica>;
  placement: Placement | undefined;

  constructor(copies: Map<string, Replica>) {
    this.copies = copies;
  }

  /** Adds instances that may have a replica of the session, although it is unknown how current their copies are. */
  addReplicas(names: Iterable<string>): void {
    for (const name of names) if (!this.copies.has(name)) this.copies.set(name, newReplica());
  }
}

/** This instance serves the session, and is the only one that writes to it. */
export class PrimaryRole extends SendingRole {
  readonly kind = 'primary';
  readonly record: SessionRecord;
  /** The application's handle on the session. */
  readonly held: HeldSession;
  /** The logical time after which the changes are this primary's own. */
  ownSince: number;
  /** The time at which this instance was last confirmed to be the primary. */
  sureMs = -Infinity;
  /** Set while another instance may have changes from before this one took the role. */
  blindWrites: BlindWrites | undefined;
  /** Another process that a replica has reported as the primary of the same session. */
  conflict: Primary | undefined;
  /** The time at which this instance learned of the other primary in `conflict`. */
  conflictMs = 0;
  /** The time until which a replica is expected to take the session over. */
  offeredUntilMs = 0;
  /** Whether the latest offer returns the session to its owner (`session-returns.ts`). */
  isReturning = false;
  /** Whether the module's `resumed` handler and alarms are postponed. */
  isPostponed = false;
  /** Set while they only wait for the replication of the takeover. It ends that wait. */
  resume: (() => void) | undefined;
  waits: readonly Wait[] = [];

  constructor(record: SessionRecord, held: HeldSession, copies: Map<string, Replica>) {
    super(copies);
    this.record = record;
    this.held = held;
    this.ownSince = record.entries.clock;
    this.resetReplicas();
  }

  /** Whether the record still has this role. A role that has ended never returns. */
  get isCurrent(): boolean {
    return this.record.role === this;
  }

  /** Whether any instance has had no room for a replica. */
  get hasRejectedReplica(): boolean {
    for (const { rejected } of this.copies.values()) if (rejected !== undefined) return true;
    return false;
  }

  /** Returns whether a successor's entries leave this primary's writes in place, except those that the successor had received. */
  survives(successor: string, theirs: readonly EntryChange[]): boolean {
    const seenClock = Math.max(this.ownSince, this.copies.get(successor)?.acked ?? 0);
    return !this.record.entries.wouldUndo(theirs, seenClock);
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

/** This instance stores the updates of another one, and may be promoted. */
export class ReplicaRole {
  readonly kind = 'replica';
  /**
   * The instances that had not confirmed the end of an earlier session of this routing key when this one began. The
   * replies name them to the primary, which updates or drops their replicas.
   */
  readonly copies: Map<string, Replica>;
  /** Whether another instance took the session from this one without a failure and without an offer. */
  readonly wasOvertaken: boolean;
  /**
   * The instances that have replicas of the session, in the order in which they would be promoted. The list comes from
   * the primary's last update (`ReplicationItem.copies`).
   */
  successors: readonly string[] = [];
  /** The time since which the primary has been gone. */
  orphanedMs: number | undefined;

  constructor(copies: Map<string, Replica>, wasOvertaken: boolean) {
    this.copies = copies;
    this.wasOvertaken = wasOvertaken;
  }
}

/** The session has ended, so that only the tombstones of its entries remain. Its `copies` have yet to confirm the end. */
export class TombstoneRole extends SendingRole {
  readonly kind = 'tombstone';
  /** See {@link ReplicaRole.wasOvertaken}. A handler of this instance may outlast the session. */
  readonly wasOvertaken: boolean;

  constructor(copies: Map<string, Replica>, wasOvertaken: boolean) {
    super(copies);
    this.wasOvertaken = wasOvertaken;
  }
}

/** The state that an instance keeps for one session. Its own fields outlast a change of role. */
export class SessionRecord {
  readonly key: KeyDigest;
  readonly entries: Entries = new Entries();
  /** The session's primary, or its last one if it has ended. */
  holder: Primary;
  /** The instances that have served the session (`ReplicationItem.homes`), with the most recent one last. */
  homes: readonly string[] = [];
  takeover: Takeover | undefined;
  /** See `ReplicationItem.isUnclaimed`. */
  isUnclaimed = false;
  /** The number that `Departures` has given to this instance's latest write. */
  lastWrite = 0;
  /** The time of this instance's latest write of a call. That call may go on after the session has ended or moved. */
  callWriteMs = -Infinity;
  /** Whether this instance has begun the session just after a pause, and its replicas have yet to reply. */
  mayExistElsewhere = false;
  counted: Counted | undefined;
  /** A session that has yet to begin is like one that has ended. */
  #role: Role = new TombstoneRole(new Map(), false);

  constructor(key: KeyDigest, holder: Primary) {
    this.key = key;
    this.holder = holder;
  }

  get role(): Role {
    return this.#role;
  }

  /** The role of this instance if it is the primary. */
  get primary(): PrimaryRole | undefined {
    return this.#role.kind === 'primary' ? this.#role : undefined;
  }

  /** @param copies the instances that may have a replica, each of which gets a full snapshot */
  becomePrimary(holder: Primary, held: HeldSession, copies: Map<string, Replica>): PrimaryRole {
    this.holder = holder;
    return (this.#role = new PrimaryRole(this, held, copies));
  }

  /** A former primary names its replicas to its successor only once, but a former tombstone keeps its list. */
  becomeReplica(holder: Primary, wasOvertaken: boolean): void {
    const former = this.#role;
    this.holder = holder;
    this.#role = new ReplicaRole(
      former.kind === 'tombstone' ? former.copies : new Map<string, Replica>(),
      wasOvertaken,
    );
  }

  /** Only the primary informs the replicas of the end, so any other role leaves no list of them. */
  becomeTombstone(holder: Primary): void {
    const former = this.#role;
    this.holder = holder;
    this.isUnclaimed = false;
    if (former.kind === 'primary') {
      this.#role = new TombstoneRole(former.copies, false);
      this.#role.placement = former.placement;
    } else this.#role = new TombstoneRole(new Map(), former.wasOvertaken);
  }

  /** Adds to the list of instances that have served the session, and returns whether any of them was new. */
  addHomes(names: readonly string[]): boolean {
    const more = [...new Set(names)].filter((name) => !this.homes.includes(name));
    if (more.length === 0) return false;
    this.homes = [...this.homes, ...more].slice(-sessionLimits.homesMax);
    if (this.#role.kind !== 'replica') this.#role.placement = undefined;
    return true;
  }
}
