import { gossipLimits } from './limits.ts';
import { Accusers } from './accusers.ts';
import { isUnspecified } from './address.ts';
import { encodeMessage, ourVersions } from './wire/codec.ts';
import type { SwimContext } from './context.ts';
import { isLive, snapshot, supersedes, type MemberRecord } from './member.ts';
import type { Alive, Dead, MemberState, RemoteState, Suspect } from './message.ts';
import type { Suspicions } from './suspicion.ts';
import { decodeTags, encodeTags, type Tags } from './wire/tags.ts';

/**
 * How this peer learned that a member is alive: from a broadcast (`news`), from a full sync (`sync`), or from a full
 * sync while it knew no other live member (`join`).
 */
type Source = 'news' | 'sync' | 'join';

/**
 * Merges received member states into the member list, rebroadcasts changes, and refutes suspect and dead messages about
 * this peer. For each member it keeps the highest incarnation received and the most severe state of that incarnation.
 * The address and metadata come from the `alive` message with the highest incarnation. Reordered and duplicate messages
 * are therefore harmless.
 */
export class Membership {
  readonly #context: SwimContext;
  readonly #suspicions: Suspicions;
  readonly #accusers = new Accusers();
  #conflictAnsweredAt = -Infinity;

  constructor(context: SwimContext, suspicions: Suspicions) {
    this.#context = context;
    this.#suspicions = suspicions;
  }

  alive(message: Alive): void {
    this.#receiveAlive(message, 'news');
  }

