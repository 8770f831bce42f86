import type { KeyDigest } from '../../base/key-digest.ts';
import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';
import type { PrimaryRole, SessionRecord } from './record.ts';
import type { Replicator } from './replicator.ts';
import type { SessionActivity, StoredActivity } from './store.ts';

/*
 * A session in a database begins at its owner on the ring whenever it is loaded. A busy one never leaves memory, so a peer
 * that has restarted or joined would get none of those. This file selects the sessions that return to their owners, and
 * `session-handover.ts` moves them as it does in a drain.
 *
 * A session that another instance has handed over stays here until the view changes. Two peers that disagree about its
 * owner therefore cannot pass it back and forth.
 */

export interface SessionHandoverParts {
  readonly records: ReadonlyMap<string, SessionRecord>;
  readonly ports: SessionPorts;
  readonly replicator: Replicator;
  readonly activity: SessionActivity;
}

export class SessionReturns {
  readonly #parts: SessionHandoverParts;
  readonly #stored: StoredActivity;
  /** The time before which a session must not be selected. */
  #notBeforeMs = new WeakMap<PrimaryRole, number>();
  #round: Iterator<SessionRecord> | undefined;

  constructor(parts: SessionHandoverParts, stored: StoredActivity) {
    this.#parts = parts;
    this.#stored = stored;
  }

  viewChanged(): void {
    this.#notBeforeMs = new WeakMap();
  }

  /** Must be called when this instance has taken a session that another one has offered. */
  received(primary: PrimaryRole): void {
    this.#notBeforeMs.set(primary, Infinity);
  }

  /** Checks a further part of all sessions, and returns those that should move now. */
  nextBatch(): PrimaryRole[] {
    const { records, ports } = this.#parts;
    const batch: PrimaryRole[] = [];
    let connected: ReadonlySet<KeyDigest> | undefined;
    this.#round ??= records.values();
    for (let checked = 0; checked < sessionLimits.batchSessions; checked++) {
      const next = this.#round.next();
      if (next.done === true) {
        this.#round = undefined;
        break;
      }
      const { key, primary } = next.value;
      if (primary === undefined || !this.#shouldMove(primary)) continue;
      if ((connected ??= new Set(this.#stored.connected())).has(key)) continue;
      this.#notBeforeMs.set(primary, ports.now() + sessionLimits.returnRetryMs);
      if (batch.push(primary) < sessionLimits.returnBatchSessions) continue;
      ports.counters.count('sessions', 'returns-limit');
      break;
    }
    return batch;
  }

  #shouldMove(primary: PrimaryRole): boolean {
    const { key } = primary.record;
    if (this.#parts.ports.now() < (this.#notBeforeMs.get(primary) ?? 0)) return false;
    if (this.targetOf(primary) === undefined) return false;
    return this.#stored.isActive(key) && !this.#stored.isTied(key);
  }

  /** Returns a function that tells whether a move would disturb anything that a session is doing now. */
  workTest(): (primary: PrimaryRole) => boolean {
    const { activity } = this.#parts;
    const stored = this.#stored;
    const working = Array.from(activity.work(), ([key]) => key);
    const busy = new Set([...activity.handlers(), ...stored.connected(), ...working]);
    return ({ record: { key }, waits }) =>
      busy.has(key) || waits.length > 0 || stored.isBusy(key) || stored.isTied(key);
  }

  /** Returns the instance to which a session could move now. */
  targetOf(primary: PrimaryRole): string | undefined {
    const { ports, replicator } = this.#parts;
    const { key } = primary.record;
    const home = ports.homeOf?.(key);
    if (home === undefined || home === ports.self || primary.isPostponed) return undefined;
    if (this.#stored.isDown()) return undefined;
    const { takesOver = false, isLinked = false } = ports.seen(home) ?? {};
    return takesOver && isLinked && replicator.replicasOf(primary).includes(home)
      ? home
      : undefined;
  }
}
