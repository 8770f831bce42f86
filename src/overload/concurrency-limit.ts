import { concurrencyLimits as limits, wastedWorkLimits } from './http-limits.ts';
import type { Overload } from './wasted-work.ts';

/** The requests that were sent since the limit got its present size. */
interface Round {
  sinceMs: number;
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
 * Once the server responds, the limit is in one of two states, and returns to the other if the evidence changes:
 *
 * - With evidence of a queue, each round scales the limit by the ratio of the target to the response time.
 * - Without it, as after a pause or with a slow dependency, the limit is open: it grows until no request waits.
 */
export class ConcurrencyLimit {
  readonly patienceMs: number;
  readonly #servedPerMs: number;
  readonly #smallest: number;
  readonly #lateMs: number;
  readonly #uselessMs: number;
  readonly #firstTargetMs: number;
  #size: number;
  #targetMs: number;
  /** The mean response time of the served requests of the previous round, and the lowest one since the limit opened. */
  #delayMs: number;
  #lowestMs = Infinity;
  #isDraining = true;
  #hasQueue: boolean;
  #round: Round;
  #fullAtMs: number;
  #servedAtMs = -Infinity;
  /** Whether a round has met the target. The size then jumps to what the earlier throughput needs (Little's law). */
  #hasGrown = false;
  #missedRounds = 0;

  constructor({ patienceMs, lateMs, servedPerMs, hasQueue }: Overload, nowMs: number) {
    this.#servedPerMs = servedPerMs;
    this.#hasQueue = hasQueue;
    this.patienceMs = this.#delayMs = patienceMs;
    this.#size = this.#smallest = Math.max(1, servedPerMs * patienceMs * limits.smallestShare);
    this.#lateMs = lateMs;
    this.#uselessMs = Math.max(lateMs, patienceMs * limits.uselessShare);
    this.#firstTargetMs = Math.min(this.#uselessMs, lateMs + patienceMs * limits.queueShare);
    this.#targetMs = this.#firstTargetMs;
    this.#round = newRound(nowMs);
    this.#fullAtMs = nowMs;
  }