  #receiveAlive(message: Alive, source: Source): void {
    const { roster, outbox, options, now } = this.#context;
    const dropReason = this.#dropReason(message);
    if (dropReason !== undefined) return outbox.count('gossip_drops', dropReason);
    if (message.node === options.name) return this.#aliveSelf(message);
    const known = roster.get(message.node);
    if (known !== undefined) return this.#aliveKnown(known, message, source);
    const record = newRecord(message, now);
    roster.add(record);
    this.#broadcastLearned(record, source);
    outbox.event({ kind: 'join', member: snapshot(record) });
  }

  /** Returns the reason to drop an `alive` message, or undefined if it is acceptable. */
  #dropReason(message: Alive): string | undefined {
    const { roster, options } = this.#context;
    if (!isUsable(message)) return 'bad-alive';
    // The packet filter drops all packets from an address that is not allowed, so a member with that address would flap
    // between alive and dead forever.
    if (options.isAllowed?.(message.address) === false) return 'not-allowed';
    if (message.node === options.name) return undefined;
    if (message.incarnation > gossipLimits.incarnationMax) return 'bad-incarnation';
    const isFull = roster.size >= gossipLimits.membersMax && roster.get(message.node) === undefined;
    return isFull ? 'members-full' : undefined;
  }

  suspect(message: Suspect): void {
    const record = this.#accusedOther(message);
    if (record === undefined) return;
    if (record.state === 'suspect' && message.incarnation === record.incarnation) {
      if (!this.#suspicions.confirm(record, message.from)) return;
      this.#countAccuser(message.from);
      // Rebroadcast this confirmation of the suspicion, so that the other members shorten their suspicion timeout too.
      this.#broadcast(message);
      return;
    }
    if (!supersedes(message.incarnation, 'suspect', record)) return;
    this.#enter(record, message.incarnation, 'suspect');
    this.#suspicions.start(record, message.from);
    this.#countAccuser(message.from);
    this.#broadcast(message);
    this.#context.outbox.event({ kind: 'suspect', member: snapshot(record), by: message.from });
  }

  dead(message: Dead): void {
    const hasLeft = message.from === message.node;
    const record = this.#accusedOther(message);
    if (record === undefined) return;
    const state = hasLeft ? 'left' : 'dead';
    if (!supersedes(message.incarnation, state, record)) return;
    this.#enter(record, message.incarnation, state);
    this.#broadcast(message);
    const member = snapshot(record);
    this.#context.outbox.event(
      hasLeft ? { kind: 'leave', member } : { kind: 'fail', member, by: message.from },
    );
  }

  /** Returns the `alive` message that proves a suspect or dead message to be outdated, if this peer knows of one. */
  refutation(message: Suspect | Dead): Alive | undefined {
    const record = this.#context.roster.get(message.node);
    if (record?.state !== 'alive' || record.incarnation <= message.incarnation) return undefined;
    return aliveMessage(record);
  }

  /**
   * Merges the member list of a full sync. A member that the list reports as dead is only suspected; a death is
   * accepted only from a broadcast. A peer that knew no other live member does not rebroadcast the members that it
   * learns of, because the cluster already knows them.
   */
  mergeAll(states: readonly RemoteState[]): void {
    const { roster, options } = this.#context;
    const self = options.name;
    const source = roster.isAlone() ? 'join' : 'sync';
    for (const state of states) {
      const { name: node, incarnation } = state;
      if (state.state === 'alive') this.#receiveAlive({ kind: 'alive', node, ...state }, source);
      else if (node === self) this.#accused(incarnation);
      else if (state.state === 'left') this.dead({ kind: 'dead', incarnation, node, from: node });
      else if (roster.get(node) === undefined) this.#addUnavailable(state);
      else this.suspect({ kind: 'suspect', incarnation, node, from: self });
    }
  }

  /**
   * Adds an unknown member that a full sync reports as suspect or dead, because requests for calls that began on it may
   * arrive here. A dead member added this way is left out of this peer's own full syncs; otherwise successive newcomers
   * would pass its name on forever.
   */
  #addUnavailable(state: RemoteState): void {
    const { roster, options, outbox, now } = this.#context;
    const message: Alive = { kind: 'alive', node: state.name, ...state };
    const dropReason = this.#dropReason(message);
    // A peer that is past its startup period has already removed this member from its list and must not add it again.
    const isForgotten = now - roster.self.stateSince >= gossipLimits.newcomerMs;
    if (dropReason !== undefined || isForgotten) {
      outbox.count('gossip_drops', dropReason ?? 'unknown-member');
      return;
    }
    const record = newRecord(message, now);
    record.state = state.state;
    record.wasNotBroadcast = state.state === 'dead';
    roster.add(record);
    if (state.state === 'suspect') this.#suspicions.start(record, options.name);
    outbox.event({ kind: 'update', member: snapshot(record) });
  }

  /**
   * Broadcasts the live members that this peer learned of while joining but that are missing or outdated in `states`,
   * the response to its full sync. Those members joined while the sync was in progress.
   */
  broadcastMissing(states: readonly RemoteState[]): void {
    const listed = new Map(states.map(({ name, incarnation }) => [name, incarnation]));
    for (const record of this.#context.roster.all()) {
      if (record.state !== 'alive' || !record.wasNotBroadcast) continue;
      if (record.incarnation > (listed.get(record.name) ?? -1)) this.#broadcastAlive(record);
    }
  }

  /** Returns the member list to send in a full sync. */
  remoteStates(): readonly RemoteState[] {
    const states: RemoteState[] = [];
    for (const record of this.#context.roster.all()) {
      if (record.state !== 'dead' || !record.wasNotBroadcast)
        states.push((record.syncEntry ??= syncEntry(record)));
    }
    return states;
  }

  /** Broadcasts that this peer is alive. */
  announce(): void {
    this.#broadcastAlive(this.#context.roster.self);
  }

  /** Replaces and broadcasts this peer's tags. Throws if they exceed the size limit. */
  setTags(tags: Tags): void {
    const { roster, outbox, isLeaving } = this.#context;
    const meta = encodeTags(tags);
    if (isLeaving || Buffer.compare(meta, roster.self.meta) === 0) return;
    roster.self.meta = meta;
    roster.self.tags = decodeTags(meta);
    roster.self.incarnation++;
    roster.self.contentIncarnation = roster.self.incarnation;
    roster.self.syncEntry = undefined;
    this.#broadcastAlive(roster.self);
    outbox.event({ kind: 'update', member: snapshot(roster.self) });
  }

  /** Broadcasts that this peer is leaving. `onSpread` runs when the broadcast has reached its retransmission limit. */
  leave(onSpread: () => void): void {
    const { roster, options, outbox, broadcasts } = this.#context;
    const { self } = roster;
    this.#enter(self, self.incarnation, 'left');
    const { name, incarnation } = { name: options.name, incarnation: self.incarnation };
    const bytes = encodeMessage({ kind: 'dead', incarnation, node: name, from: name });
    broadcasts.put(name, bytes, false, onSpread);
    outbox.event({ kind: 'leave', member: snapshot(self) });
  }

  /** Removes members that left or failed long ago. */
  forget(): void {
    const { roster, now } = this.#context;
    if (roster.liveCount() === roster.size) return;
    for (const record of [...roster.all()]) {
      if (record === roster.self || isLive(record)) continue;
      const keptMs =
        record.state === 'left' ? gossipLimits.forgetLeftMs : gossipLimits.forgetFailedMs;
      if (now - record.stateSince >= keptMs) roster.remove(record);
    }
  }

  #aliveKnown(record: MemberRecord, message: Alive, source: Source): void {
    if (message.incarnation <= record.contentIncarnation) {
      const isSame = record.state === 'alive' && message.incarnation === record.incarnation;
      if (record.wasNotBroadcast && isSame) this.#receivedAgain(record, source);
      return;
    }
    const { outbox } = this.#context;
    const wasLive = isLive(record);
    record.endpoint = { address: message.address, port: message.port };
    record.meta = message.meta;
    record.tags = decodeTags(message.meta);
    record.versions = message.versions;
    record.contentIncarnation = message.incarnation;
    record.syncEntry = undefined;
    if (message.incarnation > record.incarnation) {
      this.#enter(record, message.incarnation, 'alive');
      // Rebroadcast the `alive` message only if it has a higher incarnation. Otherwise it would replace a queued
      // suspect or dead message.
      this.#broadcastLearned(record, source);
    }
    const kind = !wasLive && isLive(record) ? 'join' : 'update';
    outbox.event({ kind, member: snapshot(record) });
  }

  /** Handles an `alive` message about this peer: an echo, a state from before a restart, or a name conflict. */
  #aliveSelf(message: Alive): void {
    const { roster, outbox, now } = this.#context;
    const { self } = roster;
    if (message.incarnation < self.incarnation) return;
    const isElsewhere =
      message.address !== self.endpoint.address || message.port !== self.endpoint.port;
    const isSame = !isElsewhere && Buffer.compare(message.meta, self.meta) === 0;
    if (message.incarnation === self.incarnation && isSame) return;
    if (isElsewhere) {
      // Without a rate limit, two live processes with the same name would keep raising their incarnations to override
      // each other, as fast as gossip spreads.
      if (now - this.#conflictAnsweredAt < gossipLimits.conflictIntervalMs) return;
      this.#conflictAnsweredAt = now;
      outbox.event({ kind: 'conflict', member: snapshot(newRecord(message, now)) });
    }
    this.#refute(message.incarnation);
  }

  /** Handles a message that reports this peer as suspect, dead or having left. */
  #accused(incarnation: number): void {
    const { roster, health, isLeaving } = this.#context;
    if (incarnation < roster.self.incarnation || isLeaving) return;
    // Other members did not get this peer's acks in time, which may indicate a local problem.
    health.add(1);
    this.#refute(incarnation);
  }

  /**
   * Refutes a report that this peer is suspect or dead, by broadcasting a higher incarnation than the report has. Only
   * a member itself may raise its incarnation.
   */
  #refute(accused: number): void {
    const { roster, outbox, isLeaving } = this.#context;
    if (isLeaving) return;
    if (accused >= gossipLimits.incarnationMax) {
      outbox.count('gossip_drops', 'bad-incarnation');
      return;
    }
    roster.self.incarnation = Math.max(roster.self.incarnation, accused) + 1;
    roster.self.contentIncarnation = roster.self.incarnation;
    roster.self.syncEntry = undefined;
    outbox.count('gossip_refutations', 'refuted');
    this.#broadcastAlive(roster.self);
  }

  /**
   * Returns the record of the member that a suspect or dead message is about. Returns undefined if the message is
   * invalid. If the message is about this peer, refutes it and also returns undefined.
   */
  #accusedOther(message: Suspect | Dead): MemberRecord | undefined {
    const { roster, outbox, options } = this.#context;
    const record = roster.get(message.node);
    if (record === undefined || !this.#isValidAccusation(message)) {
      outbox.count('gossip_drops', record === undefined ? 'unknown-member' : 'bad-accuser');
      return undefined;
    }
    if (message.node === options.name) {
      this.#accused(message.incarnation);
      return undefined;
    }
    return this.#isRefutable(message) ? record : undefined;
  }

  /**
   * Rejects a suspect or dead message with the highest possible incarnation, because the member could never refute it.
   */
  #isRefutable(message: Suspect | Dead): boolean {
    if (message.incarnation < gossipLimits.incarnationMax) return true;
    this.#context.outbox.count('gossip_drops', 'bad-incarnation');
    return false;
  }

  /**
   * Checks that a suspect or dead message comes from a known member and is about a different member. There are two
   * exceptions. A member announces its own leave with a dead message about itself. A message about this peer is also
   * accepted from an unknown member, because refuting it is harmless and ignoring it could get this peer declared dead.
   */
  #isValidAccusation({ kind, from, node }: Suspect | Dead): boolean {
    if (from === node) return kind === 'dead';
    if (from === '') return false;
    return node === this.#context.options.name || this.#context.roster.get(from) !== undefined;
  }

  /** Declares a member dead because its suspicion expired without a refutation. */
  declareDead(record: MemberRecord): void {
    const { options, isLeaving } = this.#context;
    if (isLeaving) return;
    const { incarnation, name } = record;
    this.dead({ kind: 'dead', incarnation, node: name, from: options.name });
  }

  #countAccuser(name: string): void {
    this.#context.outbox.count('gossip_accusations', this.#accusers.label(name));
  }

  #enter(record: MemberRecord, incarnation: number, state: MemberState): void {
    record.suspicion?.timer.cancel();
    record.suspicion = undefined;
    record.incarnation = incarnation;
    record.needsSecondProbe = false;
    record.wasNotBroadcast = false;
    record.syncEntry = undefined;
    if (record.state === state) return;
    this.#context.roster.setState(record, state);
    record.stateSince = this.#context.now;
  }

  #broadcast(message: Suspect | Dead): void {
    this.#context.broadcasts.put(message.node, encodeMessage(message), false);
  }

  /**
   * Handles a repeat of an `alive` state that this peer did not rebroadcast. If the repeat arrives as a broadcast, the
   * state is still spreading, so this peer rebroadcasts it. If the repeat arrives in a full sync, the cluster already
   * knows the state.
   */
  #receivedAgain(record: MemberRecord, source: Source): void {
    if (source === 'news') this.#broadcastAlive(record);
    else if (source === 'sync') record.wasNotBroadcast = false;
  }

  #broadcastLearned(record: MemberRecord, source: Source): void {
    if (source === 'join') record.wasNotBroadcast = true;
    else this.#broadcastAlive(record);
  }

  #broadcastAlive(record: MemberRecord): void {
    record.wasNotBroadcast = false;
    this.#context.broadcasts.put(record.name, encodeMessage(aliveMessage(record)), true);
  }
}

