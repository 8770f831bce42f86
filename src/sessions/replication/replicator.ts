import { ReplicationQueue, type Item } from './replication-queue.ts';
import type { Primary, ReplicationItem, ReplicationReply, PrimaryUpdate } from './messages.ts';
import type { SessionPorts } from './ports.ts';
import type { PrimaryRole, SendingRole, SessionRecord, TombstoneRole } from './record.ts';
import { newReplica, type Replica, type Placement, type Repliers } from './replicas.ts';
import type { SessionScanner } from './session-scanner.ts';

/** The callbacks by which a {@link Replicator} reports replies to the session store. */
export interface ReplicatorEvents {
  /** Called with the session state that a replica had and the primary may lack. */
  more(primary: PrimaryRole, more: PrimaryUpdate): void;
  /**
   * Called when a reply names another primary.
   *
   * @param isConfirmed The reply came from that primary itself, which has merged all of this instance's entries.
   */
  conflict(primary: PrimaryRole, by: Primary, isConfirmed: boolean): void;
  /** Called when another instance has accepted this instance as the primary of a session. */
  accepted(primary: PrimaryRole, instance: string): void;
  /** See {@link ReplicationItem.isUrgent}. */
  isUrgent(primary: PrimaryRole): boolean;
}

const noPlacement: Placement = { version: -1, wanted: [], awaited: [] };

/**
 * Keeps the replicas of this instance's sessions up to date, on the instances that would receive their requests after a
 * failover. A replica that is no longer needed is dropped only once all wanted replicas are complete.
 */
export class Replicator {
  readonly #ports: SessionPorts;
  readonly #scanner: Pick<SessionScanner, 'track' | 'rescan'>;
  readonly #events: ReplicatorEvents;
  readonly #queues = new Map<string, ReplicationQueue>();
  readonly #changed = new Set<SessionRecord>();
  readonly #uncopied = new Set<SessionRecord>();
  readonly #stranded = new Set<SessionRecord>();
  /** Increases with every event that can change the placement of replicas, which invalidates cached placements. */
  #version = 0;
  #isFlushing = false;

  constructor(
    ports: SessionPorts,
    scanner: Pick<SessionScanner, 'track' | 'rescan'>,
    events: ReplicatorEvents,
  ) {
    this.#ports = ports;
    this.#scanner = scanner;
    this.#events = events;
  }

  /** The number of sessions whose latest changes have not yet reached all the replicas that must acknowledge them. */
  get uncopied(): number {
    return this.#uncopied.size;
  }

  /** The number of sessions that have no replica at any ready instance, because those instances have no room. */
  get stranded(): number {
    return this.#stranded.size;
  }

