import { mergeCopy, readerOf, type Ownership } from './diverged-copies.ts';
import { sessionLimits } from './limits.ts';
import {
  isSameProcess,
  precedes,
  type Primary,
  type ReplicationItem,
  type ReplicationMessage,
  type ReplicationReply,
} from './messages.ts';
import type { PrimaryWrites } from './primary-writes.ts';
import { SessionRecord } from './record.ts';
import type { RoleChanges } from './role-changes.ts';
import { ownershipOf, type StoreParts } from './store-parts.ts';

/** Applies the updates that the replicators of other instances send, in whichever role this instance has. */
export class UpdateReceiver {
  readonly #parts: StoreParts;
  readonly #changes: RoleChanges;
  readonly #writes: PrimaryWrites;

  constructor(parts: StoreParts, changes: RoleChanges, writes: PrimaryWrites) {
    this.#parts = parts;
    this.#changes = changes;
    this.#writes = writes;
  }

  /** Returns one reply for each update. */
  receive({ from: instance, epoch, keeps }: ReplicationMessage): readonly ReplicationReply[] {
    const { records, attached } = this.#parts;
    return keeps.map((item) => {
      const reply = this.#receive({ instance, epoch, term: item.term }, item);
      const record = records.get(item.key);
      if (record === undefined) return reply;
      const { role } = record;
      if (item.order === 'give' && role.kind === 'primary')
        attached.handover?.giveBack(role, instance);
      const isOffered = item.order === 'take' && reply.result === 'kept' && role.kind === 'replica';
      if (isOffered && attached.handover?.declines(item.key, instance) !== true)
        this.#changes.promote(record, role, true);
      return reply;
    });
  }

  #receive(holder: Primary, item: ReplicationItem): ReplicationReply {
    const known = this.#parts.records.get(item.key);
    if (known === undefined) return this.#receiveFirst(holder, item);
    if (item.order === 'over') return this.#receiveEnd(known, holder, item);
    const { role } = known;
    const isSame = isSameProcess(known.holder, holder);
    if (role.kind === 'tombstone') this.#parts.attached.activity?.beganElsewhere(known.key);
    else if (!isSame && precedes(known.holder, holder)) return this.#reject(known, holder, item);
    const isMissing = isSame ? item.since > known.entries.clock : item.since > 0;
    return isMissing ? { result: 'whole' } : this.#storeReplica(known, holder, item);
  }

  /** Names the primary that takes precedence over the sender. If that is this instance, it merges the sender's state. */
  #reject(
    known: SessionRecord,
    { instance }: Primary,
    { homes, copies, entries }: ReplicationItem,
  ): ReplicationReply {
    const { primary } = known;
    if (primary !== undefined)
      this.#writes.merge(primary, {
        homes: [...homes, instance],
        copies: [...copies, instance],
        entries,
      });
    return { result: 'held', by: known.holder };
  }

  #receiveFirst(holder: Primary, item: ReplicationItem): ReplicationReply {
    const { admission, records, attached } = this.#parts;
    if (item.order === 'drop' || item.order === 'over') return { result: 'kept' };
    if (item.since > 0) return { result: 'whole' };
    if (!admission.admitsReplica(item.isUrgent === true)) return { result: 'full' };
    const record = new SessionRecord(item.key, holder);
    records.set(record.key, record);
    this.#changes.follow(record, holder);
    attached.activity?.beganElsewhere(record.key);
    return this.#storeReplica(record, holder, item);
  }

  /**
   * Handles the message that another instance has ended a session. The session continues with its remaining entries in
   * three cases: this instance is also its primary, it has a replica from a live primary that takes precedence over the
   * sender or has written to the session after its end, or that of any other primary has entries that the sender never saw.
   */
  #receiveEnd(
    known: SessionRecord,
    holder: Primary,
    { entries, clock }: ReplicationItem,
  ): ReplicationReply {
    const { role } = known;
    if (role.kind === 'primary') {
      this.#writes.merge(role, { entries });
      return { result: 'kept' };
    }
    if (role.kind === 'replica' && !isSameProcess(known.holder, holder)) {
      const isLater = precedes(known.holder, holder) || known.entries.clock > clock;
      if (isLater && this.#parts.reachability.isAlive(known.holder)) return { result: 'kept' };
      mergeCopy(known.entries, entries, ownershipOf(this.#parts, known.key));
      this.#parts.admission.count(known);
      if (known.entries.size > 0) return { result: 'kept' };
    }
    // The sender's tombstones keep their times. Those that `clear` creates are later, and could undo the sender's next write.
    known.entries.merge(entries);
    known.entries.advance(clock);
    known.entries.clear(0);
    this.#changes.toTombstone(known, holder);
    return { result: 'kept' };
  }

  /** Accepts the sender as the primary and applies its update to the local replica. */
  #storeReplica(known: SessionRecord, holder: Primary, item: ReplicationItem): ReplicationReply {
    const { admission, records } = this.#parts;
    const isSame = isSameProcess(known.holder, holder);
    const { entries, role } = known;
    if (item.since === 0 && isSame) entries.forget(item.entries, item.forgottenTo);
    const copies = [...role.copies.keys()];
    const formerPrimaries = isSame || role.kind === 'tombstone' ? [] : [known.holder.instance];
    const ownership = item.since === 0 ? ownershipOf(this.#parts, known.key) : undefined;
    this.#adoptNames(known, holder, item, ownership);
    entries.advance(item.clock);
    if (known.role.kind === 'primary') this.#changes.demote(known.role, holder, item.entries);
    else mergeCopy(known.entries, item.entries, ownership);
    const more = item.since === 0 ? entries.beyond(item.entries, item.clock) : [];
    this.#changes.follow(known, holder);
    adopt(known, item, formerPrimaries);
    admission.count(known);
    if (item.order === 'drop' && more.length === 0) {
      admission.capacity.count(known, undefined);
      records.delete(known.key);
    }
    const isFull = item.homes.length >= sessionLimits.homesMax;
    const missing = isFull ? [] : known.homes.filter((name) => !item.homes.includes(name));
    return { result: 'kept', homes: missing, copies, entries: more };
  }

  /** Gives the local entries the names that they have at a new primary. The application must first let go of them. */
  #adoptNames(
    known: SessionRecord,
    holder: Primary,
    item: ReplicationItem,
    ownership: Ownership | undefined,
  ): void {
    const { key, entries, role } = known;
    const newName = ownership?.renaming(key, entries, readerOf(item.entries));
    if (newName === undefined) return;
    if (role.kind === 'primary') this.#changes.demote(role, holder);
    entries.rename(newName);
  }
}

/** Copies what an update says about a session, apart from its entries. */
function adopt(
  record: SessionRecord,
  item: ReplicationItem,
  formerPrimaries: readonly string[],
): void {
  const { role, homes } = record;
  record.takeover = item.takeover;
  record.isUnclaimed = item.isUnclaimed === true;
  record.homes = [];
  record.addHomes([...item.homes, ...formerPrimaries, ...homes]);
  if (role.kind !== 'replica') return;
  role.successors = item.copies;
  role.orphanedMs = undefined;
}
