import { concurrencyLimits as limits, wastedWorkLimits } from './http-limits.ts';
import type { Overload } from './wasted-work.ts';

/** The requests that were sent since the limit got its present size. */
interface Round {
  readonly sinceMs: number;
  ended: number;
  served: number;
  /** The sum of the response times of the served requests. */
  delaySumMs: number;
  /** Whether a request has had to wait. A limit that is not reached does not grow. */
  wasFull: boolean;
}

/**
 * Finds the number of requests that one peer may have at an overloaded HTTP server.
 *
 * The server is saturated and its work is useful at any concurrency between its number of workers and a queue that
 * outlasts its clients. The limit therefore only has to keep the response time near a target between those two. Peers
 * that share the server measure the same response time, so they need no messages.
 *
 * The limit begins at its smallest size, while the server drains the abandoned requests that it cannot tell from others.
 * From the first response on, each round scales it by the ratio of the target to the response time. If the smallest
 * size does not shorten the response time, then the cause is no queue but, for example, a slow dependency.
 */
export class ConcurrencyLimit {
  readonly patienceMs: number;
  readonly #servedPerMs: number;
  readonly #smallest: number;
  readonly #silenceMs: number;
  readonly #beganAtMs: number;
  readonly #lateMs: number;
  readonly #unqueuedMs: number;
  readonly #uselessMs: number;
  #size: number;
  #targetMs: number;
  /** The mean response time of the served requests of the previous round. */
  #delayMs: number;
  #isDraining = true;
  #round: Round;
  #fullAtMs: number;
  /** Whether a round has met the target. The size then jumps to what the earlier throughput needs (Little's law). */
  #hasGrown = false;
  /** The number by which responses outnumber losses among the requests from before the limit. */
  #earlierServed = 0;
  #missedRounds = 0;
  #verdict: 'calm' | 'useless' | undefined;

  constructor({ patienceMs, lateMs, servedPerMs }: Overload, nowMs: number) {
    this.#servedPerMs = servedPerMs;
    this.#silenceMs = Math.max(limits.silenceMs, limits.silenceFactor * patienceMs);
    this.patienceMs = this.#delayMs = patienceMs;
    this.#size = this.#smallest = Math.max(1, servedPerMs * patienceMs * limits.smallestShare);
    this.#lateMs = lateMs;
    this.#unqueuedMs = lateMs - wastedWorkLimits.toleranceMs;
    this.#uselessMs = Math.max(lateMs, patienceMs * limits.uselessShare);
    this.#targetMs = Math.min(this.#uselessMs, lateMs + patienceMs * limits.queueShare);
    this.#round = newRound(nowMs);
    this.#fullAtMs = this.#beganAtMs = nowMs;
  }

