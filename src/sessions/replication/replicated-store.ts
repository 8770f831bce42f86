import type { KeyDigest } from '../../base/key-digest.ts';
import { LimitedLog } from '../../base/limited-log.ts';
import { sessionLimits } from './limits.ts';
import { Replicator } from './replicator.ts';
import type { ReplicationMessage, ReplicationReply } from './messages.ts';
import type { SessionPorts } from './ports.ts';
import { Departures } from './departures.ts';
import { RoleCheck } from './role-check.ts';
import type { PrimaryRole, ReplicaRole, SessionRecord } from './record.ts';
import { Admission } from './admission.ts';
import type { SessionLimit } from './capacity.ts';
import { Conflicts } from './conflicts.ts';
import { CrashGuard } from './crash-guard.ts';
import { PrimarySession } from './primary-session.ts';
import { PrimaryWrites } from './primary-writes.ts';
import { Reachability } from './reachability.ts';
import { RoleChanges } from './role-changes.ts';
import { SessionScanner } from './session-scanner.ts';
import { SessionHandover, type DrainStage } from './session-handover.ts';
import type { Attached, StoreParts } from './store-parts.ts';
import type {
  HeldSession,
  SessionActivity,
  SessionOwner,
  SessionStore,
  SessionUse,
} from './store.ts';
import { UpdateReceiver } from './update-receiver.ts';
import type { PrimaryQuery } from '../../cluster/messages/index.ts';

/*
 * Session replication lets a session survive the failure of the instance that serves it.
 *
 * A session is a small map of texts under one routing key (`entries.ts`). One instance is its primary and the only one
 * that writes to it. The primary sends each change to replicas (`replicator.ts`) on the instances that would receive
 * the session's requests if the primary failed (`replica-placement.ts`). The application can delay a response until the
 * replicas have acknowledged, but only for `sessionLimits.keptMs`, so availability takes precedence over durability.
 *
 * When the primary fails, a replica is promoted and increases the session's term. This happens at once if a request
 * arrives at the replica, and otherwise when gossip declares the primary dead. A draining primary asks for the promotion
 * itself (`session-handover.ts`).
 *
 * There is no quorum, so a partition or a stalled process can leave two primaries. When they meet, all instances pick
 * the same winner, by term and then by name. The loser sends its entries to the winner, where the later change of each
 * entry wins, and becomes a replica. `role-check.ts` keeps a replaced primary from undoing its successor's changes.
 * An ended session leaves a tombstone, so that a returning instance cannot revive it.
 *
 * This file assembles the parts and answers the application. `record.ts` defines the three roles, and `role-changes.ts`
 * changes them. `primary-writes.ts` changes a session's content, `update-receiver.ts` applies the updates of other
 * instances, and `conflicts.ts` settles which of two primaries stays. `admission.ts` bounds the memory, and
 * `crash-guard.ts` protects the peers from a session whose code kills them.
 */

/** How close an instance is to its limits. */
export interface SessionRoom {
  /** The used share of each limit. The instance is full at 1. */
  readonly fill: Readonly<Record<SessionLimit, number>>;
  /** The sessions that have no replica at any ready instance, because those instances have no room. */
  readonly stranded: number;
}

/** The sessions of one instance: those for which it is the primary, and its replicas of other instances' sessions. */
export class ReplicatedStore implements SessionStore {
  readonly #ports: SessionPorts;
  readonly #log: LimitedLog;
  readonly #records = new Map<KeyDigest, SessionRecord>();
  readonly #admission: Admission;
  readonly #crashGuard: CrashGuard;
  readonly #scanner: SessionScanner;
  readonly #replicator: Replicator;
  readonly roles: RoleCheck;
  readonly #departures = new Departures();
  readonly #reachability: Reachability;
  readonly #writes: PrimaryWrites;
  readonly #changes: RoleChanges;
  readonly #conflicts: Conflicts;
  readonly #receiver: UpdateReceiver;
  readonly #attached: Attached = {};
  #stage: DrainStage = 'none';

