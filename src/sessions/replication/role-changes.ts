import type { KeyDigest } from '../../base/key-digest.ts';
import { own } from '../../base/own-text.ts';
import { mergeCopy } from './diverged-copies.ts';
import type { EntryChange } from './entries.ts';
import { sessionLimits } from './limits.ts';
import type { Primary } from './messages.ts';
import { PrimarySession } from './primary-session.ts';
import type { PrimaryWrites } from './primary-writes.ts';
import { SessionRecord, type PrimaryRole, type ReplicaRole } from './record.ts';
import { newReplica, type Replica } from './replicas.ts';
import { ownershipOf, type StoreParts } from './store-parts.ts';
import type { HeldSession, SessionUse } from './store.ts';

/*
 * Every change of a session's role at this instance is in this file.
 *
 * | From | To | Method | Cause |
 * | --- | --- | --- | --- |
 * | none, tombstone | primary | `begin` | The application opens the session. |
 * | replica | primary | `promote` | The primary has failed, is out of reach or offers the session. |
 * | primary | replica | `demote` | Another primary takes precedence. |
 * | none, tombstone | replica | `follow` | Another instance has begun the session. |
 * | primary | tombstone | `end`, `drop` | The application releases the session, or a new one needs its room. |
 * | replica, tombstone | tombstone | `toTombstone` | Another instance has ended the session. |
 *
 * Waiting callers and the application are informed last, because they may call the store again.
 */

export class RoleChanges {
  readonly #parts: StoreParts;
  readonly #writes: PrimaryWrites;
  /** The records of ended sessions, oldest first. */
  readonly #tombstones = new Set<SessionRecord>();
  /** The keys whose handlers ran when the last link came up. Another instance may have begun their sessions while it was down. */
  #admittedApart = new Set<KeyDigest>();

  constructor(parts: StoreParts, writes: PrimaryWrites) {
    this.#parts = parts;
    this.#writes = writes;
  }

  linkUp(): void {
    this.#admittedApart = new Set(this.#parts.attached.activity?.handlers());
  }

  /** Begins a session that is unknown here or has ended. Returns undefined if it finds no room. */
  begin(key: KeyDigest, use: SessionUse): PrimaryRole | undefined {
    const { ports, records, admission, roles } = this.#parts;
    const { self, epoch } = ports;
    const record =
      records.get(key) ?? new SessionRecord(own(key), { instance: self, epoch, term: 0 });
    if (!admission.admitsSession(record, use)) return undefined;
    const mayBeBehind = this.#admittedApart.delete(key) || this.#leadsElsewhere(key);
    const mayExistElsewhere = roles.hasJustPaused && ports.standsIn?.(key) !== true;
    // If another instance has begun the session too, the one that was in doubt gives way.
    const givesWay = mayBeBehind || mayExistElsewhere || roles.isResuming;
    record.mayExistElsewhere = mayExistElsewhere;
    record.homes = [self];
    record.takeover = undefined;
    record.isUnclaimed = use === 'new-cookie';
    records.set(record.key, record);
    const term = record.holder.term + (givesWay ? 0 : 1);
    return this.#toPrimary(record, term, record.role.copies, mayBeBehind);
  }