  /** Whether the links to all live instances that hold replicas are up. */
  get isConnected(): boolean {
    return [...this.#queues.keys()].every((name) => this.#ports.seen(name)?.isLinked !== false);
  }

  get isBehind(): boolean {
    return [...this.#queues.values()].some((queue) => queue.isBehind);
  }

  /**
   * Makes every session choose the instances for its replicas again, and removes the queues of instances that are gone.
   */
  viewChanged(): void {
    this.#version++;
    for (const name of this.#queues.keys()) {
      if (this.#ports.seen(name) === undefined) this.#queues.delete(name);
    }
  }

  /**
   * Probes all instances that are being skipped as unresponsive, or only the given one, to find out whether they respond
   * again. Their rejected replicas are offered again too.
   */
  probe(instance?: string): void {
    for (const queue of this.#queues.values()) {
      if (instance === undefined || queue.name === instance) queue.probe();
    }
  }

  /** Schedules the replication of a changed session for the end of this event loop turn. */
  changed(record: SessionRecord): void {
    this.#changed.add(record);
    if (record.role.kind === 'primary') this.#uncopied.add(record);
    this.#flushSoon();
  }

  /** Returns the responsive instances that should have a session's replicas, starting with its failover target. */
  replicasOf(primary: PrimaryRole): readonly string[] {
    return this.#placesOf(primary).awaited;
  }

  /** Asks an instance to become the session's primary. */
  offer(primary: PrimaryRole, instance: string): void {
    primary.addReplicas([instance]);
    primary.copies.get(instance)!.order = 'take';
    this.changed(primary.record);
  }

  /** Releases the callers that wait for a session, because this instance is no longer its primary. */
  lost(former: PrimaryRole): void {
    const { record, waits } = former;
    this.#uncopied.delete(record);
    this.#stranded.delete(record);
    former.waits = [];
    for (const { end } of waits) end();
  }

  /**
   * Calls `ended` when a session's replicas have acknowledged all of its changes so far.
   *
   * @param ended Receives false on a timeout. Receives true if the replicas have acknowledged, or if this instance is
   *   no longer the primary.
   * @param clock The logical time to wait for. `Infinity` waits for the loss of the session.
   */
  wait(
    primary: PrimaryRole,
    repliers: Repliers,
    limitMs: number,
    ended: (isInTime: boolean) => void,
    clock: number = primary.record.entries.clock,
  ): void {
    let cancel = (): void => undefined;
    const end = (): void => {
      cancel();
      ended(true);
    };
    const wait = { clock, repliers, end };
    primary.waits = [...primary.waits, wait];
    this.reconcile(primary.record);
    if (!primary.waits.includes(wait)) return;
    cancel = this.#ports.after(limitMs, () => {
      primary.waits = primary.waits.filter((each) => each !== wait);
      ended(false);
    });
  }

  /**
   * Compares the instances that have a session's replicas with those that should have them, and queues the missing
   * updates. A replica sends none.
   */
  reconcile(record: SessionRecord): void {
    const { role } = record;
    if (role.kind === 'replica') return;
    this.#forgetEnded(role);
    const isSettled =
      role.kind === 'primary'
        ? this.#reconcilePrimary(role)
        : this.#reconcileTombstone(record, role);
    if (!isSettled) this.#flushSoon();
  }

  #reconcilePrimary(primary: PrimaryRole): boolean {
    const { record } = primary;
    const { clock } = record.entries;
    const placement = clock === 0 ? noPlacement : this.#placesOf(primary);
    const { wanted, awaited } = placement;
    primary.addReplicas([...wanted, ...awaited]);
    const isSettled = this.#enqueue(primary, placement);
    // A settled session is not checked again, so it must count as copied even while every instance is skipped.
    const required = awaited.length > 0 ? awaited : wanted;
    const isCopied = clock === 0 || (required.length > 0 && hasAll(primary, required, clock));
    if (isCopied) this.#uncopied.delete(record);
    else this.#uncopied.add(record);
    if (!isSettled && this.#isStranded(primary)) this.#stranded.add(record);
    else this.#stranded.delete(record);
    this.#scanner.track(record, isSettled);
    this.#endWaits(primary, awaited);
    return isSettled;
  }

  /** Queues the end of a session for its replicas. Returns true if no live instance still has one. */
  #reconcileTombstone(record: SessionRecord, { copies }: TombstoneRole): boolean {
    let isSettled = true;
    for (const [name, replica] of copies) {
      replica.order = 'over';
      if (this.#enqueueFor(record, name, replica)) isSettled = false;
    }
    this.#scanner.track(record, isSettled);
    return isSettled;
  }

  /**
   * Queues the updates that a session's replicas still need. Returns true if every replica that should exist is up to
   * date and no live instance still has to be updated or drop its copy.
   */
  #enqueue(primary: PrimaryRole, { wanted, awaited }: Placement): boolean {
    const { record } = primary;
    const isComplete = hasAll(primary, wanted, record.entries.clock);
    let isSettled = isComplete;
    for (const [name, replica] of primary.copies) {
      const isTarget = wanted.includes(name) || awaited.includes(name);
      if (replica.order !== 'take')
        replica.order = isComplete && !isTarget && mayDrop(primary, name) ? 'drop' : undefined;
      if (this.#enqueueFor(record, name, replica)) isSettled = false;
    }
    return isSettled;
  }

  /** Returns whether a live instance has yet to acknowledge an update, and queues that update unless it has been sent. */
  #enqueueFor(record: SessionRecord, name: string, replica: Replica): boolean {
    const { clock } = record.entries;
    const isDone = replica.order === undefined && replica.acked >= clock;
    if (isDone || this.#ports.seen(name) === undefined) return false;
    if (replica.sent < sentWith(replica, clock)) this.#queueFor(name).add(record);
    return true;
  }

  #isStranded({ copies, hasRejectedReplica }: PrimaryRole): boolean {
    if (!hasRejectedReplica) return false;
    const ready = [...copies].filter(([name]) => this.#ports.seen(name)?.takesOver === true);
    return ready.some(([, it]) => it.rejected) && ready.every(([, it]) => it.acked === 0);
  }

  /** Returns whether an instance had no room for a replica, and the session has not become more urgent since. */
  #isRejected(record: SessionRecord, { rejected }: Replica): boolean {
    return rejected === 'urgent' || (rejected === 'ordinary' && !this.#isUrgent(record));
  }

  #isUrgent({ primary }: SessionRecord): boolean {
    return primary !== undefined && this.#events.isUrgent(primary);
  }

