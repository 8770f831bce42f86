import type { KeyDigest } from '../../base/key-digest.ts';
import { own } from '../../base/own-text.ts';
import { sessionLimits } from './limits.ts';
import { Replicator } from './replicator.ts';
import {
  isSameProcess,
  precedes,
  type Primary,
  type ReplicationItem,
  type ReplicationMessage,
  type ReplicationReply,
  type PrimaryUpdate,
} from './messages.ts';
import type { SessionPorts } from './ports.ts';
import { BlindWrites } from './blind-writes.ts';
import { Departures } from './departures.ts';
import type { EntryChange } from './entries.ts';
import { RoleCheck } from './role-check.ts';
import { newReplica, PrimarySession, SessionRecord } from './record.ts';
import { Admission } from './admission.ts';
import type { SessionLimit } from './capacity.ts';
import { CrashGuard } from './crash-guard.ts';
import { SessionScanner } from './session-scanner.ts';
import { SessionHandover, type DrainStage } from './session-handover.ts';
import {
  InstanceFullError,
  type HeldSession,
  type SessionActivity,
  type SessionOwner,
  type SessionStore,
  type SessionUse,
} from './store.ts';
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
 * `admission.ts` bounds the memory, and `crash-guard.ts` protects the peers from a session whose code kills them.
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
  readonly #records = new Map<KeyDigest, SessionRecord>();
  /** The records of ended sessions, oldest first. */
  readonly #tombstones = new Set<SessionRecord>();
  readonly #admission: Admission;
  readonly #crashGuard: CrashGuard;
  readonly #scanner: SessionScanner;
  readonly #replicator: Replicator;
  readonly roles: RoleCheck;
  readonly #departures = new Departures();
  /** The keys whose handlers ran when the last link came up. Another instance may have begun their sessions while it was down. */
  #admittedApart = new Set<KeyDigest>();
  #owner: SessionOwner | undefined;
  #activity: SessionActivity | undefined;
  #handover: SessionHandover | undefined;
  #stage: DrainStage = 'none';

  constructor(ports: SessionPorts) {
    this.#ports = ports;
    this.#scanner = new SessionScanner(ports, this.#records, {
      begun: () => this.#replicator.probe(),
      check: (record) => this.#check(record),
      isBehind: () => this.#replicator.isBehind,
    });
    this.#replicator = new Replicator(ports, this.#scanner, {
      more: (record, more) => this.#merge(record, more),
      conflict: (record, by, isConfirmed) => this.#resolveConflict(record, by, isConfirmed),
      accepted: (record, instance) => {
        if (record.conflict?.instance === instance) this.#winConflict(record, record.conflict);
      },
      isUrgent: ({ held, callWriteMs }) =>
        held !== undefined &&
        (this.#stage === 'ending' ||
          ports.now() - callWriteMs < sessionLimits.callWriteMs ||
          this.#owner?.hasCall(held) === true),
    });
    this.roles = new RoleCheck(ports, this.#replicator);
    this.#crashGuard = new CrashGuard(ports, this.#replicator);
    this.#admission = new Admission({
      ports,
      busyKeys: () => Array.from(this.#activity?.work() ?? [], ([key]) => key),
      isInUse: ({ held }) => held !== undefined && this.#owner?.isInUse(held) === true,
      claim: ({ key }) => this.claim(key),
      drop: (record) => this.#drop(record),
    });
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
    for (const { held, isOver, holder } of this.#records.values())
      if (held === undefined && !isOver && !this.#isReachable(holder)) return true;
    return false;
  }

  /** Whether the store has any record, including tombstones. */
  get isUsed(): boolean {
    return this.#records.size > 0;
  }

  get activity(): SessionActivity | undefined {
    return this.#activity;
  }

  attach(owner: SessionOwner): void {
    this.#owner = owner;
  }

  observe(activity: SessionActivity): void {
    this.#activity = activity;
    this.#handover = new SessionHandover({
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
    return this.#handover?.step(stage) === true;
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
    if (record === undefined || record.isOver) return undefined;
    if (this.find(key) === undefined)
      return this.#wayTo(record.holder) === 'searching' ? 'searching' : undefined;
    if (this.#ports.now() < record.offeredUntilMs || record.resume !== undefined) return 'moving';
    if (!isInDialog && this.#handover?.holdsBack(record) === true) return 'moving';
    return this.roles.isConfirmed(record, sinceMs) ? undefined : 'unconfirmed';
  }

  /** Records that a request was routed to the local application, which may therefore begin its session again. */
  admitted(key: KeyDigest): void {
    if (this.holderOf(key) === undefined) this.#departures.returned(key);
  }

  hasLeft(key: KeyDigest): boolean {
    return this.leftAtMs(key) !== undefined || this.holderOf(key) !== undefined;
  }

  /** Returns the time at which this instance lost a session for which it has not acted since. */
  leftAtMs(key: KeyDigest): number | undefined {
    return this.#departures.leftAtMs(key);
  }

  discarded(key: KeyDigest): void {
    this.#count('set-late');
    this.#departures.discarded(key);
  }

  mark(): number {
    return this.#departures.writeCount;
  }

  hasDiscardedSince(key: KeyDigest, mark: number): boolean {
    return this.#departures.hasDiscardedSince(key, mark);
  }

  wasOvertaken(key: KeyDigest): boolean {
    return this.#records.get(key)?.wasOvertaken === true;
  }

  mayBeReplaced(key: KeyDigest): boolean {
    const record = this.#records.get(key);
    if (record?.held === undefined || record.copies.size === 0) return false;
    return this.roles.isResuming && this.roles.mayBeStale(record);
  }

  takeBack(former: HeldSession): void {
    const record = this.#records.get(former.key);
    if (record === undefined || !(former instanceof PrimarySession && former.isOf(record))) return;
    if (this.hasLeft(record.key)) this.open(record.key);
    else if (record.held && this.#ports.now() < record.offeredUntilMs) this.#withdrawOffer(record);
  }

  /** Keeps an offered session, with a term above the one that its replica may already have taken. */
  #withdrawOffer(record: SessionRecord): void {
    record.offeredUntilMs = 0;
    record.blindWrites ??= new BlindWrites();
    record.ownSince = record.entries.clock;
    record.resetReplicas();
    this.#winConflict(record, { ...record.holder, term: record.holder.term + 1 });
    this.#handover?.returned(record);
  }

  recall(key: KeyDigest, done: () => void): void {
    if (this.#handover === undefined) done();
    else this.#handover.recall(key, () => this.holderOf(key), done);
  }

  /**
   * Opens a session with this instance as its primary. A local replica is promoted even if its primary is still alive,
   * because the request was routed here regardless.
   */
  open(key: KeyDigest, use: SessionUse = 'value'): HeldSession | undefined {
    // A ringing call writes without passing the gate, and the module must have resumed the session before that.
    this.#records.get(key)?.resume?.();
    const record = this.#records.get(key);
    if (record === undefined || record.isOver) return this.#begin(key, record, use);
    return record.held ?? this.#promote(record);
  }

  claim(key: KeyDigest): void {
    const record = this.#records.get(key);
    if (record?.held === undefined) return;
    this.#admission.keep(record);
    if (!record.isUnclaimed) return;
    record.isUnclaimed = false;
    record.entries.tick(0);
    this.#admission.count(record);
    this.#replicator.changed(record);
    // The claim counts as a write, so that the response waits for the replica.
    this.#departures.nextWrite();
  }

  whenSafe(session: HeldSession, run: () => void): void {
    const record = this.#recordOf(session);
    if (record !== undefined) this.#crashGuard.whenSafe(record, run);
  }

  isPostponed(session: HeldSession): boolean {
    return this.#recordOf(session)?.isPostponed === true;
  }

  find(key: KeyDigest): HeldSession | undefined {
    const record = this.#records.get(key);
    if (record === undefined || record.isOver) return undefined;
    return record.held ?? (this.#isReachable(record.holder) ? undefined : this.#promote(record));
  }

  holderOf(key: KeyDigest): string | undefined {
    const record = this.#records.get(key);
    if (record === undefined || record.isOver || record.held !== undefined) return undefined;
    return this.#isReachable(record.holder) ? record.holder.instance : undefined;
  }

  whenReplicated(session: HeldSession, done: () => void): void {
    const record = this.#recordOf(session);
    if (record === undefined) return done();
    this.roles.awaitReplicas(record, (isInTime) => {
      if (!isInTime) this.#count('late');
      if (session.isHeld && this.roles.mayBeStale(record)) this.roles.confirm(record, done);
      else done();
    });
  }

  /**
   * Waits for every replica's acknowledgement, which includes any entries from before a restart of this instance.
   * Returns false without calling `done` unless this instance is the session's primary and has written to it.
   */
  whenMerged(key: KeyDigest, done: (isInTime: boolean) => void): boolean {
    const record = this.#records.get(key);
    if (record?.held === undefined || record.entries.clock === 0) return false;
    this.#replicator.wait(record, 'live', sessionLimits.mergeMs, (isInTime) => {
      if (!isInTime) this.#count('late');
      // A demotion ends the wait too, and must be complete before the caller opens the session again.
      this.#ports.after(0, () => done(isInTime));
    });
    return true;
  }

  whenSure(session: HeldSession, done: (isHeld: boolean) => void): void {
    const record = this.#recordOf(session);
    if (record === undefined) return done(false);
    const confirm = (): void => {
      if (session.isHeld) this.roles.confirm(record, () => done(session.isHeld));
      else done(false);
    };
    const offeredMs = record.offeredUntilMs - this.#ports.now();
    if (offeredMs > 0) this.#replicator.wait(record, 'awaited', offeredMs, confirm, Infinity);
    else confirm();
  }

  confirmRole(session: HeldSession, done: (isConfirmed: boolean) => void): void {
    const record = this.#recordOf(session);
    if (record === undefined || this.obstacleTo(session.key, false) === 'moving')
      return done(false);
    const isOpen = (): boolean =>
      session.isHeld && this.obstacleTo(session.key, false, -Infinity) === undefined;
    // The reply may bring a demotion or a merge, which must be complete before the caller acts.
    this.roles.askReplicas(record, (isAccepted) =>
      this.#ports.after(0, () => done(isAccepted && isOpen())),
    );
  }

  release(session: HeldSession): void {
    const record = this.#recordOf(session);
    if (record !== undefined) this.#end(record);
  }

  /**
   * Returns the instance that would serve a session. That is the session's primary if it is reachable, and otherwise
   * this instance. Returns undefined if the session is unknown here or has ended.
   */
  whereIs(key: KeyDigest): string | undefined {
    const record = this.#records.get(key);
    return record === undefined || record.isOver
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
      !this.hasLeft(digest) && [...(this.#activity?.handlers() ?? [])].includes(digest);
    return mayBegin ? this.#ports.self : undefined;
  }

  *held(): Generator<HeldSession> {
    for (const { held } of this.#records.values()) if (held !== undefined) yield held;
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
    this.#scanner.scanAll();
  }

  /** Probes an instance whose link has come up, if replication was skipping it as unresponsive. */
  linkUp(instance: string): void {
    this.#replicator.probe(instance);
    this.#admittedApart = new Set(this.#activity?.handlers());
  }

  /** Applies the updates from another primary and returns one reply for each. */
  receive({ from: instance, epoch, keeps }: ReplicationMessage): readonly ReplicationReply[] {
    return keeps.map((item) => {
      const reply = this.#receive({ instance, epoch, term: item.term }, item);
      const record = this.#records.get(item.key);
      if (item.order === 'give' && record?.held !== undefined)
        this.#handover?.giveBack(record, instance);
      const isOffered = item.order === 'take' && reply.result === 'kept' && record !== undefined;
      if (isOffered && this.#handover?.declines(item.key) !== true) this.#promote(record, true);
      return reply;
    });
  }

  #count(reason: string): void {
    this.#ports.counters.count('sessions', reason);
  }

  /** Returns the record of a session, or undefined if this instance is no longer its primary. */
  #recordOf(session: HeldSession): SessionRecord | undefined {
    const record = this.#records.get(session.key);
    return record?.held === session ? record : undefined;
  }

  /**
   * Returns whether the given primary runs on another instance that is alive according to gossip, has not restarted and
   * is not disabled.
   */
  #isAlive({ instance, epoch }: Primary): boolean {
    const seen = instance === this.#ports.self ? undefined : this.#ports.seen(instance);
    return seen !== undefined && seen.isServing && seen.epoch <= epoch;
  }

  /** Returns whether requests can be forwarded to a primary, now or after a short wait. */
  #isReachable(holder: Primary): boolean {
    return this.#wayTo(holder) !== 'none';
  }

  #wayTo(holder: Primary): 'open' | 'searching' | 'none' {
    if (!this.#isAlive(holder)) return 'none';
    if (this.#ports.seen(holder.instance)?.isLinked === true) return 'open';
    // After a stall, a missing link says nothing about the other instance.
    return this.roles.isResuming ? 'searching' : this.#ports.detourTo(holder.instance);
  }

  #check(record: SessionRecord): void {
    if (this.#records.get(record.key) !== record) return this.#scanner.track(record, true);
    if (record.held === undefined && !record.isOver) return this.#checkReplica(record);
    const { conflict } = record;
    if (conflict !== undefined && !this.#mayRespond(record, conflict))
      this.#winConflict(record, conflict);
    this.#replicator.reconcile(record);
  }

  /**
   * Promotes a replica whose primary is gone. Replicas that come earlier in the order of promotion get a head start.
   */
  #checkReplica(record: SessionRecord): void {
    const { self } = this.#ports;
    if (this.#isAlive(record.holder)) record.orphanedMs = undefined;
    else {
      const nowMs = this.#ports.now();
      record.orphanedMs ??= nowMs;
      const successors = record.successors.filter((name) => this.#ports.seen(name) !== undefined);
      const rank = successors.includes(self) ? successors.indexOf(self) : successors.length;
      if (nowMs - record.orphanedMs >= rank * sessionLimits.promotionDelayMs) this.#promote(record);
    }
    if (record.held === undefined && !record.isOver) {
      this.#scanner.track(record, record.orphanedMs === undefined);
    }
  }

  #begin(
    key: KeyDigest,
    former: SessionRecord | undefined,
    use: SessionUse,
  ): HeldSession | undefined {
    const { self, epoch } = this.#ports;
    const record = former ?? new SessionRecord(own(key), { instance: self, epoch, term: 0 });
    if (!this.#admission.admitsSession(record, use)) return undefined;
    const mayBeBehind = this.#admittedApart.delete(key) || this.#leadsElsewhere(key);
    const mayExistElsewhere = this.roles.hasJustPaused && this.#ports.standsIn?.(key) !== true;
    // If another instance has begun the session too, the one that was in doubt gives way.
    const givesWay = mayBeBehind || mayExistElsewhere || this.roles.isResuming;
    record.holder = { instance: self, epoch, term: record.holder.term + (givesWay ? 0 : 1) };
    record.mayExistElsewhere = mayExistElsewhere;
    record.homes = [self];
    record.takeover = undefined;
    record.isUnclaimed = use === 'new-cookie';
    this.#records.set(record.key, record);
    return this.#hold(record, mayBeBehind);
  }

  /** The routing keys of a draining instance already lead to other instances, and so does that of a session which has left. */
  #leadsElsewhere(key: KeyDigest): boolean {
    return this.#handover?.isDraining === true || this.leftAtMs(key) !== undefined;
  }

  /** Makes this instance the primary. */
  #promote(record: SessionRecord, isOffered = false): HeldSession {
    const { holder } = record;
    const { self, epoch } = this.#ports;
    const hasDied = !this.#isReachable(holder) && !this.#ports.hasLeft(holder.instance);
    record.holder = { instance: self, epoch, term: holder.term + 1 };
    // The former primary may still be alive and must learn of the promotion.
    record.copies = new Map([[holder.instance, newReplica(holder.epoch)]]);
    record.addReplicas(record.successors);
    record.copies.delete(self);
    if (this.#activity !== undefined) this.#crashGuard.promoted(record, hasDied);
    record.addHomes([self]);
    const hasReturned = this.leftAtMs(record.key) !== undefined;
    const held = this.#hold(record, !isOffered);
    if (hasReturned) this.#handover?.returned(record);
    record.entries.tick(this.roles.stampOf(record));
    this.#replicator.changed(record);
    this.#count('resumed');
    this.#owner?.resumed(held);
    return held;
  }

  #hold(record: SessionRecord, mayBeBehind: boolean): HeldSession {
    record.isOver = false;
    record.resetReplicas();
    record.isPostponed = false;
    record.offeredUntilMs = 0;
    record.wasOvertaken = false;
    record.orphanedMs = undefined;
    this.#tombstones.delete(record);
    const write: HeldSession['set'] = (name, text, use = 'value') => {
      if (record.held === held) this.#write(record, name, text, use);
      else this.discarded(record.key);
    };
    const held = new PrimarySession(record, write);
    record.held = held;
    this.#admission.count(record);
    record.ownSince = record.entries.clock;
    this.roles.began(record, mayBeBehind);
    this.#departures.returned(record.key);
    return held;
  }

  #checkWrite(record: SessionRecord, name: string, text: string, use: SessionUse): void {
    const { entries } = record;
    const error = entries.errorOf(name, text);
    if (error !== undefined) {
      this.#count('too-large');
      throw new RangeError(error);
    }
    const cause = this.#admission.errorOfGrowth(record, entries.growth(name, text), use);
    if (cause !== undefined)
      throw new InstanceFullError(
        `cannot set session entry "${name}": ${cause}; add instances or store less`,
      );
  }

  #write(record: SessionRecord, name: string, text: string | undefined, use: SessionUse): void {
    const { entries } = record;
    if (text !== undefined) this.#checkWrite(record, name, text, use);
    if (use === 'call' || use === 'dialog') {
      record.callWriteMs = this.#ports.now();
      // An instance that has rejected the replica takes it now.
      if (record.hasRejectedReplica) record.placement = undefined;
    }
    record.blindWrites?.add(name, entries);
    if (!entries.set(name, text, this.roles.stampOf(record))) return;
    this.#admission.count(record);
    this.#replicator.changed(record);
    record.lastWrite = this.#departures.nextWrite();
    // The replica may already have taken the session, without this change.
    if (this.#ports.now() < record.offeredUntilMs)
      this.#departures.discarded(record.key, record.lastWrite);
    else if (record.waits.length === 0 && this.roles.mayBeStale(record))
      this.roles.confirm(record, () => undefined);
  }

  /** Ends a session on all instances. The replicas are informed, including those that are unreachable now. */
  #end(record: SessionRecord): void {
    record.entries.clear(this.roles.stampOf(record));
    this.#tombstone(record);
    this.#replicator.lost(record);
    this.#replicator.changed(record);
  }

  /**
   * Ends a session for room. Its entries leave no tombstones, so the session survives at any instance that has taken it
   * over unnoticed, and to which its client may have come back.
   */
  #drop(record: SessionRecord): void {
    const { held, entries } = record;
    entries.forget([], Infinity);
    this.#end(record);
    if (held !== undefined) this.#owner?.lost(held);
  }

  #tombstone(record: SessionRecord): void {
    record.held = record.resume = undefined;
    record.conflict = undefined;
    record.isOver = true;
    record.isUnclaimed = false;
    this.#admission.count(record);
    this.#tombstones.add(record);
    const [oldest] = this.#tombstones;
    if (oldest === undefined || this.#tombstones.size <= sessionLimits.tombstonesMax) return;
    this.#tombstones.delete(oldest);
    this.#records.delete(oldest.key);
    this.#count('forgotten');
  }

  /**
   * Demotes this instance to a replica of another primary. The other's entries show whether a write is lost. After a
   * pause or a lost link they may be out of date, so any write may be.
   */
  #lose(record: SessionRecord, holder: Primary, theirs?: readonly EntryChange[]): void {
    const { held, entries } = record;
    const isHandedOver = this.#ports.now() < record.offeredUntilMs;
    record.wasOvertaken = !isHandedOver && this.roles.wasPresent(record);
    const isCurrent = record.wasOvertaken && !this.roles.hasJustPaused;
    const isKept = isCurrent && theirs && record.survives(holder.instance, theirs);
    entries.merge(theirs ?? []);
    record.held = record.resume = undefined;
    record.conflict = undefined;
    record.holder = holder;
    record.successors = [];
    record.copies = new Map();
    this.#admission.count(record);
    this.#departures.left(record.key, this.#ports.now());
    if (!isHandedOver && !isKept) this.#departures.discarded(record.key, record.lastWrite);
    this.#replicator.lost(record);
    this.#count(isHandedOver ? 'handed-over' : 'lost');
    if (held !== undefined) this.#owner?.lost(held);
    this.#activity?.moved(record.key);
  }

  /** Merges the state of another instance into a session for which this instance is primary. */
  #merge(record: SessionRecord, { homes = [], copies = [], entries = [] }: PrimaryUpdate): void {
    const isChanged = this.#mergeEntries(record, entries);
    const isMoved = record.addHomes(homes);
    record.addReplicas(copies);
    record.copies.delete(this.#ports.self);
    if (!isChanged && !isMoved) return;
    if (isChanged) {
      record.resetReplicas();
      this.claim(record.key);
    }
    record.entries.tick(this.roles.stampOf(record));
    this.#admission.count(record);
    this.#replicator.changed(record);
    if (!isChanged || record.held === undefined) return;
    this.#count('merged');
    this.#owner?.merged(record.held);
  }

  #mergeEntries(record: SessionRecord, changes: readonly EntryChange[]): boolean {
    const { key, entries, blindWrites, ownSince, lastWrite } = record;
    const theirs = blindWrites?.giveWay(changes, entries) ?? changes;
    if (entries.wouldUndo(theirs, ownSince)) this.#departures.discarded(key, lastWrite);
    return entries.merge(theirs);
  }

  /** Handles a reply that names another primary of a session for which this instance is primary too. */
  #resolveConflict(record: SessionRecord, by: Primary, isConfirmed: boolean): void {
    if (isConfirmed) return this.#lose(record, by);
    if (record.conflict?.instance !== by.instance) record.conflictMs = this.#ports.now();
    if (!this.#mayRespond(record, by)) return this.#winConflict(record, by);
    record.conflict = by;
    record.copies.set(by.instance, newReplica());
  }

  /** Returns whether the conflicting primary can still respond. After a stall, links need some time to reconnect. */
  #mayRespond({ conflictMs }: SessionRecord, conflict: Primary): boolean {
    const isPatient = this.#ports.now() - conflictMs < sessionLimits.sureMs;
    return (
      this.#isAlive(conflict) &&
      (isPatient || this.#ports.seen(conflict.instance)?.isLinked === true)
    );
  }

  /**
   * Keeps this instance as the session's primary and raises its term (the promotion counter), because the conflicting
   * primary is gone or has given up the role.
   */
  #winConflict(record: SessionRecord, { term }: Primary): void {
    record.conflict = undefined;
    record.holder = { ...record.holder, term: Math.max(record.holder.term, term) + 1 };
    record.entries.tick(this.roles.stampOf(record));
    this.#replicator.changed(record);
  }

  #receive(holder: Primary, item: ReplicationItem): ReplicationReply {
    const known = this.#records.get(item.key);
    if (known === undefined) return this.#receiveFirst(holder, item);
    if (item.order === 'over') return this.#receiveEnd(known, holder, item);
    const isSame = isSameProcess(known.holder, holder);
    if (!isSame && !known.isOver && precedes(known.holder, holder)) {
      const { homes, copies, entries } = item;
      const { instance } = holder;
      if (known.held !== undefined) {
        const names = [...copies, instance];
        this.#merge(known, { homes: [...homes, instance], copies: names, entries });
      }
      return { result: 'held', by: known.holder };
    }
    if (known.isOver) this.#activity?.beganElsewhere(known.key);
    const isMissing = isSame ? item.since > known.entries.clock : item.since > 0;
    return isMissing ? { result: 'whole' } : this.#storeReplica(known, holder, item);
  }

  #receiveFirst(holder: Primary, item: ReplicationItem): ReplicationReply {
    if (item.order === 'drop' || item.order === 'over') return { result: 'kept' };
    if (item.since > 0) return { result: 'whole' };
    if (!this.#admission.admitsReplica(item.isUrgent === true)) return { result: 'full' };
    const record = new SessionRecord(item.key, holder);
    this.#records.set(record.key, record);
    this.#activity?.beganElsewhere(record.key);
    return this.#storeReplica(record, holder, item);
  }

  /**
   * Handles the message that another instance has ended a session. The session continues with its remaining entries in
   * two cases: this instance is also its primary, or this instance has a replica from a live primary that takes
   * precedence over the sender or has written to the session after its end.
   */
  #receiveEnd(
    known: SessionRecord,
    holder: Primary,
    { entries, clock }: ReplicationItem,
  ): ReplicationReply {
    if (!known.isOver && !isSameProcess(known.holder, holder)) {
      const isHeld = known.held !== undefined;
      if (isHeld) this.#merge(known, { entries });
      const isLater = precedes(known.holder, holder) || known.entries.clock > clock;
      if (isHeld || (isLater && this.#isAlive(known.holder))) return { result: 'kept' };
    }
    // The sender's tombstones keep their times. Those that `clear` creates are later, and could undo the sender's next write.
    known.entries.merge(entries);
    known.entries.advance(clock);
    known.entries.clear(0);
    known.holder = holder;
    known.copies = new Map();
    this.#tombstone(known);
    return { result: 'kept' };
  }

  /** Accepts the sender as the primary and applies its update to the local replica. */
  #storeReplica(known: SessionRecord, holder: Primary, item: ReplicationItem): ReplicationReply {
    const isSame = isSameProcess(known.holder, holder);
    const { entries } = known;
    if (item.since === 0 && isSame) entries.forget(item.entries, item.forgottenTo);
    const more = item.since === 0 ? entries.beyond(item.entries, item.clock) : [];
    const copies = [...known.copies.keys()];
    const formerPrimaries = isSame || known.isOver ? [] : [known.holder.instance];
    entries.advance(item.clock);
    if (known.held === undefined) entries.merge(item.entries);
    else this.#lose(known, holder, item.entries);
    this.#tombstones.delete(known);
    known.isOver = false;
    known.holder = holder;
    known.takeover = item.takeover;
    known.isUnclaimed = item.isUnclaimed === true;
    known.successors = item.copies;
    known.orphanedMs = undefined;
    const { homes } = known;
    known.homes = [];
    known.addHomes([...item.homes, ...formerPrimaries, ...homes]);
    this.#admission.count(known);
    if (item.order === 'drop' && more.length === 0) {
      this.#admission.capacity.count(known, undefined);
      this.#records.delete(known.key);
    }
    const isFull = item.homes.length >= sessionLimits.homesMax;
    const missing = isFull ? [] : known.homes.filter((name) => !item.homes.includes(name));
    return { result: 'kept', homes: missing, copies, entries: more };
  }
}
