import { crc32 } from 'node:zlib';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { gossipLimits } from '../limits.ts';
import { LamportClock } from './clock.ts';
import type { SerfContext, SerfEffect, SerfInput, SerfOptions } from './effect.ts';
import { DuplicateFilter } from './duplicate-filter.ts';
import {
  decodeSerfMessage,
  encodeIntent,
  type Intent,
  type SerfMessage,
  type UserEvent,
} from './message.ts';
import { SerfQueries } from './queries.ts';
import { unwrapUserState, wrapUserState, type SerfState } from './state.ts';

/**
 * Implements the part of HashiCorp Serf that a peer needs to be a member among Serf agents, as a state machine without
 * I/O. It maintains the Lamport clocks, forwards the agents' broadcasts, responds to queries about gossip encryption
 * keys and announces a graceful leave. Peers use the same messages among themselves to rotate gossip keys and to carry
 * the cluster state.
 *
 * Received bytes never cause an exception. A cluster state above its size limit throws a RangeError.
 */
export class SerfDelegate {
  readonly #context: SerfContext;
  readonly #clock = new LamportClock();
  readonly #eventClock = new LamportClock();
  readonly #queryClock = new LamportClock();
  readonly #intents = new SerfIntents();
  readonly #events = new DuplicateFilter();
  readonly #queries: SerfQueries;
  #own: Uint8Array = new Uint8Array(0);
  #ownVersion = 1;
  #stateVersion = 0;
  #stateAt = -Infinity;
  #isWakeDue = false;
  #hasJoined = false;
  #isLeaving = false;
  #turn = 0;
  #effects: SerfEffect[] = [];