  /** The routing keys of a draining instance already lead to other instances, and so does that of a session which has left. */
  #leadsElsewhere(key: KeyDigest): boolean {
    const { attached, departures } = this.#parts;
    return attached.handover?.isDraining === true || departures.leftAtMs(key) !== undefined;
  }

  /** Makes this instance the primary in place of another one. */
  promote(record: SessionRecord, { successors }: ReplicaRole, isOffered = false): PrimaryRole {
    const { ports, reachability, crashGuard, departures, roles, replicator, attached } =
      this.#parts;
    const { holder } = record;
    const hasDied = !reachability.isReachable(holder) && !ports.hasLeft(holder.instance);
    if (attached.activity !== undefined) crashGuard.promoted(record, hasDied);
    record.addHomes([ports.self]);
    const hasReturned = departures.leftAtMs(record.key) !== undefined;
    // The former primary may still be alive and must learn of the promotion.
    const copies = new Map([[holder.instance, newReplica(holder.epoch)]]);
    const primary = this.#toPrimary(record, holder.term + 1, copies, !isOffered);
    primary.addReplicas(successors);
    primary.copies.delete(ports.self);
    if (hasReturned) attached.handover?.returned(primary);
    if (isOffered) attached.handover?.returns?.received(primary);
    record.entries.tick(roles.stampOf(primary));
    replicator.changed(record);
    ports.counters.count('sessions', 'resumed');
    attached.owner?.resumed(primary.held);
    return primary;
  }

  /**
   * Demotes this instance to a replica of another primary. The other's entries show whether a write is lost. After a
   * pause or a lost link they may be out of date, so any write may be.
   */
  demote(primary: PrimaryRole, holder: Primary, theirs?: readonly EntryChange[]): void {
    const { ports, roles, admission, departures, replicator, attached } = this.#parts;
    const { record } = primary;
    const isHandedOver = ports.now() < primary.offeredUntilMs;
    const wasOvertaken = !isHandedOver && roles.wasPresent(primary);
    const isCurrent = wasOvertaken && !roles.hasJustPaused;
    const isKept = isCurrent && theirs && primary.survives(holder.instance, theirs);
    mergeCopy(record.entries, theirs ?? [], ownershipOf(this.#parts, record.key));
    record.becomeReplica(holder, wasOvertaken);
    admission.count(record);
    departures.left(record.key, ports.now());
    if (!isHandedOver && !isKept) departures.discarded(record.key, record.lastWrite);
    replicator.lost(primary);
    const planned = primary.isReturning ? 'returned' : 'handed-over';
    ports.counters.count('sessions', isHandedOver ? planned : 'lost');
    attached.owner?.lost(primary.held);
    attached.activity?.moved(record.key);
  }

  /** Accepts another instance as the primary, which makes a tombstone a replica. The caller counts the record afterwards. */
  follow(record: SessionRecord, holder: Primary): void {
    const { role } = record;
    record.holder = holder;
    if (role.kind !== 'tombstone') return;
    this.#tombstones.delete(record);
    record.becomeReplica(holder, role.wasOvertaken);
  }

  /** Ends a session on all instances. The replicas are informed, including those that are unreachable now. */
  end(primary: PrimaryRole): void {
    const { roles, replicator } = this.#parts;
    const { record } = primary;
    record.entries.clear(roles.stampOf(primary));
    this.toTombstone(record, record.holder);
    replicator.lost(primary);
    replicator.changed(record);
  }

  /**
   * Ends a session for room. Its entries leave no tombstones, so the session survives at any instance that has taken it
   * over unnoticed, and to which its client may have come back.
   */
  drop(primary: PrimaryRole): void {
    primary.record.entries.forget([], Infinity);
    this.end(primary);
    this.#parts.attached.owner?.lost(primary.held);
  }

  /** @param holder the primary that has ended the session */
  toTombstone(record: SessionRecord, holder: Primary): void {
    const { ports, records, admission } = this.#parts;
    record.becomeTombstone(holder);
    admission.count(record);
    this.#tombstones.add(record);
    const [oldest] = this.#tombstones;
    if (oldest === undefined || this.#tombstones.size <= sessionLimits.tombstonesMax) return;
    this.#tombstones.delete(oldest);
    records.delete(oldest.key);
    ports.counters.count('sessions', 'forgotten');
  }

  #toPrimary(
    record: SessionRecord,
    term: number,
    copies: Map<string, Replica>,
    mayBeBehind: boolean,
  ): PrimaryRole {
    const { ports, admission, roles, departures } = this.#parts;
    const write: HeldSession['set'] = (name, text, use = 'value') => {
      if (primary.isCurrent) this.#writes.write(primary, name, text, use);
      else this.#writes.discard(record.key);
    };
    const holder = { instance: ports.self, epoch: ports.epoch, term };
    const primary = record.becomePrimary(holder, new PrimarySession(record, write), copies);
    this.#tombstones.delete(record);
    admission.count(record);
    roles.began(primary, mayBeBehind);
    departures.returned(record.key);
    return primary;
  }
}
