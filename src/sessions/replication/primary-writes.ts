import type { KeyDigest } from '../../base/key-digest.ts';
import { mergeCopy, readerOf } from './diverged-copies.ts';
import { renamed, type EntryChange } from './entries.ts';
import { cannotSet } from './entry-limits.ts';
import type { PrimaryUpdate } from './messages.ts';
import type { PrimaryRole, SessionRecord } from './record.ts';
import { ownershipOf, type StoreParts } from './store-parts.ts';
import { InstanceFullError, type SessionUse } from './store.ts';

/** Changes the content of a session at its primary, and has each change counted and replicated. */
export class PrimaryWrites {
  readonly #parts: StoreParts;

  constructor(parts: StoreParts) {
    this.#parts = parts;
  }

  /** Sets or removes an entry for the application. Throws a RangeError if a limit would be exceeded. */
  write(primary: PrimaryRole, name: string, text: string | undefined, use: SessionUse): void {
    const { ports, roles, admission, replicator, departures } = this.#parts;
    const { record } = primary;
    if (text !== undefined) this.#checkWrite(record, name, text, use);
    if (use === 'call' || use === 'dialog') {
      record.callWriteMs = ports.now();
      // An instance that has rejected the replica takes it now.
      if (primary.hasRejectedReplica) primary.placement = undefined;
    }
    primary.blindWrites?.add(name, record.entries);
    if (!record.entries.set(name, text, roles.stampOf(primary))) return;
    admission.count(record);
    replicator.changed(record);
    record.lastWrite = departures.nextWrite();
    // The replica may already have taken the session, without this change.
    if (ports.now() < primary.offeredUntilMs) departures.discarded(record.key, record.lastWrite);
    else if (primary.waits.length === 0 && roles.mayBeStale(primary))
      roles.confirm(primary, () => undefined);
  }

  /** Counts a write of the application through a handle whose role has ended. */
  discard(key: KeyDigest): void {
    this.#parts.ports.counters.count('sessions', 'set-late');
    this.#parts.departures.discarded(key);
  }

  /** Records that a client has come back to a session, which is therefore never dropped for room. */
  claim({ record }: PrimaryRole): void {
    const { admission, replicator, departures } = this.#parts;
    admission.keep(record);
    if (!record.isUnclaimed) return;
    record.isUnclaimed = false;
    record.entries.tick(0);
    admission.count(record);
    replicator.changed(record);
    // The claim counts as a write, so that the response waits for the replica.
    departures.nextWrite();
  }

  /** Merges the state of another instance into a session. */
  merge(primary: PrimaryRole, { homes = [], copies = [], entries = [] }: PrimaryUpdate): void {
    const { ports, roles, admission, replicator, attached } = this.#parts;
    const { record } = primary;
    const isChanged = this.#mergeEntries(primary, entries);
    const isMoved = record.addHomes(homes);
    primary.addReplicas(copies);
    primary.copies.delete(ports.self);
    if (!isChanged && !isMoved) return;
    if (isChanged) {
      primary.resetReplicas();
      this.claim(primary);
    }
    record.entries.tick(roles.stampOf(primary));
    admission.count(record);
    replicator.changed(record);
    if (!isChanged) return;
    ports.counters.count('sessions', 'merged');
    attached.owner?.merged(primary.held);
  }

  #mergeEntries(
    { record, blindWrites, ownSince }: PrimaryRole,
    received: readonly EntryChange[],
  ): boolean {
    const { key, entries, lastWrite } = record;
    const ownership = ownershipOf(this.#parts, key);
    const newName = ownership?.renaming(key, readerOf(received), entries);
    const changes = newName === undefined ? received : renamed(received, newName);
    const theirs = blindWrites?.giveWay(changes, entries) ?? changes;
    if (entries.wouldUndo(theirs, ownSince)) this.#parts.departures.discarded(key, lastWrite);
    return mergeCopy(entries, theirs, ownership);
  }

  #checkWrite(record: SessionRecord, name: string, text: string, use: SessionUse): void {
    const { entries } = record;
    const error = entries.errorOf(name, text);
    if (error !== undefined) {
      this.#parts.ports.counters.count('sessions', 'too-large');
      throw new RangeError(error);
    }
    const cause = this.#parts.admission.errorOfGrowth(record, entries.growth(name, text), use);
    if (cause !== undefined)
      throw new InstanceFullError(`${cannotSet(name)}: ${cause}; add instances or store less`);
  }
}
