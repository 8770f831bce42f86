import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import { Timer } from '../../base/timer.ts';
import { TransientMap } from '../../base/transient-map.ts';
import { acceptsNewSessions, viewOfPool, type ClusterView } from '../view/index.ts';
import { fractionOfDigest } from '../../protocol/ring/index.ts';
import type { KeyOverrides } from './key-overrides.ts';
import { connectionLimits } from './limits.ts';

/** A WebSocket, an event stream, a gRPC stream or the long polls of a room, as its ingress peer sees it. */
export interface Connection {
  readonly instance: string;
  /** The digest of the routing key that the connection holds, or empty if it holds none. */
  readonly digest: KeyDigest;
  /** Whether only a session led the connection to its instance, so that a reconnect would return there in a drain. */
  readonly isSessionBound: boolean;
  /** Whether the connection may deliver the result of running work, which a reconnect would lose. */
  readonly mayCarryResult?: boolean;
  /** The age from which the connection probably never ends, and its client loses nothing by reconnecting. */
  readonly endlessAfterMs?: number | undefined;
  /** Set for long polls, whose clients do not notice {@link close}. */
  readonly isPolled?: true;
  /** The instance that was tried first and did not accept the connection, if any. */
  readonly failedOverFrom: string | undefined;
  /**
   * Ends the connection at the next message boundary, in a way that makes its client reconnect.
   * @param isServerDown the connection must end without waiting for anything from the server
   */
  close(isServerDown?: boolean): void;
  /** Breaks a connection that has not ended in time after {@link close}. */
  cut(): void;
}

/** The connections through this peer that have the same routing key and instance. They are closed together. */
interface Room {
  readonly instance: string;
  readonly digest: KeyDigest;
  readonly sinceMs: number;
  /** The room's place in a drain, from 0 to 1. Every peer derives the same place from the routing key. */
  readonly place: number;
  readonly connections: Set<Connection>;
  failedOverFrom: string | undefined;
}

/** The rooms at one instance. A connection without a routing key is a room of its own. */
interface InstanceRooms {
  readonly rooms: Map<KeyDigest | Connection, Room>;
  /** The reason for which the rooms are being closed one after another, and the time at which that began. */
  exit: { readonly cause: ExitCause; readonly sinceMs: number } | undefined;
  /** Whether this peer delivers to the instance's server itself, and not through a sidecar peer. */
  isDirect: boolean;
}

/** The instance drains, the instance is disabled or dead, or this peer shuts down. */
type ExitCause = 'drain' | 'disabled' | 'shutdown';

export interface OpenConnectionsParts {
  readonly keyOverrides: KeyOverrides;
  readonly view: () => ClusterView;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly config: {
    readonly drainQuietMs: number;
    readonly drainTimeoutMs: number;
    readonly drainStreamsMs?: number;
  };
  readonly isShuttingDown: () => boolean;
  /** Returns whether an instance drains or is disabled by the decision of its own peer, as in a shutdown. */
  readonly isRetiring?: (instance: string) => boolean;
  /** Returns false for an instance that is known to have no HTTP server. */
  readonly mayServeHttp: (instance: string) => boolean;
  /** Called with the time at which a room opened, or with undefined when it has closed. */
  readonly roomChanged: (instance: string, digest: KeyDigest, sinceMs: number | undefined) => void;
  /** Called when a room has closed although its routing key did not have to move. */
  readonly roomEmptied: (instance: string, digest: KeyDigest) => void;
  /** Called before a room is closed for a drain. */
  readonly roomMoving: (instance: string, digest: KeyDigest) => void;
}

/** Tracks the long-lived connections of this peer's clients, and closes those whose routing key has to move. */
export class OpenConnections {
  readonly #parts: OpenConnectionsParts;
  readonly #instances = new Map<string, InstanceRooms>();
  /** The requests that count as connections if they last until the given time. */
  readonly #pending = new TransientMap<number, Connection>();
  /** The connections that were asked to close, with the time at which they are cut. */
  readonly #closing = new Map<Connection, number>();
  /** The rooms that have failed over, with the time at which they may try their first choice again. */
  readonly #failedOver = new Map<Room, number>();
  /** The rooms without a routing key whose session is at another instance, and whether that one was seen to fail. */
  readonly #displaced = new Map<
    Room,
    { connection: Connection; home: string; hasFailed: boolean }
  >();
  /** The rooms that were due to close, but may finish their work until the given time. */
  readonly #finishing = new Map<
    Room,
    { id: KeyDigest | Connection; cause: ExitCause; untilMs: number }
  >();
  readonly #timer: Timer;
  #keyless = 0;
  /** The time at which this peer first had a connection while shutting down. */
  #shutdownSinceMs = Infinity;