  constructor(ports: SessionPorts) {
    this.#ports = ports;
    this.#log = new LimitedLog(ports.log, () => ports.now());
    this.#scanner = new SessionScanner(ports, this.#records, {
      begun: () => this.#replicator.probe(),
      check: (record) => this.#check(record),
      isBehind: () => this.#replicator.isBehind,
    });
    this.#replicator = new Replicator(ports, this.#scanner, {
      more: (primary, more) => this.#writes.merge(primary, more),
      conflict: (primary, by, isConfirmed) => this.#conflicts.reported(primary, by, isConfirmed),
      accepted: (primary, instance) => this.#conflicts.accepted(primary, instance),
      isUrgent: ({ held, record }) =>
        this.#stage === 'ending' ||
        ports.now() - record.callWriteMs < sessionLimits.callWriteMs ||
        this.#attached.owner?.hasCall(held) === true,
    });
    this.roles = new RoleCheck(ports, this.#replicator);
    this.#reachability = new Reachability(ports, this.roles);
    this.#crashGuard = new CrashGuard(ports, this.#replicator);
    this.#admission = new Admission({
      ports,
      busyKeys: () => Array.from(this.#attached.activity?.work() ?? [], ([key]) => key),
      isInUse: ({ primary }) =>
        primary !== undefined && this.#attached.owner?.isInUse(primary.held) === true,
      claim: ({ key }) => this.claim(key),
      drop: ({ primary }) => primary && this.#changes.drop(primary),
    });
    const parts: StoreParts = {
      ports,
      records: this.#records,
      admission: this.#admission,
      crashGuard: this.#crashGuard,
      departures: this.#departures,
      reachability: this.#reachability,
      replicator: this.#replicator,
      roles: this.roles,
      attached: this.#attached,
    };
    this.#writes = new PrimaryWrites(parts);
    this.#changes = new RoleChanges(parts, this.#writes);
    this.#conflicts = new Conflicts(parts, this.#changes);
    this.#receiver = new UpdateReceiver(parts, this.#changes, this.#writes);
  }

  /**
   * Three counts for this instance: the sessions for which it is primary (`held`), the replicas that it stores
   * (`copies`), and the sessions whose replication is incomplete or has not been checked yet (`uncopied`).
   */
  get status(): { readonly held: number; readonly copies: number; readonly uncopied: number } {
    const uncopied = this.#replicator.uncopied + this.#scanner.left;
    const { primary, replica } = this.#admission.capacity.sessions.used;
    return { held: primary, copies: replica, uncopied };
  }

  get room(): SessionRoom {
    const { sessions, characters } = this.#admission.capacity;
    const fill = { sessions: sessions.fill, characters: characters.fill };
    return { fill, stranded: this.#replicator.stranded };
  }

  /** Whether this instance has lately rejected a replica, so that a session which it does not know may still exist. */
  get lacksReplicas(): boolean {
    return this.#admission.lacksReplicas;
  }

  /** Whether a replica here has lost its primary and has not been promoted yet, so that no instance may hold its session. */
  get hasOrphans(): boolean {
    for (const { role, holder } of this.#records.values())
      if (role.kind === 'replica' && !this.#reachability.isReachable(holder)) return true;
    return false;
  }

  /** Whether the store has any record, including tombstones. */
  get isUsed(): boolean {
    return this.#records.size > 0;
  }

  get activity(): SessionActivity | undefined {
    return this.#attached.activity;
  }

  attach(owner: SessionOwner): void {
    this.#attached.owner = owner;
  }

  observe(activity: SessionActivity): void {
    this.#attached.activity = activity;
    this.#attached.handover = new SessionHandover({
      records: this.#records,
      ports: this.#ports,
      replicator: this.#replicator,
      activity,
    });
    this.roles.start();
  }

  /** Hands the next sessions over, and returns whether any is still to be moved. It must be called periodically. */
  handOver(stage: DrainStage): boolean {
    this.#stage = stage;
    return this.#attached.handover?.step(stage) === true;
  }

  /**
   * Returns why a request cannot be routed yet. A replica whose primary is out of reach is promoted.
   * @param sinceMs the time at which a waiting request arrived
   */
  obstacleTo(
    key: KeyDigest,
    isInDialog: boolean,
    sinceMs?: number,
  ): 'moving' | 'unconfirmed' | 'searching' | undefined {
    const record = this.#records.get(key);
    if (record === undefined || record.role.kind === 'tombstone') return undefined;
    const primary = this.#find(record);
    if (primary === undefined)
      return this.#reachability.wayTo(record.holder) === 'searching' ? 'searching' : undefined;
    if (this.#ports.now() < primary.offeredUntilMs || primary.resume !== undefined) return 'moving';
    if (!isInDialog && this.#attached.handover?.holdsBack(record) === true) return 'moving';
    return this.roles.isConfirmed(primary, sinceMs) ? undefined : 'unconfirmed';
  }

  /** Records that a request was routed to the local application, which may therefore begin its session again. */
  admitted(key: KeyDigest): void {
    if (this.holderOf(key) === undefined) this.#departures.returned(key);
  }

  isMoving(key: KeyDigest, withinMs = 0): boolean {
    const primary = this.#records.get(key)?.primary;
    return primary !== undefined && this.#attached.handover?.isLeaving(primary, withinMs) === true;
  }

  hasLeft(key: KeyDigest): boolean {
    return this.leftAtMs(key) !== undefined || this.holderOf(key) !== undefined;
  }

  /** Returns the time at which this instance lost a session for which it has not acted since. */
  leftAtMs(key: KeyDigest): number | undefined {
    return this.#departures.leftAtMs(key);
  }

  discarded(key: KeyDigest): void {
    this.#writes.discard(key);
    this.#log.warn(
      { keyDigest: key },
      'discarded a write of the module, because its session has moved to another instance; use an alarm instead of a timer for work that must not be lost',
    );
  }

  mark(): number {
    return this.#departures.writeCount;
  }

  hasDiscardedSince(key: KeyDigest, mark: number): boolean {
    return this.#departures.hasDiscardedSince(key, mark);
  }

  wasOvertaken(key: KeyDigest): boolean {
    const role = this.#records.get(key)?.role;
    return role !== undefined && role.kind !== 'primary' && role.wasOvertaken;
  }

  mayBeReplaced(key: KeyDigest): boolean {
    const primary = this.#records.get(key)?.primary;
    if (primary === undefined || primary.copies.size === 0) return false;
    return this.roles.isResuming && this.roles.mayBeStale(primary);
  }

  takeBack(former: HeldSession): void {
    const record = this.#records.get(former.key);
    if (record === undefined || !(former instanceof PrimarySession && former.isOf(record))) return;
    const { key, primary } = record;
    if (this.hasLeft(key)) this.open(key);
    else if (primary && this.#ports.now() < primary.offeredUntilMs)
      this.#conflicts.withdrawOffer(primary);
  }

  recall(key: KeyDigest, done: () => void): void {
    if (this.#attached.handover === undefined) done();
    else this.#attached.handover.recall(key, () => this.holderOf(key), done);
  }

  /**
   * Opens a session with this instance as its primary. A local replica is promoted even if its primary is still alive,
   * because the request was routed here regardless.
   */
  open(key: KeyDigest, use: SessionUse = 'value'): HeldSession | undefined {
    // A ringing call writes without passing the gate, and the module must have resumed the session before that.
    this.#records.get(key)?.primary?.resume?.();
    const record = this.#records.get(key);
    if (record?.role.kind === 'replica') return this.#changes.promote(record, record.role).held;
    return (record?.primary ?? this.#changes.begin(key, use))?.held;
  }

  claim(key: KeyDigest): void {
    const primary = this.#records.get(key)?.primary;
    if (primary !== undefined) this.#writes.claim(primary);
  }

  whenSafe(session: HeldSession, run: () => void): void {
    const primary = this.#roleOf(session);
    if (primary !== undefined) this.#crashGuard.whenSafe(primary, run);
  }

  isPostponed(session: HeldSession): boolean {
    return this.#roleOf(session)?.isPostponed === true;
  }

  find(key: KeyDigest): HeldSession | undefined {
    const record = this.#records.get(key);
    return record && this.#find(record)?.held;
  }

  findUnlessLeft(key: KeyDigest): HeldSession | undefined {
    return this.hasLeft(key) ? undefined : this.find(key);
  }

  holderOf(key: KeyDigest): string | undefined {
    const record = this.#records.get(key);
    if (record?.role.kind !== 'replica') return undefined;
    return this.#reachability.isReachable(record.holder) ? record.holder.instance : undefined;
  }

  whenReplicated(session: HeldSession, done: () => void): void {
    const primary = this.#roleOf(session);
    if (primary === undefined) return done();
    this.roles.awaitReplicas(primary, (isInTime) => {
      if (!isInTime) this.#count('late');
      if (session.isHeld && this.roles.mayBeStale(primary)) this.roles.confirm(primary, done);
      else done();
    });
  }

  /**
   * Waits for every replica's acknowledgement, which includes any entries from before a restart of this instance.
   * Returns false without calling `done` unless this instance is the session's primary and has written to it.
   */
  whenMerged(key: KeyDigest, done: (isInTime: boolean) => void): boolean {
    const primary = this.#records.get(key)?.primary;
    if (primary === undefined || primary.record.entries.clock === 0) return false;
    this.#replicator.wait(primary, 'live', sessionLimits.mergeMs, (isInTime) => {
      if (!isInTime) this.#count('late');
      // A demotion ends the wait too, and must be complete before the caller opens the session again.
      this.#ports.after(0, () => done(isInTime));
    });
    return true;
  }

  whenSure(session: HeldSession, done: (isHeld: boolean) => void): void {
    const primary = this.#roleOf(session);
    if (primary === undefined) return done(false);
    const confirm = (): void => {
      if (session.isHeld) this.roles.confirm(primary, () => done(session.isHeld));
      else done(false);
    };
    const offeredMs = primary.offeredUntilMs - this.#ports.now();
    if (offeredMs > 0) this.#replicator.wait(primary, 'awaited', offeredMs, confirm, Infinity);
    else confirm();
  }

  confirmRole(session: HeldSession, done: (isConfirmed: boolean) => void): void {
    const primary = this.#roleOf(session);
    if (primary === undefined || this.obstacleTo(session.key, false) === 'moving')
      return done(false);
    const isOpen = (): boolean =>
      session.isHeld && this.obstacleTo(session.key, false, -Infinity) === undefined;
    // The reply may bring a demotion or a merge, which must be complete before the caller acts.
    this.roles.askReplicas(primary, (isAccepted) =>
      this.#ports.after(0, () => done(isAccepted && isOpen())),
    );
  }

  release(session: HeldSession): void {
    const primary = this.#roleOf(session);
    if (primary !== undefined) this.#changes.end(primary);
  }

  /**
   * Returns the instance that would serve a session. That is the session's primary if it is reachable, and otherwise
   * this instance. Returns undefined if the session is unknown here or has ended.
   */
  whereIs(key: KeyDigest): string | undefined {
    const record = this.#records.get(key);
    return record === undefined || record.role.kind === 'tombstone'
      ? undefined
      : (this.holderOf(key) ?? this.#ports.self);
  }

  /**
   * Answers another peer's query for the primary of a session. If that peer cannot reach the primary, this instance
   * serves the session from its replica. A running handler counts too, because it may still begin the session.
   * Only a request causes a query, so the session's cookie has come back.
   */
  findPrimary({ digest, unreachable }: Omit<PrimaryQuery, 'kind'>): string | undefined {
    if (this.#records.get(digest)?.isUnclaimed === true) this.claim(digest);
    const primary = this.whereIs(digest);
    if (primary !== undefined) return primary === unreachable ? this.#ports.self : primary;
    const mayBegin =
      !this.hasLeft(digest) && [...(this.#attached.activity?.handlers() ?? [])].includes(digest);
    return mayBegin ? this.#ports.self : undefined;
  }

  *held(): Generator<HeldSession> {
    for (const { primary } of this.#records.values()) if (primary !== undefined) yield primary.held;
  }

  peek(key: KeyDigest): readonly string[] | undefined {
    return this.#records.get(key)?.entries.names();
  }

  /**
   * Records that this instance forwarded a request to the session's primary. The next replication reply lists this
   * instance among those that receive the session's requests (`homes`).
   */
  passedOn(key: KeyDigest): void {
    this.#records.get(key)?.addHomes([this.#ports.self]);
  }

  /** Rechecks all sessions, because a change of membership can move their replicas. */
  viewChanged(): void {
    this.#replicator.viewChanged();
    this.#attached.handover?.returns?.viewChanged();
    this.#scanner.scanAll();
  }

  /** Probes an instance whose link has come up, if replication was skipping it as unresponsive. */
  linkUp(instance: string): void {
    this.#replicator.probe(instance);
    this.#changes.linkUp();
  }

  /** Applies the updates from another primary and returns one reply for each. */
  receive(message: ReplicationMessage): readonly ReplicationReply[] {
    return this.#receiver.receive(message);
  }

  #count(reason: string): void {
    this.#ports.counters.count('sessions', reason);
  }

  /** Returns the role that a handle belongs to, or undefined if that role has ended. */
  #roleOf(session: HeldSession): PrimaryRole | undefined {
    const primary = this.#records.get(session.key)?.primary;
    return primary?.held === session ? primary : undefined;
  }

  /** Returns the role of this instance if it is the primary, after promoting a replica whose primary is out of reach. */
  #find(record: SessionRecord): PrimaryRole | undefined {
    const { role, holder } = record;
    if (role.kind !== 'replica') return record.primary;
    return this.#reachability.isReachable(holder) ? undefined : this.#changes.promote(record, role);
  }

  #check(record: SessionRecord): void {
    if (this.#records.get(record.key) !== record) return this.#scanner.track(record, true);
    const { role } = record;
    if (role.kind === 'replica') return this.#checkReplica(record, role);
    if (role.kind === 'primary') this.#conflicts.check(role);
    this.#replicator.reconcile(record);
  }

  /**
   * Promotes a replica whose primary is gone. Replicas that come earlier in the order of promotion get a head start.
   */
  #checkReplica(record: SessionRecord, replica: ReplicaRole): void {
    const { self } = this.#ports;
    if (this.#reachability.isAlive(record.holder)) replica.orphanedMs = undefined;
    else {
      const nowMs = this.#ports.now();
      replica.orphanedMs ??= nowMs;
      const successors = replica.successors.filter((name) => this.#ports.seen(name) !== undefined);
      const rank = successors.includes(self) ? successors.indexOf(self) : successors.length;
      if (nowMs - replica.orphanedMs >= rank * sessionLimits.promotionDelayMs)
        return void this.#changes.promote(record, replica);
    }
    this.#scanner.track(record, replica.orphanedMs === undefined);
  }
}
