import type { KeyDigest } from '../../base/key-digest.ts';
import type { EntryChange } from './entries.ts';
import { PeerRequest } from '../../cluster/messages/index.ts';
import { sessionLimits } from './limits.ts';

/** The process that is the primary of a session. */
export interface Primary {
  readonly instance: string;
  /** The start time of the primary's process in seconds. A restarted process has a higher one. */
  readonly epoch: number;
  /** The session's term: a number that increases each time a replica is promoted to primary. */
  readonly term: number;
}

/**
 * Returns whether `one` wins against `other` when both act as a session's primary. All instances get the same result.
 */
export function precedes(one: Primary, other: Primary): boolean {
  if (one.term !== other.term) return one.term > other.term;
  if (one.instance !== other.instance) return one.instance < other.instance;
  return one.epoch > other.epoch;
}

export function isSameProcess(one: Primary, other: Primary): boolean {
  return one.instance === other.instance && one.epoch === other.epoch;
}

/** The latest promotion of a session, from which `crash-guard.ts` judges the next one. */
export interface Takeover {
  /** The number of the session's primaries that have failed in a row. */
  readonly crashes: number;
  readonly atUnixMs: number;
  /** The time after the promotion for which the module's code was postponed. */
  readonly delayMs: number;
  /** Whether the primary has yet to survive the start of that code. */
  readonly isOnTrial: boolean;
}

/** The update that a primary sends to a replica for one session. The member names are part of the wire format. */
export interface ReplicationItem {
  readonly key: KeyDigest;
  /** The sending primary's {@link Primary.term}, which increases with each promotion of a replica. */
  readonly term: number;
  /** The instances that have served the session, and to which stamps may therefore still route its requests. */
  readonly homes: readonly string[];
  /** The instances that have replicas of the session, starting with the primary's failover target. */
  readonly copies: readonly string[];
  readonly takeover?: Takeover;
  /** Set while no request has come back with the cookie that the session has issued. */
  readonly isUnclaimed?: true;
  /** Set if the session has a call or its primary is stopping, so that a full receiver should store it too. */
  readonly isUrgent?: true;
  /**
   * The logical time after which `entries` starts, or 0 for a full snapshot. A replica that is further behind needs a
   * snapshot.
   */
  readonly since: number;
  /** The logical time up to which the replica is complete after this update. */
  readonly clock: number;
  /**
   * The logical time up to which the primary may have discarded the tombstones of removed entries
   * (`Entries.forgottenTo`).
   */
  readonly forgottenTo: number;
  readonly entries: readonly EntryChange[];
  /**
   * An instruction to the receiver: `drop` means that its replica is no longer needed, `over` that the session has
   * ended, and `take` that the receiver should become its primary. With `give`, a former primary asks for the session back.
   */
  readonly order?: 'drop' | 'over' | 'take' | 'give';
}

/** Returns the item with which a former primary asks for a session back. Its `since` keeps any receiver from storing it. */
export function recallOf(key: KeyDigest): ReplicationItem {
  const nothing = { homes: [], copies: [], entries: [] };
  return {
    key,
    term: 0,
    since: Number.MAX_SAFE_INTEGER,
    clock: 0,
    forgottenTo: 0,
    ...nothing,
    order: 'give',
  };
}

/** A batch of updates from one primary to one instance. */
export interface ReplicationMessage {
  /** The sender's instance name, and the start time of its process (`epoch`). */
  readonly from: string;
  readonly epoch: number;
  readonly keeps: readonly ReplicationItem[];
}

/** The session state that a replica had and its primary lacked, which the replica returns in its reply. */
export interface PrimaryUpdate {
  readonly homes?: readonly string[];
  readonly copies?: readonly string[];
  readonly entries?: readonly EntryChange[];
}

/** The reply to one {@link ReplicationItem}. */
export type ReplicationReply =
  | (PrimaryUpdate & { readonly result: 'kept' })
  /** The replica has missed changes and needs a full snapshot. */
  | { readonly result: 'whole' }
  /** The receiver has no room for this new replica. It still takes the updates of those that it has. */
  | { readonly result: 'full' }
  /**
   * The sender is not the session's primary, because the primary `by` takes precedence. If `by` is the receiver itself,
   * it has merged the update.
   */
  | { readonly result: 'held'; readonly by: Primary };

export const replicationRequest = new PeerRequest<ReplicationMessage, readonly ReplicationReply[]>(
  'POST',
  '/sessions',
  sessionLimits.messageBytesMax,
);