  constructor(parts: OpenConnectionsParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#tick());
  }

  /** @param afterMs the time for which a request must last to count as a connection */
  opened(connection: Connection, afterMs = 0): void {
    const nowMs = this.#parts.clock.now();
    this.#timer.noLaterThan(nowMs + connectionLimits.checkIntervalMs);
    if (afterMs > 0) this.#pending.set(connection, nowMs + afterMs);
    else this.#enter(connection, nowMs);
  }

  ended(connection: Connection): void {
    if (this.#pending.delete(connection) || this.#closing.delete(connection)) return;
    const { instance, digest } = connection;
    const room = this.#instances.get(instance)?.rooms.get(digest || connection);
    if (room?.connections.delete(connection) !== true || room.connections.size > 0) return;
    if (digest !== '') this.#parts.roomEmptied(instance, digest);
    this.#remove(room, digest || connection);
  }

  /** Closes the rooms of a routing key at every instance but the one to which the key belongs. */
  review(digest: KeyDigest): void {
    for (const { rooms } of this.#instances.values()) {
      const room = rooms.get(digest);
      if (room === undefined) continue;
      this.#parts.roomChanged(room.instance, digest, room.sinceMs);
      const { keyOverrides, view } = this.#parts;
      const home = keyOverrides.heldAt(digest, view(), room.failedOverFrom) ?? room.instance;
      // A hold can outlast the failure of its server, from which the clients would only fail over again.
      if (home !== room.instance && !this.isFailingOver(home)) this.#close(room, digest, 'moved');
    }
  }

  /** Returns whether a connection that opened at an instance now could stay there. */
  belongsAt(instance: string, digest: KeyDigest): boolean {
    const view = this.#parts.view();
    if ((view.instances.get(instance)?.status ?? 'disabled') === 'disabled') return false;
    if (this.isFailingOver(instance)) return false;
    const home = this.#parts.keyOverrides.heldAt(digest, view) ?? instance;
    // The connections at an unavailable instance yield to those at an available one.
    return (
      home === instance || (!acceptsNewSessions(view, home) && acceptsNewSessions(view, instance))
    );
  }

  /** Returns whether an instance's HTTP server is down, and its requests go to another server that is not. */
  isFailingOver(instance: string): boolean {
    const view = this.#parts.view();
    const { isHttpDown, pool = defaultPool } = view.instances.get(instance) ?? {};
    if (isHttpDown !== true) return false;
    return (viewOfPool(view, pool)?.ring.members ?? []).some(
      ({ name }) => this.#parts.mayServeHttp(name) && view.instances.get(name)?.isHttpDown !== true,
    );
  }

  /** Closes a room because another peer has closed its part of that room for a drain. */
  follow(instance: string, digest: KeyDigest): void {
    const room = this.#instances.get(instance)?.rooms.get(digest);
    if (room !== undefined && !this.#mustStay(room)) this.#close(room, digest, 'drain');
  }

  /** Returns a function that counts how many of the present rooms are still open and may deliver a result. */
  watchResults(): () => number {
    const all = (): Room[] => [...this.#instances.values()].flatMap((it) => [...it.rooms.values()]);
    const awaited = new Set(all().filter((room) => this.#finishMs(room, 'shutdown') > 0));
    return () => all().filter((room) => awaited.has(room)).length;
  }

  stop(): void {
    this.#timer.stop();
  }

  #enter(connection: Connection, nowMs: number): void {
    const { instance, digest, failedOverFrom } = connection;
    const known = this.#instances.get(instance) ?? {
      rooms: new Map<KeyDigest | Connection, Room>(),
      exit: undefined,
      isDirect: this.#isDirect(instance),
    };
    this.#instances.set(instance, known);
    const room = known.rooms.get(digest || connection) ?? this.#newRoom(connection, nowMs);
    known.rooms.set(digest || connection, room);
    room.connections.add(connection);
    if (digest === '' && connection.isSessionBound && failedOverFrom !== undefined)
      this.#displaced.set(room, { connection, home: failedOverFrom, hasFailed: false });
    if (digest === '') return;
    if (failedOverFrom !== undefined) {
      room.failedOverFrom = failedOverFrom;
      if (!this.#failedOver.has(room))
        this.#failedOver.set(room, nowMs + connectionLimits.returnMs);
    }
    this.review(digest);
  }

  #newRoom({ instance, digest }: Connection, sinceMs: number): Room {
    // Multiples of the golden ratio spread evenly, however many there are.
    const place = digest === '' ? (++this.#keyless * 0.618_034) % 1 : fractionOfDigest(digest);
    return { instance, digest, sinceMs, place, connections: new Set(), failedOverFrom: undefined };
  }

  #expire(nowMs: number): void {
    const { counters } = this.#parts;
    for (const [room, atMs] of this.#failedOver) {
      // An instance serves HTTP again when its peer has returned.
      if (nowMs < atMs || !this.#parts.mayServeHttp(room.failedOverFrom ?? '')) continue;
      this.#failedOver.delete(room);
      room.failedOverFrom = undefined;
      this.review(room.digest);
    }
    for (const connection of this.#pending.keys()) {
      if (nowMs < (this.#pending.get(connection) ?? Infinity)) continue;
      this.#pending.delete(connection);
      this.#enter(connection, nowMs);
    }
    for (const [connection, atMs] of this.#closing) {
      if (nowMs < atMs) continue;
      this.#closing.delete(connection);
      counters.count('http_reconnects', 'cut');
      connection.cut();
    }
  }

  /**
   * Closes the connections whose session's requests have returned to a recovered instance. An instance that rejects
   * connections while it counts as healthy never recovers, so its clients do not reconnect in a loop.
   */
  #returnToSessions(): void {
    for (const [room, displaced] of this.#displaced) {
      const home = this.#parts.view().instances.get(displaced.home);
      if (home?.health !== undefined) displaced.hasFailed = true;
      else if (displaced.hasFailed && home?.status === 'ready')
        this.#close(room, displaced.connection, 'moved');
    }
  }

  /** Closes the rooms whose time to finish is over, and keeps those whose drain was cancelled. */
  #reviewFinishing(nowMs: number): void {
    if (this.#parts.isShuttingDown())
      this.#shutdownSinceMs = Math.min(this.#shutdownSinceMs, nowMs);
    for (const [room, { id, cause }] of this.#finishing) {
      const isCancelled = cause !== 'shutdown' && this.#exitCauseOf(room.instance) === undefined;
      if (isCancelled) this.#finishing.delete(room);
      else this.#closeInTurn(room, id, cause);
    }
  }

  #tick(): void {
    const nowMs = this.#parts.clock.now();
    this.#expire(nowMs);
    this.#returnToSessions();
    this.#reviewFinishing(nowMs);
    for (const [instance, known] of this.#instances) {
      // The requests have all moved at once, so a room that waited for its turn would be split meanwhile.
      if (this.isFailingOver(instance))
        for (const [id, room] of known.rooms) this.#close(room, id, 'ejected');
      const isDirect = this.#isDirect(instance);
      // A sidecar peer that has handed its server over waits for the connections that still lead through it.
      if (isDirect && !known.isDirect)
        for (const [id, room] of known.rooms) this.#closeInTurn(room, id, 'shutdown');
      known.isDirect = isDirect;
      const cause = this.#exitCauseOf(instance);
      if (cause !== known.exit?.cause) known.exit = cause && { cause, sinceMs: nowMs };
      this.#closeDueRooms(known, nowMs);
      if (known.rooms.size === 0) this.#instances.delete(instance);
    }
    const isBusy = this.#instances.size + this.#pending.size + this.#closing.size > 0;
    if (isBusy) this.#timer.noLaterThan(nowMs + connectionLimits.checkIntervalMs);
  }

  #isDirect(instance: string): boolean {
    const { view, mayServeHttp } = this.#parts;
    return view().instances.get(instance)?.isServer === true && mayServeHttp(instance);
  }

  #exitCauseOf(instance: string): ExitCause | undefined {
    const { view, mayServeHttp, isShuttingDown } = this.#parts;
    const { status = 'disabled', pool = defaultPool } = view().instances.get(instance) ?? {};
    if (status === 'disabled') return 'disabled';
    if (status !== 'draining') return isShuttingDown() ? 'shutdown' : undefined;
    // The clients of a pool's last HTTP server would have nowhere to go.
    const others = viewOfPool(view(), pool)?.ring.members ?? [];
    return others.some(({ name }) => mayServeHttp(name)) ? 'drain' : undefined;
  }

  #closeDueRooms({ rooms, exit }: InstanceRooms, nowMs: number): void {
    if (exit === undefined) return;
    const { cause, sinceMs } = exit;
    const spreadMs = this.#spreadMs(cause);
    for (const [id, room] of rooms) {
      // A room that has opened since its turn waits for the next round, so that no client reconnects in a tight loop.
      const turnMs = sinceMs + connectionLimits.drainDelayMs + room.place * spreadMs;
      const rounds = Math.max(0, Math.ceil((room.sinceMs - turnMs) / spreadMs));
      if (nowMs >= turnMs + rounds * spreadMs) this.#closeInTurn(room, id, cause);
    }
  }

  #closeInTurn(room: Room, id: KeyDigest | Connection, cause: ExitCause): void {
    const { instance, digest } = room;
    const { view, clock, counters, isShuttingDown, roomMoving, roomEmptied } = this.#parts;
    const isMoving = cause === 'drain' && !this.#mustStay(room);
    const isRelayEnding = isShuttingDown() && instance !== view().instance;
    if (cause === 'drain' && !isMoving && !isRelayEnding) return;
    const finishMs = this.#finishMs(room, cause);
    if (finishMs > 0) {
      // A shutdown waits only once, although the clients of endless streams may reconnect to this peer.
      const lastTurnMs =
        this.#shutdownSinceMs + connectionLimits.drainDelayMs + this.#spreadMs('drain');
      const untilMs = Math.min(clock.now(), lastTurnMs) + finishMs;
      const finishing = this.#finishing.getOrInsert(room, { id, cause, untilMs });
      if (clock.now() < finishing.untilMs) return;
      counters.count('http_reconnects', 'unfinished');
    }
    if (digest !== '') (isMoving ? roomMoving : roomEmptied)(instance, digest);
    this.#close(room, id, cause);
  }

