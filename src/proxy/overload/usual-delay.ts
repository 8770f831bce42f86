import { windowLimits } from './limits.ts';

const { queueMs, periodMs, periodSamples } = windowLimits;

/**
 * Learns how long an instance takes to respond when it has no queue, so that a distant server, or one that sends
 * nothing until the callee rings, is not mistaken for an overloaded one.
 */
export class UsualDelay {
  /** The least recent delay of a new session's first response; Infinity before the first one. */
  #leastMs = Infinity;
  /** The longest recent delay that was proven not to be queueing. */
  #workMs = 0;
  #periodLeastMs = Infinity;
  #periodEndMs = 0;
  #samples = 0;
  /** The latest delays, as a ring buffer. */
  readonly #latestMs = new Float64Array(windowLimits.confirmingSamples);
  #latest = 0;

  get leastMs(): number {
    return this.#leastMs;
  }

  /**
   * The delay that each of the latest sessions has had at least. One delay alone proves no work, because a datagram
   * that was lost and retransmitted looks the same.
   */
  get confirmedMs(): number {
    return Math.min(...this.#latestMs);
  }

  /** The delay above which a request that needs no lengthy work has been queued for too long. */
  get promptTargetMs(): number {
    return queueMs + Math.min(this.#leastMs, queueMs);
  }

  /** The delay above which any request has been queued for too long. Long delays also vary widely. */
  get targetMs(): number {
    const leastMs = this.#leastMs > queueMs ? 3 * this.#leastMs : this.#leastMs;
    return queueMs + Math.max(leastMs, 2 * this.#workMs);
  }

  /** Whether a response is late. Before the first sample, only a response that needed no work can be judged. */
  isExceededBy(delayMs: number, isPrompt: boolean): boolean {
    if (!isPrompt) return delayMs > this.targetMs;
    return delayMs > (this.#leastMs < Infinity ? this.promptTargetMs : queueMs);
  }

  /** Records the delay of a new session's first response. */
  sample(delayMs: number, nowMs: number, isTight: boolean): void {
    this.#leastMs = Math.min(this.#leastMs, delayMs);
    this.#periodLeastMs = Math.min(this.#periodLeastMs, delayMs);
    this.#latestMs[this.#latest++ % this.#latestMs.length] = delayMs;
    if (++this.#samples < periodSamples || nowMs < this.#periodEndMs) return;
    // A tight window keeps a standing queue, which must not become the usual delay. If the window never reached its
    // target, however, then the delay does not come from the load.
    if (!isTight || this.#periodLeastMs > 2 * this.targetMs) this.#leastMs = this.#periodLeastMs;
    this.#workMs *= 0.75;
    this.#periodLeastMs = Infinity;
    this.#periodEndMs = nowMs + periodMs;
    this.#samples = 0;
  }

  /**
   * Records the least recent delay that another peer has seen. It counts for the current period, because a coordinator's
   * own samples may all come from the queue that made the instance late.
   */
  reported(leastMs: number): void {
    this.#periodLeastMs = Math.min(this.#periodLeastMs, leastMs);
    this.#leastMs = Math.min(this.#leastMs, leastMs);
  }

  /** Records proof of a queue. A peer that has only seen the instance overloaded has learned that queue as usual. */
  queued(delayMs: number): void {
    this.#leastMs = this.#leastMs < Infinity ? Math.max(0, this.#leastMs - delayMs) : 0;
    this.#workMs = 0;
  }

  /** Records by how much a request was slower than a later one that overtook it. That time was not spent in a queue. */
  overtaken(delayMs: number): void {
    // The requests of different peers also change places by chance, but only by a little.
    if (delayMs > queueMs) this.#workMs = Math.max(this.#workMs, delayMs);
  }
}
