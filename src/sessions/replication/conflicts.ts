import { BlindWrites } from './blind-writes.ts';
import { sessionLimits } from './limits.ts';
import type { Primary } from './messages.ts';
import type { PrimaryRole } from './record.ts';
import { newReplica } from './replicas.ts';
import type { RoleChanges } from './role-changes.ts';
import type { StoreParts } from './store-parts.ts';

/** Decides whether this instance stays the primary of a session when it learns that there is, or may be, another one. */
export class Conflicts {
  readonly #parts: StoreParts;
  readonly #changes: RoleChanges;

  constructor(parts: StoreParts, changes: RoleChanges) {
    this.#parts = parts;
    this.#changes = changes;
  }

  /** Handles a reply that names another primary. */
  reported(primary: PrimaryRole, by: Primary, isConfirmed: boolean): void {
    if (isConfirmed) return this.#changes.demote(primary, by);
    if (primary.conflict?.instance !== by.instance) primary.conflictMs = this.#parts.ports.now();
    if (!this.#mayRespond(primary, by)) return this.#win(primary, by);
    primary.conflict = by;
    primary.copies.set(by.instance, newReplica());
  }

  /** Ends a conflict if the instance that has accepted this one as the primary was the rival. */
  accepted(primary: PrimaryRole, instance: string): void {
    if (primary.conflict?.instance === instance) this.#win(primary, primary.conflict);
  }

  /** Ends a conflict whose rival can no longer respond. */
  check(primary: PrimaryRole): void {
    const { conflict } = primary;
    if (conflict !== undefined && !this.#mayRespond(primary, conflict))
      this.#win(primary, conflict);
  }

  /** Keeps an offered session, with a term above the one that its replica may already have taken. */
  withdrawOffer(primary: PrimaryRole): void {
    const { entries, holder } = primary.record;
    primary.offeredUntilMs = 0;
    primary.blindWrites ??= new BlindWrites();
    primary.ownSince = entries.clock;
    primary.resetReplicas();
    this.#win(primary, { ...holder, term: holder.term + 1 });
    this.#parts.attached.handover?.returned(primary);
  }

  /** Returns whether the conflicting primary can still respond. After a stall, links need some time to reconnect. */
  #mayRespond({ conflictMs }: PrimaryRole, conflict: Primary): boolean {
    const { ports, reachability } = this.#parts;
    const isPatient = ports.now() - conflictMs < sessionLimits.sureMs;
    return (
      reachability.isAlive(conflict) &&
      (isPatient || ports.seen(conflict.instance)?.isLinked === true)
    );
  }

  /**
   * Keeps this instance as the session's primary and raises its term (the promotion counter), because the conflicting
   * primary is gone or has given up the role.
   */
  #win(primary: PrimaryRole, { term }: Primary): void {
    const { record } = primary;
    primary.conflict = undefined;
    record.holder = { ...record.holder, term: Math.max(record.holder.term, term) + 1 };
    record.entries.tick(this.#parts.roles.stampOf(primary));
    this.#parts.replicator.changed(record);
  }
}
