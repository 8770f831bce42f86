import { gossipLimits } from './limits.ts';
import { endpointText, type Endpoint } from './address.ts';
import type { SwimContext } from './context.ts';
import type { StreamId } from './effect.ts';
import { isLive } from './member.ts';
import type { Membership } from './membership.ts';
import type { PushPull } from './message.ts';
import { encodeStreamMessage } from './wire/stream-codec.ts';

/** Above this number of members, the sync interval grows so that the cost of full syncs stays about constant. */
const scaleThreshold = 32;

/** A full sync that this peer started. */
interface OutgoingSync {
  readonly endpoint: Endpoint;
  /** Whether a second sync with the same member follows this one. */
  readonly isFollowed: boolean;
}

/**
 * Exchanges the complete member list with one member over TCP (push/pull in memberlist). Full syncs are used to join,
 * to repair state after lost broadcasts, and to reconnect after a partition.
 */
export class FullSync {
  readonly #context: SwimContext;
  readonly #membership: Membership;
  readonly #open = new Map<StreamId, OutgoingSync>();
  #userState: Uint8Array = new Uint8Array(0);

  constructor(context: SwimContext, membership: Membership) {
    this.#context = context;
    this.#membership = membership;
  }

  start(): void {
    const { now, options } = this.#context;
    this.#waitForFirst(now, options.random());
  }

  /** Starts a full sync, unless one with that endpoint is already in progress. */
  exchange(to: Endpoint, join: boolean, isFollowed = false): void {
    if (this.isOpen(to)) return;
    const { outbox, header } = this.#context;
    const stream = this.#context.nextStream();
    this.#open.set(stream, { endpoint: to, isFollowed });
    const bytes = encodeStreamMessage(header, this.#message(join));
    outbox.add({ kind: 'openStream', stream, to, bytes });
  }

  /**
   * Starts a full sync with a member that may be on the other side of a healed network partition. Each side considers
   * the other dead, and only a member itself can refute its death. A second sync therefore follows to fetch the
   * refutations.
   */
  reconnect(to: Endpoint): void {
    this.exchange(to, true, true);
  }

  /** Starts a full sync with a live member immediately. */
  syncWith(name: string): void {
    const { roster, isLeaving } = this.#context;
    const record = roster.get(name);
    if (isLeaving || record === undefined || record === roster.self || !isLive(record)) return;
    this.exchange(record.endpoint, false);
  }

  /**
   * Sets the user state (the Serf and cluster state) that every full sync carries. Throws a RangeError if it exceeds
   * the size limit.
   */
  setUserState(bytes: Uint8Array): void {
    const { userStateBytesMax } = gossipLimits;
    if (bytes.length > userStateBytesMax) {
      throw new RangeError(`user state is at most ${userStateBytesMax} bytes`);
    }
    this.#userState = bytes;
  }

  /** Returns whether a full sync that this peer started with that endpoint is still in progress. */
  isOpen(to: Endpoint): boolean {
    const key = endpointText(to);
    for (const open of this.#open.values()) if (endpointText(open.endpoint) === key) return true;
    return false;
  }

  /** Merges the remote member list. If the other side opened the stream, responds with the merged list. */
  receive(stream: StreamId, message: PushPull): void {
    const outgoing = this.#open.get(stream);
    this.#open.delete(stream);
    this.#deliver(message.userState, outgoing?.endpoint);
    const { outbox, roster } = this.#context;
    const wasAlone = roster.isAlone();
    this.#membership.mergeAll(message.states);
    if (outgoing !== undefined) {
      this.#membership.broadcastMissing(message.states);
      if (outgoing.isFollowed) this.#syncAgain(outgoing.endpoint);
      else if (wasAlone) this.#syncAgain();
      outbox.count('gossip_syncs', 'done');
      outbox.add({ kind: 'closeStream', stream });
      return;
    }
    const bytes = encodeStreamMessage(new Uint8Array(0), this.#message(message.join));
    outbox.add({ kind: 'answerStream', stream, bytes });
  }

  /**
   * Handles a stream that closed early. Returns false if the stream did not belong to a sync that this peer started.
   */
  closed(stream: StreamId): boolean {
    if (!this.#open.delete(stream)) return false;
    this.#context.outbox.count('gossip_syncs', 'failed');
    return true;
  }

  /**
   * Schedules one more sync, with `endpoint` or with a random member. A peer does not broadcast the members that it
   * learns of while joining, so peers that join simultaneously can miss each other until this second sync.
   */
  #syncAgain(endpoint?: Endpoint): void {
    const { timers, now, options } = this.#context;
    const delayMs = gossipLimits.secondSyncMs * (0.5 + options.random());
    timers.schedule(now + delayMs, () => {
      if (endpoint === undefined) this.#exchangeWithAny();
      else if (!this.#context.isLeaving) this.exchange(endpoint, false);
    });
  }

  #exchangeWithAny(): void {
    const { roster, isLeaving } = this.#context;
    if (isLeaving) return;
    for (const target of roster.pick(1, isLive)) this.exchange(target.endpoint, false);
  }

  #deliver(bytes: Uint8Array, outgoing: Endpoint | undefined): void {
    if (bytes.length === 0) return;
    const from = outgoing === undefined ? undefined : this.#context.roster.at(outgoing)?.name;
    this.#context.outbox.add({ kind: 'userState', bytes, from });
  }

  /**
   * Delays the first sync by a random share of the interval, so that peers that start together do not sync together.
   */
  #waitForFirst(startedAt: number, share: number): void {
    const { timers, now } = this.#context;
    // The deadline is recomputed each time, because the interval grows as members join.
    const dueAt = startedAt + share * this.#intervalMs();
    if (now < dueAt) {
      timers.schedule(dueAt, () => this.#waitForFirst(startedAt, share));
    } else this.#tick();
  }

  #tick(): void {
    const { timers, now, isLeaving } = this.#context;
    if (isLeaving) return;
    timers.schedule(now + this.#intervalMs(), () => this.#tick());
    this.#exchangeWithAny();
  }

  #intervalMs(): number {
    const { options, roster } = this.#context;
    const count = roster.liveCount();
    const scale =
      count <= scaleThreshold ? 1 : Math.ceil(Math.log2(count) - Math.log2(scaleThreshold)) + 1;
    return options.profile.syncIntervalMs * scale;
  }

  #message(join: boolean): PushPull {
    const states = this.#membership.remoteStates();
    return { kind: 'pushPull', join, states, userState: this.#userState };
  }
}
