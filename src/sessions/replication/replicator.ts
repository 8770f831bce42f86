import { ReplicationQueue, type Item } from './replication-queue.ts';
import type { Primary, ReplicationItem, ReplicationReply, PrimaryUpdate } from './messages.ts';
import type { SessionPorts } from './ports.ts';
import {
  newReplica,
  type Replica,
  type Placement,
  type Repliers,
  type SessionRecord,
} from './record.ts';
import type { SessionScanner } from './session-scanner.ts';

/** The callbacks by which a {@link Replicator} reports replies to the session store. */
export interface ReplicatorEvents {
  /** Called with the session state that a replica had and the primary may lack. */
  more(record: SessionRecord, more: PrimaryUpdate): void;
  /**
   * Called when a reply names another primary.
   *
   * @param isConfirmed The reply came from that primary itself, which has merged all of this instance's entries.
   */
  conflict(record: SessionRecord, by: Primary, isConfirmed: boolean): void;
  /** Called when another instance has accepted this instance as the primary of a session. */
  accepted(record: SessionRecord, instance: string): void;
  /** See {@link ReplicationItem.isUrgent}. */
  isUrgent(record: SessionRecord): boolean;
}

const noPlacement: Placement = { version: -1, wanted: [], awaited: [] };

/**
 * Keeps the replicas of this instance's sessions up to date, on the instances that would receive their requests after a
 * failover. A replica that is no longer needed is dropped only once all wanted replicas are complete.
 */
