import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { SourceQuota, type Reservation } from '../../base/source-quota.ts';
import { Timer } from '../../base/timer.ts';
import { mediaLimits } from '../../media/limits.ts';
import type { SipMessage } from '../../sip/index.ts';

/** Does the work for one message, and calls `done` with the step that passes the message on. */
export type Work = (done: (passOn: () => void) => void) => void;

interface Waiting {
  readonly message: SipMessage;
  readonly room: Reservation;
  readonly work: Work;
  /** Whether the work was already running at the previous sweep. */
  isOld?: boolean;
}

/** Keeps the messages of each call in order while one of them waits for an engine. Other calls do not wait. */
export class CallQueues {
  readonly #queues = new Map<string, Waiting[]>();
  readonly #quota = new SourceQuota(mediaLimits.waitingMax, mediaLimits.waitingBytesMax);
  readonly #counters: Counters;
  readonly #now: () => number;
  readonly #timer: Timer;
  readonly #guard: (step: () => void) => void;

  /** @param guard runs a step, and catches its exceptions */
  constructor(clock: Clock, counters: Counters, guard: (step: () => void) => void) {
    this.#counters = counters;
    this.#now = clock.now;
    this.#timer = new Timer(clock, () => this.#sweep());
    this.#guard = guard;
  }

  get size(): number {
    return this.#quota.count;
  }

  has({ callId }: SipMessage): boolean {
    return this.#queues.size > 0 && this.#queues.has(callId);
  }

  /**
   * Queues the work for a message, unless a copy of the message is waiting.
   *
   * @param address the source that is charged for the message, unless it is trusted
   * @returns false if there is no room
   */
  add(message: SipMessage, address: string | undefined, work: Work): boolean {
    const queue = this.#queues.get(message.callId) ?? [];
    if (queue.some((waiting) => waiting.message.bytes.equals(message.bytes))) {
      this.#counters.count('sip_drops', 'waiting-for-media');
      return true;
    }
    const room =
      queue.length < mediaLimits.waitingPerCallMax
        ? this.#quota.reserve(address, message.bytes.length)
        : undefined;
    if (room === undefined) {
      this.#counters.count('media_limits', 'waiting');
      return false;
    }
    this.#queues.set(message.callId, queue);
    this.#timer.noLaterThan(this.#now() + mediaLimits.sweepMs);
    if (queue.push({ message, room, work }) === 1) this.#runFirst(queue);
    return true;
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Every command has a timeout, so only an exception leaves work unfinished. That must not hold back the call's BYE. */
  #sweep(): void {
    for (const queue of [...this.#queues.values()]) {
      if (queue[0]!.isOld === true) {
        this.#counters.count('sip_drops', 'waiting-for-media');
        this.#advance(queue);
      } else queue[0]!.isOld = true;
    }
    if (this.size > 0) this.#timer.noLaterThan(this.#now() + mediaLimits.sweepMs);
  }

  #advance(queue: Waiting[]): void {
    const { room, message } = queue.shift()!;
    this.#quota.release(room);
    if (queue.length === 0) this.#queues.delete(message.callId);
    else this.#runFirst(queue);
  }

  #runFirst(queue: Waiting[]): void {
    const first = queue[0]!;
    const done = (passOn: () => void): void => {
      if (queue[0] !== first) return;
      this.#guard(passOn);
      this.#advance(queue);
    };
    this.#guard(() => first.work(done));
  }
}