  /** Returns the time that a room gets to finish its work. It is bounded, because an endless stream looks the same. */
  #finishMs(room: Room, cause: ExitCause): number {
    const { instance, digest, connections } = room;
    const { config, isRetiring } = this.#parts;
    const all = [...connections];
    if (!all.every(({ mayCarryResult }) => mayCarryResult === true)) return 0;
    if (cause === 'disabled') {
      // The routing keys and sessions of a disabled instance have moved, and their streams must follow.
      const hasMoved = digest !== '' || all.some(({ isSessionBound }) => isSessionBound);
      if (hasMoved || isRetiring?.(instance) !== true) return 0;
    }
    // The last room must still close in good order before a shutdown times out.
    const { drainDelayMs, closeMs } = connectionLimits;
    const spareMs = config.drainTimeoutMs - drainDelayMs - this.#spreadMs('drain') - closeMs;
    return Math.min(config.drainStreamsMs ?? this.#defaultFinishMs(room, cause), spareMs);
  }

  /** A shutdown does not wait for an endless stream, which would only delay it. */
  #defaultFinishMs({ instance, connections, sinceMs }: Room, cause: ExitCause): number {
    const { isShuttingDown, isRetiring, clock } = this.#parts;
    const delaysShutdown =
      cause === 'shutdown' || isShuttingDown() || isRetiring?.(instance) === true;
    const isEndless = [...connections].every(
      ({ endlessAfterMs = Infinity }) => clock.now() - sinceMs >= endlessAfterMs,
    );
    return delaysShutdown && isEndless ? 0 : connectionLimits.drainStreamsMs;
  }

  /** Returns the time over which rooms are closed. It ends before a peer that shuts down disables its instance. */
  #spreadMs(cause: ExitCause): number {
    const { drainQuietMs, drainTimeoutMs } = this.#parts.config;
    const { drainSpreadMs, disabledSpreadMs, spreadMsMin } = connectionLimits;
    const wantedMs = cause === 'disabled' ? disabledSpreadMs : drainSpreadMs;
    return Math.max(spreadMsMin, Math.min(wantedMs, drainQuietMs * 0.75, drainTimeoutMs / 2));
  }

  /** Returns whether calls or sessions would bring a room's clients back to the draining instance. */
  #mustStay({ instance, digest, connections }: Room): boolean {
    const holds = this.#parts.keyOverrides.holds.of(digest);
    if (holds.some((hold) => hold.basis === 'calls' && hold.instance === instance)) return true;
    return [...connections].some(({ isSessionBound }) => isSessionBound);
  }

  /** Releases the hold first, so that the other peers know of the release before the clients reconnect. */
  #close(room: Room, id: KeyDigest | Connection, reason: ExitCause | 'moved' | 'ejected'): void {
    const { clock, counters } = this.#parts;
    this.#remove(room, id);
    for (const connection of room.connections) {
      this.#closing.set(connection, clock.now() + connectionLimits.closeMs);
      if (connection.isPolled !== true) counters.count('http_reconnects', reason);
      connection.close(reason === 'ejected');
    }
  }

  #remove(room: Room, id: KeyDigest | Connection): void {
    const { instance, digest } = room;
    this.#instances.get(instance)?.rooms.delete(id);
    this.#failedOver.delete(room);
    this.#displaced.delete(room);
    this.#finishing.delete(room);
    if (digest !== '') this.#parts.roomChanged(instance, digest, undefined);
  }
}