  constructor(options: SerfOptions) {
    const add = (effect: SerfEffect): void => void this.#effects.push(effect);
    this.#context = {
      options,
      now: 0,
      add,
      drop: (reason) => add({ kind: 'count', name: 'gossip_drops', reason }),
      broadcast: (bytes) => {
        this.#turn = (this.#turn + 1) % gossipLimits.serfBroadcastsMax;
        add({ kind: 'broadcast', name: `serf-${this.#turn}`, bytes });
      },
    };
    this.#queries = new SerfQueries(this.#context, this.#queryClock);
  }

  /** Handles one input at the monotonic time `now` in ms and returns the resulting effects. */
  handle(input: SerfInput, now: number): readonly SerfEffect[] {
    this.#context.now = now;
    this.#dispatch(input);
    this.#refreshState(input.kind === 'setOwnState');
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  #dispatch(input: SerfInput): void {
    switch (input.kind) {
      case 'message':
        this.#message(input.bytes);
        return;
      case 'state':
        this.#state(input.bytes, input.from);
        return;
      case 'setOwnState':
        this.#setOwnState(input.bytes);
        return;
      case 'leave':
        this.#leave();
        return;
      case 'askKeys':
        this.#queries.ask(input.operation, input.ticket, input.timeoutMs);
        return;
      case 'keysDone':
        this.#queries.keysDone(input.query, input.answer);
        return;
      case 'timer':
        this.#isWakeDue = false;
        this.#queries.expire();
        return;
    }
  }

  #message(bytes: Uint8Array): void {
    const decoded = decodeSerfMessage(bytes);
    if (!decoded.ok) return this.#context.drop(`serf-${decoded.errorCode}`);
    this.#take(decoded.value, bytes);
  }

  #take(message: SerfMessage, bytes: Uint8Array): void {
    switch (message.kind) {
      case 'leave':
      case 'join':
        if (this.#intent(message)) this.#context.broadcast(bytes);
        return;
      case 'userEvent':
        this.#event(message, bytes);
        return;
      case 'query':
        this.#queries.take(message, bytes);
        return;
      case 'queryResponse':
        this.#queries.response(message);
        return;
      case 'relay':
        this.#queries.relay(message);
        return;
    }
  }

  /**
   * Records an intent, which is a member's announcement that it is joining or leaving. Returns true if the intent is
   * new and must be rebroadcast.
   */
  #intent(intent: Intent): boolean {
    this.#clock.witness(intent.time);
    const isOurs = intent.node === this.#context.options.name;
    if (intent.kind !== 'leave' || !isOurs || this.#isLeaving) return this.#intents.take(intent);
    // Refute an announcement that this peer is leaving. The announcement dates from before a restart or comes from an
    // operator's `serf force-leave`.
    if (intent.time > (this.#intents.of(intent.node)?.time ?? 0)) this.#broadcastJoin();
    return false;
  }

  #event(event: UserEvent, bytes: Uint8Array): void {
    this.#eventClock.witness(event.time);
    const verdict = this.#events.record(event.time, crc32(bytes), this.#eventClock.time);
    if (verdict === 'new') this.#context.broadcast(bytes);
    else if (verdict !== 'seen') this.#context.drop(`serf-${verdict}`);
  }

  #state(bytes: Uint8Array, from: string | undefined): void {
    const unwrapped = unwrapUserState(bytes);
    if (!unwrapped.ok) return this.#context.drop(`serf-${unwrapped.errorCode}`);
    const { serf, own } = unwrapped.value;
    this.#witness(serf);
    const left = new Set(serf.leftMembers);
    for (const [node, time] of serf.statusTimes) {
      // For a member that left, the received Serf state has only the Lamport time of the status before the leave. The
      // leave is therefore recorded one tick later.
      if (left.has(node)) this.#intent({ kind: 'leave', node, time: time + 1 });
      else this.#intent({ kind: 'join', node, time });
    }
    if (!this.#hasJoined) this.#broadcastJoin();
    if (own !== undefined) this.#context.add({ kind: 'ownState', bytes: own, from });
  }

  /**
   * Advances the local Lamport clocks to those of a received Serf state. That state carries the next unused time of
   * each clock, so 1 is subtracted.
   */
  #witness({ time, eventTime, queryTime }: SerfState): void {
    if (time > 0) this.#clock.witness(time - 1);
    if (eventTime > 0) this.#eventClock.witness(eventTime - 1);
    if (queryTime > 0) this.#queryClock.witness(queryTime - 1);
  }

  /**
   * Broadcasts Serf's announcement that this peer is joining, with a later Lamport time than any earlier join or leave
   * announcement about this peer.
   */
  #broadcastJoin(): void {
    this.#hasJoined = true;
    if (this.#isLeaving) return;
    this.#context.broadcast(encodeIntent(this.#ownIntent('join')));
  }

  #leave(): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    const bytes = encodeIntent(this.#ownIntent('leave'));
    this.#context.add({ kind: 'leaveIntent', bytes });
  }

  #ownIntent(kind: Intent['kind']): Intent {
    const intent: Intent = { kind, time: this.#clock.time, node: this.#context.options.name };
    this.#clock.tick();
    this.#intents.take(intent);
    return intent;
  }

  #setOwnState(bytes: Uint8Array): void {
    if (bytes.length > gossipLimits.ownStateBytesMax) {
      throw new RangeError(
        `the state of the cluster takes more than ${gossipLimits.ownStateBytesMax} bytes`,
      );
    }
    this.#own = bytes;
    this.#ownVersion++;
  }

  /** Emits a new user state for full syncs if its content has changed. */
  #refreshState(isAtOnce: boolean): void {
    const version = this.#version();
    if (version === this.#stateVersion) return;
    const dueAt = this.#stateAt + gossipLimits.serfStateIntervalMs;
    if (!isAtOnce && this.#context.now < dueAt) {
      // Encoding is throttled: the state holds all members and can be megabytes, and one packet can bring hundreds of
      // changes.
      if (!this.#isWakeDue) this.#context.add({ kind: 'wake', at: dueAt });
      this.#isWakeDue = true;
      return;
    }
    this.#stateVersion = version;
    this.#stateAt = this.#context.now;
    this.#context.add({ kind: 'userState', bytes: this.#userState() });
  }

  /** Returns a number that changes whenever the Serf state changes. It is a sum of counters that only grow. */
  #version(): number {
    const times = [this.#clock, this.#eventClock, this.#queryClock].map(({ time }) => time);
    return times.reduce((sum, time) => sum + time, this.#ownVersion + this.#intents.version);
  }

  #userState(): Uint8Array {
    const intents = this.#context.options
      .members()
      .map(({ name }) => this.#intents.of(name))
      .filter((intent) => intent !== undefined);
    return wrapUserState(this.#own, {
      time: this.#clock.time,
      eventTime: this.#eventClock.time,
      queryTime: this.#queryClock.time,
      statusTimes: new Map(intents.map(({ node, time }) => [node, time])),
      leftMembers: intents.filter(({ kind }) => kind === 'leave').map(({ node }) => node),
    });
  }
}

/**
 * Stores each member's latest intent (its announcement that it is joining or leaving). When the store is full, the
 * oldest intent is evicted.
 */
class SerfIntents {
  readonly #last = new OldestFirstMap<string, Intent>(gossipLimits.serfIntentsMax);
  #version = 0;

  /** A counter that increases whenever a new join or leave intent is stored. */
  get version(): number {
    return this.#version;
  }

  /** Stores a member's join or leave intent. Returns false if it is not newer than the one stored for that member. */
  take(intent: Intent): boolean {
    const known = this.#last.get(intent.node);
    if (known !== undefined && intent.time <= known.time) return false;
    this.#last.delete(intent.node);
    this.#last.set(intent.node, intent);
    this.#version++;
    return true;
  }

  of(node: string): Intent | undefined {
    return this.#last.get(node);
  }
}
