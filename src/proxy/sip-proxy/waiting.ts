import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { SourceQuota, type Reservation } from '../../base/source-quota.ts';
import { Timer } from '../../base/timer.ts';
import type { SipMessage } from '../../protocol/sip/index.ts';
import type { Arrival } from './arrival.ts';
import { waitLimits } from './limits.ts';
import type { OwnPresence } from '../../cluster/presence/index.ts';
import { branchOf } from './rewrite/branch.ts';

/*
 * The SIP messages that wait at this peer, for example for a media engine, a trunk's limits or a query to other peers.
 *
 * Each kind of wait has a queue, which outlives reloads. A queue consists of lines, usually one for each Call-ID. The
 * first message of a line waits for I/O, and the later ones follow it in order. Other lines are not held up. For all
 * kinds alike, this file drops retransmissions, bounds the queue, ends waits that time out, drops requests that have
 * become stale during a pause, and counts the messages for a shutdown.
 */

/** Something that messages wait for. The object identifies its queue, so declare it once, as a constant. */
export interface WaitKind {
  /** The reason under which `sip_drops` counts the messages of this kind, such as retransmissions. */
  readonly dropReason: string;
  /** The limits of the queue. Other sources find further room if one has reached them; see {@link SourceQuota}. */
  readonly messagesMax: number;
  readonly bytesMax?: number;
  /** Set if `messagesMax` applies to all sources together. */
  readonly isLimitTotal?: true;
  readonly messagesPerLineMax?: number;
  /** The time after which the first message of a line stops waiting. The default is `waitLimits.timeoutMs`. */
  readonly timeoutMs?: number;
}

/** A request or response in the pipeline. A message without an arrival, or with a sender, has a trusted source. */
export interface Waiter {
  readonly message: SipMessage;
  readonly arrival?: Arrival | undefined;
  readonly sender?: string | undefined;
  readonly renewReservation?: () => void;
}

/** Ends a wait, and runs `next` unless the message has become stale. Only the first call has an effect. */
export type Leave = (next: () => void) => void;

interface Entry {
  readonly waiter: Waiter;
  /** The room is undefined for a CANCEL that has found the queue full. */
  room: Reservation | undefined;
  /** Whether the pipeline has accepted the message, or a copy of it, after a pause of the process. */
  isAfterPause: boolean;
  /** The step after the timeout of a first message, or at the turn of a later one. */
  readonly next: () => void;
}

interface Line {
  /** The message that waits for I/O. It is undefined while the line advances. */
  first: Entry | undefined;
  dueMs: number;
  /** The later messages by {@link identityOf}, the oldest first. Few lines have any. */
  later: Map<string, Entry> | undefined;
  /** The message whose turn it is while the line advances. It keeps its room if it has to wait again. */
  leaving: Entry | undefined;
}

interface WaitingOptions extends Pick<Clock, 'now' | 'schedule'> {
  readonly peer: OwnPresence;
  readonly counters: Counters;
}

/** All queues of one peer. */
export class Waiting {
  readonly #options: WaitingOptions;
  readonly #host: QueueHost;
  readonly #queues = new Map<WaitKind, WaitQueue>();
  readonly #timer: Timer;
  #renewedMs = -Infinity;
  #tickDueMs = Infinity;

  /** @param guard runs a step, and catches its exceptions */
  constructor(options: WaitingOptions, guard: (step: () => void) => void) {
    this.#options = options;
    this.#timer = new Timer(options, () => this.#tick());
    this.#host = { options, guard, startTimer: (nowMs) => this.#startTimer(nowMs) };
  }

  /** Returns the Call-ID of each waiting message. */
  callIds(): string[] {
    return this.#waiters().map(({ message }) => message.callId);
  }