export class Replicator {
  readonly #ports: SessionPorts;
  readonly #scanner: Pick<SessionScanner, 'track'>;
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
    scanner: Pick<SessionScanner, 'track'>,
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
    if (record.held !== undefined) this.#uncopied.add(record);
    this.#flushSoon();
  }

  /** Returns the responsive instances that should have a session's replicas, starting with its failover target. */
  replicasOf(record: SessionRecord): readonly string[] {
    return this.#placesOf(record).awaited;
  }

  /** Asks an instance to become the session's primary. */
  offer(record: SessionRecord, instance: string): void {
    record.addReplicas([instance]);
    record.copies.get(instance)!.order = 'take';
    this.changed(record);
  }

  /** Releases the callers that wait for a session, because this instance is no longer its primary. */
  lost(record: SessionRecord): void {
    this.#uncopied.delete(record);
    this.#stranded.delete(record);
    const { waits } = record;
    record.waits = [];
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
    record: SessionRecord,
    repliers: Repliers,
    limitMs: number,
    ended: (isInTime: boolean) => void,
    clock: number = record.entries.clock,
  ): void {
    let cancel = (): void => undefined;
    const end = (): void => {
      cancel();
      ended(true);
    };
    const wait = { clock, repliers, end };
    record.waits = [...record.waits, wait];
    this.reconcile(record);
    if (!record.waits.includes(wait)) return;
    cancel = this.#ports.after(limitMs, () => {
      record.waits = record.waits.filter((each) => each !== wait);
      ended(false);
    });
  }

  /**
   * Compares the instances that have a session's replicas with those that should have them, and queues the missing
   * updates.
   */
  reconcile(record: SessionRecord): void {
    const { clock } = record.entries;
    this.#forgetEnded(record);
    const placement = clock === 0 ? noPlacement : this.#placesOf(record);
    const { awaited } = placement;
    record.addReplicas([...placement.wanted, ...awaited]);
    const isSettled = this.#enqueue(record, placement);
    const isCopied = clock === 0 || (awaited.length > 0 && hasAll(record, awaited, clock));
    if (isCopied || record.held === undefined) this.#uncopied.delete(record);
    else this.#uncopied.add(record);
    if (!isSettled && this.#isStranded(record)) this.#stranded.add(record);
    else this.#stranded.delete(record);
    this.#scanner.track(record, isSettled);
    this.#endWaits(record, awaited);
    if (!isSettled) this.#flushSoon();
  }

  /**
   * Queues the updates that a session's replicas still need. Returns true if every replica that should exist is up to
   * date and no live instance still has to be updated or drop its copy.
   */
  #enqueue(record: SessionRecord, { wanted, awaited }: Placement): boolean {
    const { clock } = record.entries;
    const isComplete = hasAll(record, wanted, clock);
    let isSettled = isComplete;
    for (const [name, replica] of record.copies) {
      const isTarget = wanted.includes(name) || awaited.includes(name);
      if (record.isOver) replica.order = 'over';
      else if (replica.order !== 'take')
        replica.order = isComplete && !isTarget && mayDrop(record, name) ? 'drop' : undefined;
      const isDone = replica.order === undefined && replica.acked >= clock;
      if (isDone || this.#ports.seen(name) === undefined) continue;
      isSettled = false;
      if (replica.sent < sentWith(replica, clock)) this.#queueFor(name).add(record);
    }
    return isSettled;
  }

  #isStranded({ held, copies, hasRejectedReplica }: SessionRecord): boolean {
    if (held === undefined || !hasRejectedReplica) return false;
    const ready = [...copies].filter(([name]) => this.#ports.seen(name)?.takesOver === true);
    return ready.some(([, it]) => it.rejected) && ready.every(([, it]) => it.acked === 0);
  }

  /** Returns whether an instance had no room for a replica, and the session has not become more urgent since. */
  #isRejected(record: SessionRecord, { rejected }: Replica): boolean {
    return rejected === 'urgent' || (rejected === 'ordinary' && !this.#events.isUrgent(record));
  }

  /** Removes the replicas that were lost when their process restarted. */
  #forgetEnded({ copies }: SessionRecord): void {
    for (const [name, { epoch }] of copies) {
      const seen = this.#ports.seen(name);
      if (epoch !== 0 && seen !== undefined && seen.epoch > epoch) copies.delete(name);
    }
  }

  #endWaits(record: SessionRecord, awaited: readonly string[]): void {
    if (record.waits.length === 0) return;
    const over = record.waits.filter(({ clock, repliers }) =>
      hasAll(record, this.#namesOf(repliers, record, awaited), clock),
    );
    record.waits = record.waits.filter((wait) => !over.includes(wait));
    for (const { end } of over) end();
  }

  #namesOf(
    repliers: Repliers,
    { copies }: SessionRecord,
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

  #placesOf(record: SessionRecord): Placement {
    if (record.isOver) return noPlacement;
    if (record.placement?.version === this.#version) return record.placement;
    const { key, homes } = record;
    const { self } = this.#ports;
    const wanted = this.#ports.placesOf(key, homes, [self]);
    const silent = [...this.#queues.values()].filter((queue) => queue.isSkipped);
    const full = [...record.copies].filter(([, replica]) => this.#isRejected(record, replica));
    const without = [self, ...silent.map(({ name }) => name), ...full.map(([name]) => name)];
    const isAnswering = wanted.every((name) => !without.includes(name));
    const awaited = isAnswering ? wanted : this.#ports.placesOf(key, homes, without);
    record.placement = { version: this.#version, wanted, awaited };
    return record.placement;
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#ports.after(0, () => {
      this.#isFlushing = false;
      const changed = [...this.#changed];
      this.#changed.clear();
      for (const record of changed) if (isOurs(record)) this.reconcile(record);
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
        for (const record of concerned) if (isOurs(record)) this.reconcile(record);
      },
    });
    this.#queues.set(name, queue);
    return queue;
  }

  #itemOf(record: SessionRecord, { name, isFull }: ReplicationQueue): Item | undefined {
    const replica = record.copies.get(name);
    if (replica === undefined || !isOurs(record)) return undefined;
    if (isFull && replica.order === undefined && this.#isRejected(record, replica))
      return undefined;
    replica.epoch = this.#ports.seen(name)?.epoch ?? replica.epoch;
    replica.sent = sentWith(replica, record.entries.clock);
    return { record, replica, update: this.#updateOf(record, replica) };
  }

  #updateOf(record: SessionRecord, replica: Replica): ReplicationItem {
    const { key, holder, homes, takeover, isUnclaimed, copies, placement = noPlacement } = record;
    const { clock, forgottenTo } = record.entries;
    return {
      key,
      term: holder.term,
      homes,
      deaths: [],
      clock,
      forgottenTo,
      copies: [...new Set([...placement.wanted, ...copies.keys()])],
      ...record.entries.after(replica.acked),
      ...(replica.order === undefined ? {} : { order: replica.order }),
      ...(takeover && { takeover }),
      ...(isUnclaimed && { isUnclaimed }),
      ...(replica.acked === 0 && this.#events.isUrgent(record) && { isUrgent: true as const }),
    };
  }

  #answered(queue: ReplicationQueue, item: Item, answer: ReplicationReply | undefined): void {
    const { name } = queue;
    const { record, replica } = item;
    // A former primary names its replicas only once, so the list counts even in an outdated reply.
    if (answer?.result === 'kept' && isOurs(record))
      record.addReplicas((answer.copies ?? []).filter((it) => it !== this.#ports.self));
    // The session may have been lost, ended or reset for a full snapshot while the update was in flight.
    if (record.copies.get(name) !== replica) return;
    if (answer !== undefined) noteRoom(queue, item, answer.result === 'full');
    this.#apply(name, item, answer);
    if (isOurs(record)) this.reconcile(record);
  }

  #apply(name: string, item: Item, answer: ReplicationReply | undefined): void {
    const { record, replica, update } = item;
    if (update.order === 'take' || update.order === 'drop') withdrawOrder(replica, update.clock);
    if (answer?.result === 'kept') this.#kept(name, item, answer);
    else if (answer?.result === 'held') this.#conflicted(name, item, answer.by);
    else if (answer?.result === 'whole') record.copies.set(name, newReplica(replica.epoch));
    else replica.sent = replica.acked;
  }

  #kept(name: string, { record, replica, update }: Item, more: PrimaryUpdate): void {
    replica.acked = Math.max(replica.acked, update.clock);
    const hasEntries = more.entries !== undefined && more.entries.length > 0;
    const isRemoved = update.order === 'drop' || update.order === 'over';
    if (isRemoved && !hasEntries) record.copies.delete(name);
    if (record.isOver) return;
    this.#events.more(record, more);
    this.#events.accepted(record, name);
  }

  #conflicted(name: string, { record, update }: Item, by: Primary): void {
    if (record.isOver) record.copies.delete(name);
    else this.#events.conflict(record, by, by.instance === name && update.since === 0);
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
  record.placement = undefined;
  queue.isFull ||= isFull;
}

/** Makes a replica an ordinary one again after its reply to an order, so that it gets further updates if it keeps its copy. */
function withdrawOrder(replica: Replica, clock: number): void {
  replica.order = undefined;
  replica.sent = clock;
}

/** Until a conflicting primary has given way, its replicas would reject a `drop` order again and again. */
function mayDrop({ conflict }: SessionRecord, name: string): boolean {
  return conflict === undefined || conflict.instance === name;
}

function hasAll({ copies }: SessionRecord, names: readonly string[], clock: number): boolean {
  return names.every((name) => (copies.get(name)?.acked ?? 0) >= clock);
}

/**
 * Returns the value of `Replica.sent` that marks an update as sent. An instruction to the replica does not
 * advance the session's clock, so `Infinity` marks it as sent.
 */
function sentWith({ order }: Replica, clock: number): number {
  return order === undefined ? clock : Infinity;
}

/** Returns whether this instance sends the updates of a session, because it is the primary or has ended the session. */
function isOurs({ held, isOver }: SessionRecord): boolean {
  return held !== undefined || isOver;
}