  /**
   * Forgets what the replicas had whose process has restarted. They stay listed, because the new process may have stored an
   * update before gossip reported its start.
   */
  #forgetEnded({ copies }: SendingRole): void {
    for (const [name, { epoch }] of copies) {
      const seen = this.#ports.seen(name);
      if (epoch !== 0 && seen !== undefined && seen.epoch > epoch)
        copies.set(name, newReplica(seen.epoch));
    }
  }

  #endWaits(primary: PrimaryRole, awaited: readonly string[]): void {
    if (primary.waits.length === 0) return;
    const over = primary.waits.filter(({ clock, repliers }) =>
      hasAll(primary, this.#namesOf(repliers, primary, awaited), clock),
    );
    primary.waits = primary.waits.filter((wait) => !over.includes(wait));
    for (const { end } of over) end();
  }

  #namesOf(
    repliers: Repliers,
    { copies }: PrimaryRole,
    awaited: readonly string[],
  ): readonly string[] {
    if (repliers === 'awaited') return awaited;
    const isLinked = (name: string): boolean => this.#ports.seen(name)?.isLinked === true;
    const live = [...copies.keys()].filter(
      (name) => this.#ports.seen(name) !== undefined && copies.get(name)?.rejected === undefined,
    );
    if (repliers === 'linked') return live.filter(isLinked);
    if (repliers === 'live' || awaited.length === 0) return live;
    return [
      ...awaited,
      ...live.filter((name) => isLinked(name) || this.#ports.detourTo(name) !== 'open'),
    ];
  }

  #placesOf(primary: PrimaryRole): Placement {
    if (primary.placement?.version === this.#version) return primary.placement;
    const { record } = primary;
    const { key, homes } = record;
    const { self } = this.#ports;
    const wanted = this.#ports.placesOf(key, homes, [self]);
    const silent = [...this.#queues.values()].filter((queue) => queue.isSkipped);
    const full = [...primary.copies].filter(([, replica]) => this.#isRejected(record, replica));
    const without = [self, ...silent.map(({ name }) => name), ...full.map(([name]) => name)];
    const isAnswering = wanted.every((name) => !without.includes(name));
    const awaited = isAnswering ? wanted : this.#ports.placesOf(key, homes, without);
    primary.placement = { version: this.#version, wanted, awaited };
    return primary.placement;
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#ports.after(0, () => {
      this.#isFlushing = false;
      const changed = [...this.#changed];
      this.#changed.clear();
      for (const record of changed) this.reconcile(record);
      for (const queue of [...this.#queues.values()]) queue.flush();
    });
  }

  #queueFor(name: string): ReplicationQueue {
    const known = this.#queues.get(name);
    if (known !== undefined) return known;
    const queue: ReplicationQueue = new ReplicationQueue(name, this.#ports, {
      itemOf: (record) => this.#itemOf(record, queue),
      answered: (_, item, answer) => this.#answered(queue, item, answer),
      changed: (_, concerned) => {
        this.#version++;
        if (queue.isSkipped) this.#ports.counters.count('sessions', 'passed-over');
        else this.#scanner.rescan();
        for (const record of concerned) this.reconcile(record);
      },
    });
    this.#queues.set(name, queue);
    return queue;
  }

  #itemOf(record: SessionRecord, { name, isFull }: ReplicationQueue): Item | undefined {
    const { role } = record;
    const replica = role.copies.get(name);
    if (replica === undefined || role.kind === 'replica') return undefined;
    if (isFull && replica.order === undefined && this.#isRejected(record, replica))
      return undefined;
    replica.epoch = this.#ports.seen(name)?.epoch ?? replica.epoch;
    replica.sent = sentWith(replica, record.entries.clock);
    return { record, replica, update: this.#updateOf(record, role, replica) };
  }

  #updateOf(record: SessionRecord, role: SendingRole, replica: Replica): ReplicationItem {
    const { key, holder, homes, takeover, isUnclaimed } = record;
    const { copies, placement = noPlacement } = role;
    const { clock, forgottenTo } = record.entries;
    return {
      key,
      term: holder.term,
      homes,
      clock,
      forgottenTo,
      copies: [...new Set([...placement.wanted, ...copies.keys()])],
      ...record.entries.after(replica.acked),
      ...(replica.order === undefined ? {} : { order: replica.order }),
      ...(takeover && { takeover }),
      ...(isUnclaimed && { isUnclaimed }),
      ...(replica.acked === 0 && this.#isUrgent(record) && { isUrgent: true as const }),
    };
  }

  #answered(queue: ReplicationQueue, item: Item, answer: ReplicationReply | undefined): void {
    const { name } = queue;
    const { record, replica } = item;
    const { role } = record;
    // A former primary names its replicas only once, so the list counts even in an outdated reply.
    if (answer?.result === 'kept' && role.kind !== 'replica')
      role.addReplicas((answer.copies ?? []).filter((it) => it !== this.#ports.self));
    // The session may have been lost, ended or reset for a full snapshot while the update was in flight.
    if (role.copies.get(name) !== replica) return;
    if (answer !== undefined) noteRoom(queue, item, answer.result === 'full');
    this.#apply(name, item, answer);
    this.reconcile(record);
  }

  #apply(name: string, item: Item, answer: ReplicationReply | undefined): void {
    const { record, replica, update } = item;
    if (update.order === 'take' || update.order === 'drop') withdrawOrder(replica, update.clock);
    if (answer?.result === 'kept') this.#kept(name, item, answer);
    else if (answer?.result === 'held') this.#conflicted(name, item, answer.by);
    else if (answer?.result === 'whole') record.role.copies.set(name, newReplica(replica.epoch));
    else replica.sent = replica.acked;
  }

  #kept(name: string, { record, replica, update }: Item, more: PrimaryUpdate): void {
    replica.acked = Math.max(replica.acked, update.clock);
    const hasEntries = more.entries !== undefined && more.entries.length > 0;
    const isRemoved = update.order === 'drop' || update.order === 'over';
    if (isRemoved && !hasEntries) record.role.copies.delete(name);
    const { primary } = record;
    if (primary === undefined) return;
    this.#events.more(primary, more);
    // The application may end the session when it learns of the merge.
    if (primary.isCurrent) this.#events.accepted(primary, name);
  }

  #conflicted(name: string, { record, update }: Item, by: Primary): void {
    const { role } = record;
    if (role.kind !== 'primary') role.copies.delete(name);
    else this.#events.conflict(role, by, by.instance === name && update.since === 0);
  }
}

/** A rejection concerns one session. The queue goes on, because a full instance still takes updates and urgent replicas. */
function noteRoom(
  queue: ReplicationQueue,
  { record, replica, update }: Item,
  isFull: boolean,
): void {
  if (!isFull && replica.rejected === undefined) return;
  const kind = update.isUrgent === true ? 'urgent' : 'ordinary';
  replica.rejected = isFull ? kind : undefined;
  if (record.role.kind !== 'replica') record.role.placement = undefined;
  queue.isFull ||= isFull;
}

/** Makes a replica an ordinary one again after its reply to an order, so that it gets further updates if it keeps its copy. */
function withdrawOrder(replica: Replica, clock: number): void {
  replica.order = undefined;
  replica.sent = clock;
}

/** Until a conflicting primary has given way, its replicas would reject a `drop` order again and again. */
function mayDrop({ conflict }: PrimaryRole, name: string): boolean {
  return conflict === undefined || conflict.instance === name;
}

function hasAll({ copies }: PrimaryRole, names: readonly string[], clock: number): boolean {
  return names.every((name) => (copies.get(name)?.acked ?? 0) >= clock);
}

/**
 * Returns the value of `Replica.sent` that marks an update as sent. An instruction to the replica does not
 * advance the session's clock, so `Infinity` marks it as sent.
 */
function sentWith({ order }: Replica, clock: number): number {
  return order === undefined ? clock : Infinity;
}