  /** Whether a message is the retransmission of one that waits at a stage. */
  hasCopyOf(message: SipMessage): boolean {
    const isIn = (queue: WaitQueue): boolean =>
      queue.has(message.callId) && queue.find(message.callId, identityOf(message)) !== undefined;
    return [...this.#queues.values()].some(isIn);
  }

  queueOf(kind: WaitKind): WaitQueue {
    const queue = this.#queues.get(kind) ?? new WaitQueue(kind, this.#host);
    this.#queues.set(kind, queue);
    return queue;
  }

  stop(): void {
    this.#timer.stop();
  }

  #waiters(): Waiter[] {
    return [...this.#queues.values()].flatMap((queue) => [...queue.waiters()]);
  }

  #startTimer(nowMs: number): void {
    if (this.#tickDueMs === Infinity)
      this.#timer.set((this.#tickDueMs = nowMs + waitLimits.tickMs));
  }

  #tick(): void {
    const nowMs = this.#options.now();
    // After a pause of this process, the awaited responses may be in its sockets.
    const wasPaused = nowMs - this.#tickDueMs > waitLimits.pauseMs;
    if (nowMs - this.#renewedMs >= waitLimits.renewalMs) {
      this.#renewedMs = nowMs;
      for (const { renewReservation } of this.#waiters())
        if (renewReservation) this.#host.guard(renewReservation);
    }
    this.#tickDueMs = Infinity;
    for (const queue of this.#queues.values()) {
      if (wasPaused) queue.restartTimeouts(nowMs);
      else queue.expire(nowMs);
    }
    if ([...this.#queues.values()].some(({ size }) => size > 0)) this.#startTimer(nowMs);
  }
}

interface QueueHost {
  readonly options: WaitingOptions;
  readonly guard: (step: () => void) => void;
  readonly startTimer: (nowMs: number) => void;
}

/** The messages that wait for one kind of thing. */
export class WaitQueue {
  size = 0;
  readonly #kind: WaitKind;
  readonly #host: QueueHost;
  readonly #quota: SourceQuota;
  readonly #timeoutMs: number;
  readonly #lines = new Map<string, Line>();

  constructor(kind: WaitKind, host: QueueHost) {
    this.#kind = kind;
    this.#host = host;
    this.#quota = new SourceQuota(kind.messagesMax, kind.bytesMax);
    this.#timeoutMs = kind.timeoutMs ?? waitLimits.timeoutMs;
  }

  /** Whether a message waits in a line, so that a later one must {@link follow} it. */
  has(name: string): boolean {
    return this.size > 0 && this.#lines.get(name)?.first !== undefined;
  }

  /** Looks a message up by {@link identityOf}, in a line that this queue {@link has}. */
  find(name: string, identity: string): Entry | undefined {
    const { first, later } = this.#lines.get(name)!;
    return identity === identityOf(first!.waiter.message) ? first : later?.get(identity);
  }

  /**
   * Makes a message the first of its line. Returns undefined if there is no room.
   * @param timedOut runs if the result has not been called in time
   */
  hold(name: string, waiter: Waiter, timedOut: () => void): Leave | undefined {
    const line = this.#lines.get(name) ?? emptyLine();
    if (line.first !== undefined) return undefined;
    const room = line.leaving?.room ?? this.#reserve(waiter);
    if (room === undefined) return undefined;
    if (line.leaving !== undefined) line.leaving.room = undefined;
    const entry = this.#entryOf(waiter, room, timedOut);
    const nowMs = this.#host.options.now();
    line.first = entry;
    line.dueMs = nowMs + this.#timeoutMs;
    this.#lines.set(name, line);
    this.size++;
    this.#host.startTimer(nowMs);
    return (next) => {
      if (line.first === entry) this.#advance(name, line, { ...entry, next });
    };
  }

  /**
   * Puts a message at the end of a line that this queue {@link has}, or drops it if it is a retransmission.
   * @param next runs at the message's turn
   * @returns false if there is no room
   */
  follow(name: string, waiter: Waiter, next: () => void): boolean {
    const line = this.#lines.get(name)!;
    const later = (line.later ??= new Map<string, Entry>());
    const { message } = waiter;
    const identity = identityOf(message);
    const original = this.find(name, identity);
    if (original !== undefined) {
      original.isAfterPause ||= this.#host.options.peer.isResuming();
      this.#host.options.counters.count('sip_drops', this.#kind.dropReason);
      return true;
    }
    const isLong = later.size + 1 >= (this.#kind.messagesPerLineMax ?? Infinity);
    const room = isLong ? undefined : this.#reserve(waiter);
    // A CANCEL that overtook its INVITE would leave the call ringing. The INVITE's room bounds such a CANCEL too.
    const invite =
      message.method === 'CANCEL' ? this.find(name, identityOf(message, 'INVITE')) : undefined;
    if (room === undefined && message.bytes.length > 2 * (invite?.waiter.message.bytes.length ?? 0))
      return false;
    later.set(identity, this.#entryOf(waiter, room, next));
    this.size++;
    return true;
  }

  expire(nowMs: number): void {
    for (const [name, line] of this.#lines)
      if (line.first !== undefined && line.dueMs <= nowMs) this.#advance(name, line, line.first);
  }

  restartTimeouts(nowMs: number): void {
    for (const line of this.#lines.values()) line.dueMs = nowMs + this.#timeoutMs;
  }

  *waiters(): Generator<Waiter> {
    for (const { first, later } of this.#lines.values()) {
      if (first !== undefined) yield first.waiter;
      for (const { waiter } of later?.values() ?? []) yield waiter;
    }
  }

  #entryOf(waiter: Waiter, room: Entry['room'], next: () => void): Entry {
    return { waiter, room, next, isAfterPause: this.#host.options.peer.isResuming() };
  }

  #reserve({ message, arrival, sender }: Waiter): Reservation | undefined {
    const { isLimitTotal, messagesMax } = this.#kind;
    if (isLimitTotal === true && this.#quota.count >= messagesMax) return undefined;
    const address = sender === undefined ? arrival?.address : undefined;
    return this.#quota.reserve(address, message.bytes.length);
  }

  /** Passes on the first message of a line, and then the later ones until one of them has to wait. */
  #advance(name: string, line: Line, first: Entry): void {
    // If a wait ends synchronously, the outer loop goes on, so that a long line does not overflow the stack.
    const outer = line.leaving;
    line.first = undefined;
    this.#passOn(line, first);
    line.leaving = outer;
    if (outer !== undefined) return;
    for (const [identity, entry] of line.later ?? []) {
      if (isBlocked(line)) break;
      line.later!.delete(identity);
      this.#passOn(line, entry);
    }
    line.leaving = undefined;
    if (!isBlocked(line)) this.#lines.delete(name);
  }

  #passOn(line: Line, entry: Entry): void {
    const { options, guard } = this.#host;
    this.size--;
    line.leaving = entry;
    if (isStale(entry, options)) options.counters.count('sip_drops', 'stood-still');
    else guard(entry.next);
    if (entry.room !== undefined) this.#quota.release(entry.room);
  }
}

function emptyLine(): Line {
  return { first: undefined, dueMs: Infinity, later: undefined, leaving: undefined };
}

function isBlocked({ first }: Line): boolean {
  return first !== undefined;
}

/**
 * Returns a value that is equal for a message and its retransmissions. The branch tells the forks of a request apart (RFC
 * 3261 section 17.2.3). One transaction can have many responses, even with the same status, so their bytes count.
 */
function identityOf(message: SipMessage, method = message.method): string {
  if (!message.isRequest) return message.bytes.toString('latin1');
  return `${method} ${branchOf(message)} ${message.toTag ?? ''}`;
}

/** Whether a request has waited during a pause, in which other peers may have served its retransmissions. */
function isStale({ waiter, isAfterPause }: Entry, options: WaitingOptions): boolean {
  const isRepeated = waiter.message.isRequest && waiter.arrival?.transport === 'UDP';
  return isRepeated && !isAfterPause && options.peer.isResumingInCluster();
}
