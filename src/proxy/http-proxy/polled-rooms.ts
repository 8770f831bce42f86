import type { Connection, OpenConnections } from '../../cluster/affinity/open-connections.ts';
import { own } from '../../base/bounded-cache.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { Timer } from '../../base/timer.ts';
import { pollLimits } from './limits.ts';

/*
 * Keeps a routing key at its instance while long-polling clients use it, as an open WebSocket does.
 *
 * A poll is a request with a routing key and a session ID that its instance has issued. All polls through this peer for
 * one routing key and instance count as one connection, from the time at which the server has accepted one until shortly
 * after the last response. The next poll may enter at another peer, which then takes over within that time.
 *
 * The peer cannot make a polling client reconnect, so the connection is bound to its session and a drain leaves it alone.
 */

/** One request of a long-polling client. */
export interface Poll {
  /**
   * Must be called when the request's attempt has ended. A repeated call has no effect.
   * @param isServed the server has completed a successful response, so the client is expected to poll again
   */
  ended(isServed: boolean): void;
}

export interface PolledRoomsParts {
  readonly connections: Pick<OpenConnections, 'opened' | 'ended' | 'belongsAt'>;
  readonly clock: Clock;
  readonly counters: Counters;
}

interface PolledRoom extends Connection {
  /** The unfinished polls, oldest first, with the time from which each counts as accepted. */
  readonly polls: Map<Poll, number>;
  /** The time until which the room is active even without a poll. */
  untilMs: number;
  /** Whether the room counts as a connection now. */
  isOpen: boolean;
}

export class PolledRooms {
  readonly #parts: PolledRoomsParts;
  readonly #rooms = new Map<string, PolledRoom>();
  readonly #timer: Timer;

  constructor(parts: PolledRoomsParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => {
      for (const room of this.#rooms.values()) this.#update(room);
      if (this.#rooms.size > 0) this.#checkLater();
    });
  }

  /** Records that a poll has been sent to an instance. Returns undefined if the table is full. */
  began(instance: string, digest: KeyDigest): Poll | undefined {
    const { clock } = this.#parts;
    const room = this.#rooms.get(nameOf({ instance, digest })) ?? this.#add(instance, own(digest));
    if (room === undefined) return undefined;
    const poll: Poll = {
      ended: (isServed) => {
        if (!room.polls.delete(poll)) return;
        if (isServed) room.untilMs = clock.now() + pollLimits.lingerMs;
        this.#update(room);
      },
    };
    room.polls.set(poll, clock.now() + pollLimits.acceptedMs);
    return poll;
  }

  stop(): void {
    this.#timer.stop();
  }

  #add(instance: string, digest: KeyDigest): PolledRoom | undefined {
    const { connections, counters } = this.#parts;
    if (this.#rooms.size >= pollLimits.roomsMax) {
      counters.count('http_overlooked', 'polled-room');
      return undefined;
    }
    // The polls go on, so the room opens again as soon as its routing key belongs at its instance.
    const close = (): void => {
      room.isOpen = false;
      connections.ended(room);
    };
    const room: PolledRoom = {
      instance,
      digest,
      isSessionBound: true,
      isPolled: true,
      failedOverFrom: undefined,
      close,
      cut: close,
      polls: new Map(),
      untilMs: -Infinity,
      isOpen: false,
    };
    this.#rooms.set(nameOf(room), room);
    this.#checkLater();
    return room;
  }

  #update(room: PolledRoom): void {
    const { connections, clock } = this.#parts;
    const nowMs = clock.now();
    const [acceptedAtMs = Infinity] = room.polls.values();
    if (nowMs < room.untilMs || nowMs >= acceptedAtMs) {
      if (room.isOpen || !connections.belongsAt(room.instance, room.digest)) return;
      room.isOpen = true;
      return connections.opened(room);
    }
    if (room.isOpen) connections.ended(room);
    room.isOpen = false;
    if (room.polls.size === 0) this.#rooms.delete(nameOf(room));
  }

  #checkLater(): void {
    this.#timer.noLaterThan(this.#parts.clock.now() + pollLimits.checkIntervalMs);
  }
}

function nameOf({ instance, digest }: Pick<Connection, 'instance' | 'digest'>): string {
  return `${digest} ${instance}`;
}
