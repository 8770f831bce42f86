import type { Counters } from '../../base/counters.ts';
import { SourceQuota, type Reservation } from '../../base/source-quota.ts';
import { mediaLimits } from '../../media/limits.ts';
import type { SipMessage } from '../../sip/index.ts';

/** Does the work for one message, and calls `done` with the step that passes the message on. */
export type Work = (done: (passOn: () => void) => void) => void;

interface Waiting {
  readonly message: SipMessage;
  readonly room: Reservation;
  readonly work: Work;
}

/** Keeps the messages of each call in order while one of them waits for an engine. Other calls do not wait. */
export class CallQueues {
  readonly #queues = new Map<string, Waiting[]>();
  readonly #quota = new SourceQuota(mediaLimits.waitingMax, mediaLimits.waitingBytesMax);
  readonly #counters: Counters;
  readonly #guard: (step: () => void) => void;

  /** @param guard runs a step, and catches its exceptions */
  constructor(counters: Counters, guard: (step: () => void) => void) {
    this.#counters = counters;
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
    if (queue.push({ message, room, work }) === 1) this.#runFirst(queue);
    return true;
  }

  #runFirst(queue: Waiting[]): void {
    const first = queue[0]!;
    const done = (passOn: () => void): void => {
      if (queue[0] !== first) return;
      this.#guard(passOn);
      this.#quota.release(queue.shift()!.room);
      if (queue.length === 0) this.#queues.delete(first.message.callId);
      else this.#runFirst(queue);
    };
    try {
      first.work(done);
    } catch (error) {
      // The exception costs only this message.
      done(() => {
        throw error;
      });
    }
  }
}
