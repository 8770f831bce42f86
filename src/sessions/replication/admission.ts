import type { KeyDigest } from '../../base/key-digest.ts';
import { LimitWarning } from '../../base/limit-warning.ts';
import { Capacity, type SessionLimit } from './capacity.ts';
import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';
import type { SessionRecord } from './record.ts';
import type { SessionUse } from './store.ts';

/*
 * Decides what a full instance still stores. It keeps what it has, and rejects new sessions and new replicas.
 *
 * Existing sessions, the values of calls and the dialogs of calls each have a larger reserve above the limits, so that
 * the former cannot use up the room of the latter. Only two kinds of session are ever dropped for room, oldest first:
 *
 * - An unclaimed session has issued a cookie with which no request has come back, as happens with each page of a crawler.
 * - A session that a call has begun in the reserve gives its place to a later call, once nothing uses it. The values of
 *   ended calls would otherwise fill the reserve.
 */

export interface AdmissionParts {
  readonly ports: Pick<SessionPorts, 'counters' | 'log' | 'now'>;
  /** Lists the keys of the sessions that have a request in progress or a ringing call. */
  readonly busyKeys: () => Iterable<KeyDigest>;
  /** Returns whether a session has a dialog, an alarm or a WebSocket. */
  readonly isInUse: (record: SessionRecord) => boolean;
  readonly claim: (record: SessionRecord) => void;
  readonly drop: (record: SessionRecord) => void;
}

/** What a write adds, for each limit that applies to it. */
type Need = Readonly<Partial<Record<SessionLimit, number>>>;

/** The sessions of one kind that may be dropped, oldest first, each with the time from which it may be. */
type Droppable = Map<SessionRecord, number>;

const limits: readonly SessionLimit[] = ['sessions', 'characters'];

const rejections = { sessions: 'full', characters: 'characters-full' } as const;

