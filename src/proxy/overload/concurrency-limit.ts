import { concurrencyLimits as limits } from './http-limits.ts';
import type { Overload } from './queue-growth.ts';

/**
 * Finds the number of requests that one peer may have at an overloaded HTTP server.
 *
 * The server is saturated and its work is useful at any concurrency between its number of workers and a queue that
 * outlasts its clients. The limit therefore only has to keep the response time near a target between those two. Peers
 * that share the server measure the same response time, so they need no messages.
 *
 * At first the server must *drain* the abandoned requests, which it cannot tell from others, so the limit is small until a
 * response is timely. Each round of responses then scales it by the ratio of the target to the response time. If that
 * does not work, the server drains again. A response time that a drain does not shorten is not caused by a queue, so the
 * target rises above it, and the limit is lifted if that target reaches the clients' patience.
 */
export class ConcurrencyLimit {
  readonly patienceMs: number;
  #size = 1;
  /** The size that applies after the present drain, or undefined if there is none. */
  #sizeAfterDrain: number | undefined;
  /** The response time of the server without a queue. */
  #baseMs: number;
  /** Only the requests that were sent since `sinceMs` show the effect of the present size. */
  #round = { sinceMs: 0, served: 0, delayMs: 0 };
  #missedRounds = 0;
  #allMissedRounds = 0;
  #fullAtMs: number;
  /** False while the limit rests on a stall alone. It then grows faster, ends sooner and lets requests wait longer. */
  hasQueue: boolean;
  /** The time of the latest response, or at first the time at which one is expected. */
  #servedAtMs: number;

  constructor({ patienceMs, usualMs, servedPerMs, backlogMs }: Overload, nowMs: number) {
    this.patienceMs = patienceMs;
    this.#baseMs = usualMs;
    this.hasQueue = backlogMs > 0;
    this.#fullAtMs = nowMs + this.#targetMs;
    this.#servedAtMs = nowMs + backlogMs;
    // The concurrency is the product of the throughput and the response time (Little's law).
    this.#drain(servedPerMs * this.#targetMs, nowMs);
  }

  get size(): number {
    return Math.round(this.#size);
  }

  /** The longest wait at the peer after which a response can still be expected to reach its client. */
  get usefulWaitMs(): number {
    return this.patienceMs * (1 - limits.freshShare) - this.#targetMs;
  }

  get #targetMs(): number {
    return Math.max(this.patienceMs * limits.targetShare, this.#baseMs * limits.differenceFactor);
  }

  /** Returns why the limit must end, if it must. */
  end(nowMs: number): 'calm' | 'useless' | undefined {
    const isSilent = nowMs - this.#servedAtMs >= Math.max(limits.silenceMs, 4 * this.patienceMs);
    if (isSilent || this.#targetMs >= this.patienceMs) return 'useless';
    const calmMs = Math.max(limits.calmMs, 2 * this.patienceMs);
    return nowMs - this.#fullAtMs >= (this.hasQueue ? calmMs : limits.stallCalmMs)
      ? 'calm'
      : undefined;
  }

  /** Records that a request waits for the limit. */
  reached(nowMs: number): void {
    this.#fullAtMs = nowMs;
  }

  /** Records the response to a request that is newer than all others with a response. */
  served(sentAtMs: number, nowMs: number): void {
    this.#servedAtMs = nowMs;
    if (this.#sizeAfterDrain !== undefined)
      return this.#servedInDrain(sentAtMs, this.#sizeAfterDrain, nowMs);
    const round = this.#round;
    if (sentAtMs < round.sinceMs) return;
    const delayMs = nowMs - sentAtMs;
    // Without a queue, the limit grows by half or doubles in each response time, much like TCP's slow start.
    if (delayMs <= 1.1 * this.#baseMs && this.#fullAtMs >= sentAtMs)
      this.#size += this.hasQueue ? 0.5 : 1;
    // The latest responses weigh most, because the first ones have met the queue of the previous size.
    round.delayMs += (delayMs - round.delayMs) / Math.min(++round.served, limits.roundResponsesMin);
    if (round.served >= limits.roundResponsesMin && nowMs - round.sinceMs >= 2 * round.delayMs)
      this.#review(nowMs);
  }

  /** Records that the server has not taken a request from its queue within the clients' patience. */
  lost(nowMs: number): void {
    if (this.#sizeAfterDrain === undefined && nowMs - this.#servedAtMs > this.patienceMs)
      this.#drain(this.#size / 4, nowMs);
  }

  #drain(sizeAfterDrain: number, nowMs: number): void {
    this.#resize(sizeAfterDrain / limits.drainDivisor, nowMs);
    this.#sizeAfterDrain = sizeAfterDrain;
    this.#missedRounds = 0;
  }

  #servedInDrain(sentAtMs: number, sizeAfterDrain: number, nowMs: number): void {
    // Patient clients are still being served, so more of them test the server at once.
    if (this.#size < sizeAfterDrain) this.#size++;
    if (sentAtMs < this.#round.sinceMs) return;
    const delayMs = nowMs - sentAtMs;
    const shorterMs = Math.min(delayMs, this.#round.delayMs);
    const longerMs = Math.max(delayMs, this.#round.delayMs);
    if (longerMs < shorterMs * limits.differenceFactor) this.#baseMs = shorterMs;
    if (delayMs <= this.#targetMs) this.#resize(sizeAfterDrain, nowMs);
    else this.#round = { sinceMs: nowMs, served: 0, delayMs };
  }

  #review(nowMs: number): void {
    const { delayMs, sinceMs } = this.#round;
    // If even a single request keeps missing the target, no queue of this peer is the cause.
    const isAlone = this.size === 1 && this.#missedRounds >= limits.missedRoundsMax;
    if (isAlone || delayMs < this.#baseMs) this.#baseMs = delayMs;
    const ratio = this.#targetMs / delayMs;
    this.#missedRounds = ratio < 1 ? this.#missedRounds + 1 : 0;
    if (ratio < 1 && ++this.#allMissedRounds > 1) this.hasQueue = true;
    if (ratio < 0.4 || this.#missedRounds > limits.missedRoundsMax) this.#drain(this.#size, nowMs);
    else if (ratio < 1) this.#resize(this.#size * Math.max(ratio * 0.9, 0.5), nowMs);
    else if (this.#fullAtMs < sinceMs) this.#resize(this.#size, nowMs);
    // The constant increase lets the limits of several peers converge, as it does for TCP connections.
    else this.#resize(this.#size * Math.min(ratio, 2) + 0.25, nowMs);
  }

  #resize(size: number, nowMs: number): void {
    this.#size = Math.max(1, size);
    this.#sizeAfterDrain = undefined;
    this.#round = { sinceMs: nowMs, served: 0, delayMs: 0 };
  }
}