  get size(): number {
    return Math.round(this.#size);
  }

  /** Whether the server has yet to respond to a request that was sent under the limit. */
  get isDraining(): boolean {
    return this.#isDraining;
  }

  /** The longest wait at the peer after which a response can still be expected to reach its client. */
  get usefulWaitMs(): number {
    return this.patienceMs * (1 - limits.queueShare) - this.#targetMs;
  }

  /** Returns why the limit must end, if it must. */
  end(nowMs: number): 'calm' | 'useless' | undefined {
    if (this.#verdict !== undefined) return this.#verdict;
    // Other peers may keep the server full while this one has room, so the limit outlasts late responses.
    const isLate = this.#delayMs > this.#lateMs && nowMs - this.#round.sinceMs < limits.calmMs;
    const calmMs = this.#hasGrown && isLate ? limits.lateCalmMs : limits.calmMs;
    if (nowMs - this.#fullAtMs >= Math.max(calmMs, 2 * this.patienceMs)) return 'calm';
    const silentMs = this.#isDraining ? nowMs - this.#round.sinceMs : 0;
    return silentMs >= this.#silenceMs ? 'useless' : undefined;
  }

  /** Records that a request waits for the limit. */
  reached(nowMs: number): void {
    this.#fullAtMs = nowMs;
    this.#round.wasFull = true;
  }

  /** Records a request that was served or lost. */
  ended(sentAtMs: number, isServed: boolean, nowMs: number): void {
    const round = this.#round;
    if (sentAtMs < this.#beganAtMs) return this.#earlierEnded(isServed);
    // A timely response shows that the server has no queue, so the limit doubles in each response time, as in TCP's slow
    // start.
    if (isServed && round.wasFull && nowMs - sentAtMs <= this.#unqueuedMs) this.#size++;
    if (sentAtMs < round.sinceMs) return;
    if (!this.#isDraining) this.#count(round, sentAtMs, isServed, nowMs);
    else if (isServed) this.#drained(nowMs - sentAtMs, nowMs);
  }

  #drained(delayMs: number, nowMs: number): void {
    this.#isDraining = false;
    this.#round = newRound(nowMs);
    this.#delayMs = delayMs;
    // After a pause, a server need not earn its throughput back. A small size would be too coarse for that estimate.
    const formerSize = this.#servedPerMs * this.#lateMs;
    if (delayMs <= this.#unqueuedMs && formerSize > limits.roundRequestsMin)
      this.#size = Math.max(this.#size, formerSize);
  }

  #count(round: Round, sentAtMs: number, isServed: boolean, nowMs: number): void {
    // A client that leaves early may have waited at the peer, so it shows nothing about the server.
    if (!isServed && nowMs - sentAtMs <= this.#targetMs) return;
    if (isServed) {
      round.served++;
      round.delaySumMs += nowMs - sentAtMs;
    }
    if (++round.ended < Math.max(limits.roundRequestsMin, this.#size)) return;
    // Patient clients may still get their responses, after the others have left.
    if (round.served === 0 && nowMs - round.sinceMs < 2 * this.patienceMs) return;
    this.#review(round);
    this.#round = newRound(nowMs);
  }

  /** The first losses of a sudden delay precede its first responses, so only these show how many clients leave. */
  #earlierEnded(isServed: boolean): void {
    if (!this.#isDraining) return;
    this.#earlierServed += isServed ? 1 : -1;
    if (this.#earlierServed >= limits.earlierServedMin) this.#verdict = 'calm';
    // Patient clients are waiting, so more of them test the server at once.
    if (isServed) this.#size = Math.min(this.#size + 0.5, limits.testFactor * this.#smallest);
  }

  #review({ ended, served, delaySumMs, wasFull }: Round): void {
    if (served === 0) {
      this.#isDraining = true;
      if (this.#hasGrown) this.#size = Math.min(this.#size, this.#smallest);
      return;
    }
    const servedMs = delaySumMs / served;
    const hasFallen = servedMs < this.#delayMs * limits.effectShare;
    const hasRisen = servedMs * limits.effectShare > this.#delayMs;
    const delayMs = (delaySumMs + (ended - served) * Math.max(servedMs, this.patienceMs)) / ended;
    this.#delayMs = servedMs;
    const isSmall = this.#size <= (this.#hasGrown ? 1 : limits.testFactor) * this.#smallest;
    if (delayMs > this.#targetMs && isSmall) this.#missedTarget(delayMs, hasFallen);
    else this.#missedRounds = 0;
    const ratio = this.#targetMs / delayMs;
    if (ratio < 1) this.#size = Math.max(1, this.#size * Math.min(Math.max(ratio, 0.5), 0.9));
    else if (wasFull) this.#grow(ratio > limits.roomRatio && !hasRisen ? 2 : Math.min(ratio, 2));
  }

  #grow(factor: number): void {
    // The constant increase lets the limits of several peers converge, as it does for TCP connections.
    this.#size = this.#size * factor + 0.25;
    if (this.#hasGrown) return;
    this.#hasGrown = true;
    this.#size = Math.max(this.#size, this.#servedPerMs * this.#targetMs);
  }

  /** Raises a target that is out of reach, because the server has become slower or many peers share it. */
  #missedTarget(delayMs: number, hasFallen: boolean): void {
    // A limit that has worked is given up less readily, because one peer without a limit would swamp the server.
    if (this.#hasGrown && ++this.#missedRounds < limits.missedRoundsMin) return;
    const uselessMs = this.#hasGrown ? (this.#uselessMs + this.patienceMs) / 2 : this.#uselessMs;
    if (delayMs > uselessMs && !hasFallen) this.#verdict = 'useless';
    this.#targetMs = Math.min(uselessMs, limits.targetRaiseFactor * delayMs);
  }
}

function newRound(sinceMs: number): Round {
  return { sinceMs, ended: 0, served: 0, delaySumMs: 0, wasFull: false };
}