function aliveMessage(record: MemberRecord): Alive {
  const { address, port } = record.endpoint;
  const { name: node, incarnation, meta, versions } = record;
  return { kind: 'alive', incarnation, node, address, port, meta, versions };
}

function syncEntry(record: MemberRecord): RemoteState {
  return {
    name: record.name,
    address: record.endpoint.address,
    port: record.endpoint.port,
    meta: record.meta,
    incarnation: record.incarnation,
    state: record.state,
    versions: record.versions,
  };
}

function newRecord(message: Alive, now: number): MemberRecord {
  return {
    name: message.node,
    endpoint: { address: message.address, port: message.port },
    meta: message.meta,
    tags: decodeTags(message.meta),
    versions: message.versions,
    syncEntry: undefined,
    contentIncarnation: message.incarnation,
    incarnation: message.incarnation,
    state: 'alive',
    stateSince: now,
    suspicion: undefined,
    needsSecondProbe: false,
    wasNotBroadcast: false,
  };
}

/** Returns whether an `alive` message has a name, a reachable address and a compatible protocol version. */
function isUsable(message: Alive): boolean {
  if (message.node === '' || message.port === 0) return false;
  if (message.address === '' || isUnspecified(message.address)) return false;
  const [min, max] = message.versions;
  if (min === undefined || max === undefined) return true;
  return min <= ourVersions[1]! && max >= ourVersions[0]!;
}