  get size(): number {
    return Math.round(this.#size);
  }

  /** Whether the server has yet to show that it responds again. */
  get isDraining(): boolean {
    return this.#isDraining;
  }

  /** The longest wait at the peer after which a response can still be expected to reach its client. */
  get usefulWaitMs(): number {
    return this.patienceMs * (1 - limits.queueShare) - this.#targetMs;
  }

  /** Returns why the limit must end, if it must. */
  end(nowMs: number): 'calm' | 'useless' | undefined {
    const roundMs = nowMs - this.#round.sinceMs;
    const silenceMs = Math.max(limits.silenceMs, limits.silenceFactor * this.patienceMs);
    if (this.#isDraining && roundMs >= silenceMs) return 'useless';
    // Other peers may keep the server full while this one has room, so the limit outlasts late responses.
    const isLate = this.#delayMs > this.#lateMs && roundMs < limits.calmMs;
    const calmMs = this.#hasGrown && isLate ? limits.lateCalmMs : limits.calmMs;
    const openMs = this.#hasQueue || this.#isDraining ? 0 : limits.openDelays * this.#delayMs;
    if (nowMs - this.#fullAtMs < Math.max(calmMs, 2 * this.patienceMs, openMs)) return undefined;
    return openMs > 0 && this.#delayMs > this.#uselessMs ? 'useless' : 'calm';
  }

  /** Records that a request waits for the limit. */
  reached(nowMs: number): void {
    this.#fullAtMs = nowMs;
    this.#round.wasFull = true;
  }

  /** Records a request that was served or lost. */
  ended(sentAtMs: number, isServed: boolean, nowMs: number): void {
    const round = this.#round;
    const delayMs = nowMs - sentAtMs;
    if (isServed) this.#servedAtMs = nowMs;
    // A timely response shows that the server has no queue, so the limit doubles in each response time, as in TCP's slow
    // start.
    const isTimely = isServed && delayMs <= this.#lateMs - wastedWorkLimits.toleranceMs;
    if (isTimely && round.wasFull) this.#size++;
    if (this.#isDraining) return isServed ? this.#drainServed(sentAtMs, nowMs) : undefined;
    if (sentAtMs < round.sinceMs) return;
    if (this.#hasQueue) this.#count(round, delayMs, isServed, nowMs);
    else if (isServed) this.#openServed(round, sentAtMs, nowMs);
    else if (nowMs - this.#servedAtMs >= 2 * Math.max(this.patienceMs, this.#delayMs))
      this.#drain(nowMs);
  }

  #drain(nowMs: number): void {
    this.#isDraining = true;
    // Silence after late responses is a queue that has outgrown the clients. After timely ones it is another pause.
    this.#hasQueue ||= this.#delayMs > this.#lateMs;
    this.#size = Math.min(this.#size, this.#smallest);
    this.#round = newRound(nowMs);
  }

  #drainServed(sentAtMs: number, nowMs: number): void {
    // Patient clients are waiting, so more of them test the server at once.
    if (this.#size < limits.testFactor * this.#smallest) this.#size += 0.5;
    if (this.#hasQueue && sentAtMs < this.#round.sinceMs) return;
    this.#isDraining = false;
    this.#delayMs = nowMs - sentAtMs;
    if (this.#hasQueue) this.#round = newRound(nowMs);
    else this.#open(nowMs);
  }

  /** Restores the former throughput at once. If the server has a queue after all, it gets little more than it can clear. */
  #open(nowMs: number): void {
    const neededMs = this.#delayMs > this.patienceMs ? Infinity : limits.openFactor * this.#lateMs;
    const spanMs = Math.min(neededMs, limits.openShare * this.patienceMs);
    this.#size = Math.max(this.#size, this.#servedPerMs * spanMs);
    this.#hasQueue = false;
    this.#lowestMs = Infinity;
    this.#round = newRound(nowMs);
  }

  /** Looks for a queue. Without one, the response time depends neither on the drain nor on the number of requests. */
  #openServed(round: Round, sentAtMs: number, nowMs: number): void {
    if (round.wasFull) this.#size += limits.openGrowth;
    // A request that a later one has overtaken was not delayed by a queue, so it does not count.
    round.sinceMs = sentAtMs;
    round.delaySumMs += nowMs - sentAtMs;
    if (++round.served < limits.roundRequestsMin) return;
    const delayMs = round.delaySumMs / round.served;
    const hasFallen = this.#lowestMs === Infinity && delayMs < this.#delayMs * limits.effectShare;
    const hasRisen = delayMs > Math.max(this.#targetMs, this.#lowestMs * limits.riseFactor);
    // The end of a pause also shortens the response time, but does not leave it beyond the clients' patience.
    this.#hasQueue = hasRisen || (hasFallen && delayMs > this.patienceMs);
    this.#lowestMs = Math.min(this.#lowestMs, delayMs);
    this.#delayMs = delayMs;
    if (this.#hasQueue) this.#drain(nowMs);
    else this.#round = newRound(sentAtMs);
  }

  #count(round: Round, delayMs: number, isServed: boolean, nowMs: number): void {
    // A client that leaves early may have waited at the peer, so it shows nothing about the server.
    if (!isServed && delayMs <= this.#targetMs) return;
    // If the drain had emptied a queue, the first request after it would not take as long as before.
    const isFirst = !this.#hasGrown && round.ended === 0 && this.#delayMs > this.#targetMs;
    const sameMs = isServed ? this.#delayMs * limits.effectShare : this.#uselessMs;
    if (isFirst && delayMs > sameMs) return this.#open(nowMs);
    if (isServed) {
      round.served++;
      round.delaySumMs += delayMs;
    }
    if (++round.ended < Math.max(limits.roundRequestsMin, this.#size)) return;
    if (round.served > 0) this.#review(round, nowMs);
    // Patient clients may still get their responses, after the others have left.
    else if (nowMs - round.sinceMs >= 2 * this.patienceMs) this.#drain(nowMs);
  }

  #review({ ended, served, delaySumMs, wasFull }: Round, nowMs: number): void {
    const servedMs = delaySumMs / served;
    const hasFallen = servedMs < this.#delayMs * limits.effectShare;
    const hasRisen = servedMs * limits.effectShare > this.#delayMs;
    const delayMs = (delaySumMs + (ended - served) * Math.max(servedMs, this.patienceMs)) / ended;
    this.#delayMs = servedMs;
    this.#round = newRound(nowMs);
    const isSmall = this.#size <= (this.#hasGrown ? 1 : limits.testFactor) * this.#smallest;
    this.#missedRounds = delayMs > this.#targetMs && isSmall ? this.#missedRounds + 1 : 0;
    // A limit that has worked is given up less readily, because one peer without a limit would swamp the server.
    const isOutOfReach = this.#missedRounds >= (this.#hasGrown ? limits.missedRoundsMin : 1);
    const uselessMs = this.#hasGrown ? (this.#uselessMs + this.patienceMs) / 2 : this.#uselessMs;
    if (isOutOfReach && delayMs > uselessMs && !hasFallen) return this.#open(nowMs);
    // The target rises if the server has become slower or many peers share it. It also falls again, because a peer with
    // a higher target keeps a queue at the server that forces the other peers to raise theirs.
    const reachableMs = Math.max(this.#firstTargetMs, limits.targetRaiseFactor * delayMs);
    this.#targetMs = Math.min(isOutOfReach ? uselessMs : this.#targetMs, reachableMs);
    this.#scale(this.#targetMs / delayMs, wasFull, hasRisen);
  }

  #scale(ratio: number, wasFull: boolean, hasRisen: boolean): void {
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
}

function newRound(sinceMs: number): Round {
  return { sinceMs, ended: 0, served: 0, delaySumMs: 0, wasFull: false };
}