export class Admission {
  readonly capacity: Capacity = new Capacity();
  readonly #parts: AdmissionParts;
  readonly #warning: LimitWarning;
  /** This instance is the primary of the sessions that may be dropped. */
  readonly #unclaimed: Droppable = new Map();
  readonly #inReserve: Droppable = new Map();
  #replicaRejectedAtMs = -Infinity;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
    this.#warning = new LimitWarning(parts.ports.log, () => parts.ports.now());
  }

  /** Whether other instances may have sessions whose requests arrive here, but whose replicas have found no room. */
  get lacksReplicas(): boolean {
    return this.#parts.ports.now() - this.#replicaRejectedAtMs < sessionLimits.rejectedReplicaMs;
  }

  /** Must be called after each change of a session's role or size, and after it has been claimed. */
  count(record: SessionRecord): void {
    const { kind } = record.role;
    const isHeld = kind === 'primary';
    this.capacity.count(record, kind === 'tombstone' ? undefined : kind);
    if (!isHeld || !record.isUnclaimed) this.#unclaimed.delete(record);
    else if (!this.#unclaimed.has(record))
      this.#unclaimed.set(record, this.#parts.ports.now() + sessionLimits.newCookieMs);
    if (!isHeld) this.#inReserve.delete(record);
  }

  /** Exempts a session that a call has begun in the reserve from being dropped. */
  keep(record: SessionRecord): void {
    this.#inReserve.delete(record);
  }

  /** Returns whether a session may begin. */
  admitsSession(record: SessionRecord, use: SessionUse): boolean {
    const need = { sessions: 1, characters: 1 };
    // After a failover, one batch may not bring the instance below its limits, but it makes up for one new session.
    if (this.#dropUnclaimed(need, record) || this.#exceeded(need, 0) === undefined) return true;
    const isCall = use === 'call' || use === 'dialog';
    if (this.#rejection(need, isCall ? use : undefined, record) !== undefined) return false;
    this.#inReserve.set(record, -Infinity);
    return true;
  }

  /** Returns the reason why a session may not grow, if there is one. */
  errorOfGrowth(record: SessionRecord, characters: number, use: SessionUse): string | undefined {
    if (characters <= 0) return undefined;
    // A value makes a session outlast its call, so it must not get into the part of the reserve that is for dialogs.
    const need =
      use === 'call' && this.#inReserve.has(record) ? { sessions: 0, characters } : { characters };
    this.#dropUnclaimed(need, record);
    return this.#rejection(need, use, record);
  }

  /** Returns whether a further replica may be stored. A replica that is stored already takes every update. */
  admitsReplica(isUrgent: boolean): boolean {
    const { counters, now } = this.#parts.ports;
    const { replicaFactor, urgentReplicaFactor } = sessionLimits;
    const exceeded = (factor: number): SessionLimit | undefined =>
      limits.find((limit) => this.capacity[limit].total >= factor * this.capacity[limit].max);
    if (this.#dropOldest(this.#unclaimed, () => exceeded(replicaFactor) === undefined)) return true;
    const limit = exceeded(isUrgent ? urgentReplicaFactor : replicaFactor);
    if (limit === undefined) return true;
    this.#replicaRejectedAtMs = now();
    counters.count('sessions', 'copies-full');
    this.#warning.warn(
      { limit },
      `this instance has no room for further replicas, because it has reached its limit on the ${limit === 'sessions' ? 'number' : 'size'} of sessions; add instances or store less`,
    );
    return false;
  }

  #exceeded(need: Need, reserve: number): SessionLimit | undefined {
    return limits.find((limit) => !this.capacity[limit].allows(need[limit] ?? -Infinity, reserve));
  }

  /** @param use undefined if the write has no reserve */
  #rejection(need: Need, use: SessionUse | undefined, own: SessionRecord): string | undefined {
    const reserve = use === undefined ? 0 : reserveOf(use);
    if (use === 'call' || use === 'dialog')
      this.#dropOldest(this.#inReserve, () => this.#exceeded(need, reserve) === undefined, own.key);
    const limit = this.#exceeded(need, reserve);
    if (limit === undefined) return undefined;
    const text = `this instance has reached its limit of ${this.capacity[limit].max} ${limit === 'sessions' ? 'sessions' : 'characters in its sessions'}`;
    this.#parts.ports.counters.count('sessions', rejections[limit]);
    this.#warning.warn(
      { limit },
      `a session write was rejected, because ${text}; add instances or store less`,
    );
    return text;
  }

  #dropUnclaimed(need: Need, own: SessionRecord): boolean {
    return this.#dropOldest(this.#unclaimed, () => this.#exceeded(need, 0) === undefined, own.key);
  }

  /** Drops unused sessions until there is room or a batch has been checked. Returns whether it has dropped any. */
  #dropOldest(records: Droppable, hasRoom: () => boolean, ownKey?: KeyDigest): boolean {
    if (records.size === 0 || hasRoom()) return false;
    const { ports, busyKeys, isInUse, claim } = this.#parts;
    const busy = new Set([...busyKeys(), ownKey]);
    // The list of busy sessions is costly, so one round makes room for further writes too.
    const wanted = records.size * sessionLimits.droppedShare;
    let left = Math.min(records.size, sessionLimits.batchSessions);
    let dropped = 0;
    for (const [record, fromMs] of records) {
      if (left-- === 0 || ports.now() < fromMs || (dropped >= wanted && hasRoom())) break;
      records.delete(record);
      const isUsed = isInUse(record);
      if (isUsed && record.isUnclaimed) claim(record);
      else if (isUsed || busy.has(record.key)) records.set(record, fromMs);
      else {
        this.#drop(record);
        dropped++;
      }
    }
    return dropped > 0;
  }

  #drop(record: SessionRecord): void {
    const { ports, drop } = this.#parts;
    ports.counters.count('sessions', record.isUnclaimed ? 'unclaimed' : 'ended');
    if (!record.isUnclaimed)
      this.#warning.warn(
        {},
        'sessions that calls have begun at this full instance are ended after their calls, to make room for new calls; add instances or store less',
      );
    drop(record);
  }
}

function reserveOf(use: SessionUse): number {
  const { growthReserve, callReserve, dialogReserve } = sessionLimits;
  if (use === 'dialog') return dialogReserve;
  return use === 'call' ? callReserve : growthReserve;
}
