import { gossipLimits } from './limits.ts';

/**
 * A clock that excludes stalls of this process, such as a blocked event loop, SIGSTOP or a suspended machine. During a
 * stall, acks wait unread in the socket, so that time must not count against other members: every timer resumes with
 * the time that it had left. Late timers are also postponed once by a grace period in which queued packets can be read.
 * Variables named `outer…` hold the real monotonic time, which includes stalls.
 */
export class RunningTime {
  /** The total duration of this process's stalls: real monotonic time minus running time. */
  #lostMs = 0;
  #now: number;
  /** The running time at which the grace period after a stall ends. No timer runs before it. */
  #heldUntil = -Infinity;
  #isPutOff = false;

  constructor(outerNow: number) {
    this.#now = outerNow;
  }

  /** The current running time: monotonic time without the stalls of this process. It never decreases. */
  get now(): number {
    return this.#now;
  }

  /** Whether timers may run. They may not during the grace period after a stall, in which queued packets are read. */
  get mayRunTimers(): boolean {
    return this.#now >= this.#heldUntil;
  }

  /**
   * Advances to the real monotonic time `outerNow` and returns whether a stall was detected. `dueAt` is the running
   * time of the next timer.
   */
  advance(outerNow: number, dueAt: number | undefined): boolean {
    const wakeAt = Math.max(dueAt ?? Infinity, this.#heldUntil);
    // If the real time of the next timer has been reached, a rounding error must not leave the running time just short
    // of it.
    const least = outerNow >= wakeAt + this.#lostMs ? wakeAt : this.#now;
    const wanted = Math.max(this.#now, least, outerNow - this.#lostMs);
    const isLate = wanted - wakeAt > gossipLimits.timerLateMs;
    if (!isLate) this.#now = wanted;
    else if (this.#isPutOff) this.#now = Math.max(this.#now, wakeAt);
    else this.#putOff(wakeAt);
    this.#lostMs = outerNow - this.#now;
    return isLate;
  }

  /** Records that timers have run, so that the next stall gets a new grace period. */
  timersRan(): void {
    this.#isPutOff = false;
  }

  /**
   * Converts a timer's running time, which excludes stalls, into the real monotonic time at which the timer can run.
   */
  wakeAt(dueAt: number): number {
    return Math.max(dueAt, this.#heldUntil) + this.#lostMs;
  }

  #putOff(wakeAt: number): void {
    this.#isPutOff = true;
    this.#now = Math.max(this.#now, wakeAt - gossipLimits.timerLateMs);
    this.#heldUntil = this.#now + gossipLimits.timerLateMs;
  }
}
