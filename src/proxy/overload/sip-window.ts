import { fullness, openGate, type Gate } from '../../cluster/gate.ts';
import { windowLimits } from './limits.ts';
import { UsualDelay } from './usual-delay.ts';

/*
 * Overload control for one instance (window-based control, RFC 6357).
 *
 * The window holds the requests that have had no response of any kind, oldest first. A response clears its request and
 * all earlier ones, because queues are first in, first out. A lost datagram therefore occupies no place for long.
 *
 * While responses are timely, the window is open and admits everything. When they are late it becomes tight: as many
 * requests may wait as the instance clears within the target delay (Little's law). Delay alone rejects nothing: sessions
 * without room wait at their peer (admission-queue.ts), until they have arrived in excess for so long that the instance
 * will not catch up.
 *
 * A 503 usually concerns one callee, and changes nothing. Only an instance that rejects sessions after queueing them
 * gets a shorter target delay, and one that rejects every session gets a pause after each rejection.
 *
 * Every request is entered with `sent`, but only new sessions must pass the `gate`. All times are monotonic, in ms.
 */

/** What a first response says about its request. */
export interface ResponseKind {
  /** Whether the request started a session. */
  readonly isInitial: boolean;
  /** Whether the instance sends this response without lengthy work, so that a delay proves a queue. */
  readonly isPrompt: boolean;
  readonly isRejection?: boolean;
}

const { queueMs, queueMsMin, burstMs, holdMs, requestsMax } = windowLimits;
const none: readonly string[] = [];

/** The unanswered requests at one instance. */
export class Window {
  readonly usual = new UsualDelay();
  readonly #ownLagMs: () => number;
  /** A growing ring buffer, indexed by ticket. An entry holds the request's send time, and later the time of its clearing. */
  #timesMs = new Float64Array(16);
  #oldest = 0;
  #next = 0;
  /** Sums that decay with a time constant of 1 s. `#busyMs` is the time in which a request was waiting. */
  #cleared = 0;
  #busyMs = 0;
  #admitted = 0;
  #turnedAway = 0;
  #served = 0;
  #decayedAtMs = 0;
  #clearedAtMs = -Infinity;
  #lastDelayMs = 0;
  #lastDelayAtMs = -Infinity;
  /** The delay of the latest first response that was no rejection. */
  #servedDelayMs = 0;
  #lateAtMs = -Infinity;
  #lateInRow = 0;
  #tightUntilMs = -Infinity;
  #tightSinceMs = -Infinity;
  /** The period in which sessions have arrived in excess. `limitedMs` is its first timely response to a session. */
  readonly #excess = { firstMs: -Infinity, lastMs: -Infinity, limitedMs: Infinity };
  #lastingUntilMs = -Infinity;
  /** The send time of the request that was cleared last. */
  #clearedSentAtMs = -Infinity;
  /** A request that entered a tight window with at most one request ahead of it, and so tests the limit. */
  #unqueuedTicket = -1;
  #isLimitedElsewhere = false;
  /** The queueing delay that a tight window aims at. */
  #queueMs: number = queueMs;
  #rejectedShare = 0;
  #rejectionsInRow = 0;
  #acceptedAtMs = -Infinity;
  #rejectedAtMs = -Infinity;
  #pausedUntilMs = -Infinity;
  readonly #recentKeys: string[] = [];
  #hotKeys: readonly string[] | undefined = none;

  /** @param ownLagMs returns for how long a response may have waited for this process to read it */
  constructor(ownLagMs: () => number = () => 0) {
    this.#ownLagMs = ownLagMs;
  }

  /** The number of requests without a response. */
  waiting(nowMs: number): number {
    const { targetMs } = this.usual;
    const leastMs = windowLimits.lostMs + (targetMs < Infinity ? targetMs : 0);
    // An instance with a long queue keeps responding. Otherwise the last delay was that of an outage.
    const lostMs = leastMs + (nowMs - this.#lastDelayAtMs < leastMs ? this.#lastDelayMs : 0);
    while (this.#oldestAgeMs(nowMs) > lostMs) this.#oldest++;
    return this.#next - this.#oldest;
  }

  /** Whether neither a request nor any later one has had a response. */
  isWaiting(ticket: number): boolean {
    return ticket >= this.#oldest;
  }

  /**
   * Returns for how long a request has waited in the instance's queue. Call it before {@link responded}. A late 503 may
   * have come from a carrier, so its delay counts only as far as the requests that the instance serves are late too.
   */
  queuedMs(ticket: number, delayMs: number, { isPrompt }: ResponseKind): number {
    if (!this.isWaiting(ticket)) return 0;
    if (isPrompt) return delayMs - this.usual.leastMs;
    return Math.min(delayMs, this.#servedDelayMs) - (this.usual.targetMs - queueMs);
  }

  /** Returns which new sessions may be sent now. */
  gate(nowMs: number): Gate {
    if (this.#hasQueue(nowMs)) this.#hold(nowMs);
    if (nowMs >= this.#tightUntilMs) return openGate;
    const targetMs = this.usual.targetMs < Infinity ? this.usual.targetMs : queueMs;
    const size = Math.max(2, Math.round(this.#clearedIn(targetMs - queueMs + this.#queueMs)));
    const isPaused = nowMs < this.#pausedUntilMs;
    const filled = fullnessOf(this.waiting(nowMs), size);
    // The admission queues keep the instance busy until they are empty. An open window would release them all at once.
    if (filled >= fullness.halfFull && this.#isSaturated(nowMs)) this.#hold(nowMs);
    return {
      size,
      fullness: isPaused ? Math.max(filled, fullness.full) : filled,
      hotKeys: isPaused ? none : (this.#hotKeys ??= hotAmong(this.#recentKeys)),
      isRejectingAll: isPaused,
      ...(nowMs >= this.#lastingUntilMs && { isBurst: true }),
    };
  }

  /** Whether the instance shows a first sign of overload. One peer of many sees too few requests to be sure. */
  isLate(nowMs: number): boolean {
    if (nowMs < this.#tightUntilMs || this.#oldestAgeMs(nowMs) > this.usual.targetMs) return true;
    return this.#lateAtMs === nowMs;
  }

  /** Whether the instance has accepted a new session within the last second. */
  hasAccepted(nowMs: number): boolean {
    return nowMs - this.#acceptedAtMs < 1_000;
  }

  /** Whether the instance has rejected a new session within `holdMs`. */
  hasRejected(nowMs: number): boolean {
    return nowMs - this.#rejectedAtMs < holdMs;
  }

  /** Enters a request, and returns its ticket for {@link responded}. Do not enter retransmissions. */
  sent(nowMs: number): number {
    if (this.#next - this.#oldest === this.#timesMs.length) this.#makeRoom();
    this.#timesMs[this.#next % this.#timesMs.length] = nowMs;
    const isTest = nowMs < this.#tightUntilMs && !this.isWaiting(this.#unqueuedTicket);
    if (isTest && this.#isDrained) this.#unqueuedTicket = this.#next;
    return this.#next++;
  }

  /** Records that a new session has passed the gate. Sessions need not be recorded while the instance is timely. */
  admitted(key: string, nowMs: number): void {
    this.#decay(nowMs);
    this.#admitted++;
    if (this.#recentKeys.push(key) > windowLimits.recentKeys) this.#recentKeys.shift();
    this.#hotKeys = undefined;
  }

  /** Records sessions that found no room. The window stays tight while they are more than random bursts explain. */
  turnedAway(count: number, nowMs: number): void {
    this.#decay(nowMs);
    this.#turnedAway += count;
    if (nowMs >= this.#tightUntilMs) return;
    // While the instance works off its own queue, it serves more sessions than are admitted.
    const passed = Math.min(this.#admitted, this.#served);
    const surplus = this.#turnedAway - (this.#served - passed);
    if (surplus <= 1 + passed * windowLimits.turnedAwayRatioMin) return;
    this.#hold(nowMs);
    this.#exceeded(nowMs);
  }

  /** Records the first response to a request, of any status. */
  responded(ticket: number, sentAtMs: number, nowMs: number, kind: ResponseKind): void {
    const delayMs = this.#atInstanceMs(nowMs - sentAtMs);
    const { usual } = this;
    const isLimited = nowMs < this.#tightUntilMs || this.#isLimitedElsewhere;
    const isLate = usual.isExceededBy(delayMs, kind.isPrompt);
    if (kind.isRejection !== true) this.#servedDelayMs = delayMs;
    if (kind.isInitial) {
      usual.sample(delayMs, nowMs, isLimited);
      if (isLimited) this.#judgeLimit(ticket, delayMs, nowMs, kind);
    }
    if (ticket >= this.#oldest) this.#clear(ticket, sentAtMs, nowMs);
    else if (!kind.isPrompt) {
      if (!this.#isTie(ticket, nowMs))
        this.#worked(this.#overtakenMs(sentAtMs, delayMs, isLimited), nowMs);
      return;
    } else if (delayMs < windowLimits.lostMs) return;
    this.#lastDelayMs = delayMs;
    this.#lastDelayAtMs = nowMs;
    if (isLate) this.#lateAtMs = nowMs;
    if (kind.isPrompt) this.#judgePrompt(delayMs, nowMs);
  }

  /** Records that the instance has accepted a new session. An authentication challenge is no acceptance. */
  accepted(nowMs: number): void {
    this.#acceptedAtMs = nowMs;
    this.#endPause();
    this.#rejectedShare *= 7 / 8;
  }

  /**
   * Records that the instance has rejected a new session as unavailable, for example with 503.
   * @param queuedMs the time that this session provably spent in the instance's queue
   */
  rejected(queuedMs: number, nowMs: number): void {
    this.#rejectedAtMs = nowMs;
    if (queuedMs <= 2 * queueMsMin) return this.#rejectedWithoutQueue(nowMs);
    // A queued rejection proves overload. A pause would prolong that, because calls then pass the window as a last resort.
    this.#endPause();
    this.#decay(nowMs);
    this.#cleared = Math.max(0, this.#cleared - 1);
    this.#served = Math.max(0, this.#served - 1);
    this.#rejectedShare += (1 - this.#rejectedShare) / 8;
    if (this.#rejectedShare >= windowLimits.rejectedShareMax) this.#hold(nowMs);
    // The instance tolerates less queueing than this. Emergency calls need the queue to stay well below its limit.
    const tolerableMs = Math.max(queueMsMin, queuedMs / 2.5);
    if (nowMs < this.#tightUntilMs) this.#queueMs = Math.min(this.#queueMs, tolerableMs);
  }

  /** Records whether another peer's window limits the instance, and therefore keeps a standing queue there. */
  limitedElsewhere(isLimited: boolean): void {
    this.#isLimitedElsewhere = isLimited;
  }

  /** Prepares for the requests of all peers, by assuming that each peer has had as many cleared as this one. */
  widen(peerCount: number, nowMs: number): void {
    this.#decay(nowMs);
    this.#cleared *= Math.max(1, (peerCount * this.#busyMs) / 1_000);
  }

  #rejectedWithoutQueue(nowMs: number): void {
    const isInRow = ++this.#rejectionsInRow >= windowLimits.rejectionsInRowMin;
    if (!isInRow || nowMs - this.#acceptedAtMs <= holdMs) return;
    this.#hold(nowMs);
    this.#pausedUntilMs = nowMs + windowLimits.pauseMs;
  }

  #endPause(): void {
    this.#rejectionsInRow = 0;
    this.#pausedUntilMs = -Infinity;
  }

  #isSaturated(nowMs: number): boolean {
    return (
      this.#busyMs > windowLimits.saturatedShare * 1_000 && nowMs - this.#clearedAtMs < queueMs
    );
  }

  /** Whether at most one request waits. A coordinator also needs proof that the requests it never saw are gone. */
  get #isDrained(): boolean {
    return this.#next - this.#oldest <= 1 && this.#clearedSentAtMs >= this.#tightSinceMs - queueMs;
  }

  /** Records an excess of sessions. It is lasting overload if it goes on although the limit has removed the delay. */
  #exceeded(nowMs: number): void {
    const { excessMsMin, excessGapMs } = windowLimits;
    const excess = this.#excess;
    const isLasting = nowMs < this.#lastingUntilMs;
    if (!isLasting && nowMs - excess.lastMs > excessGapMs) {
      excess.firstMs = nowMs;
      excess.limitedMs = Infinity;
    }
    excess.lastMs = nowMs;
    const isLong = nowMs - excess.firstMs >= excessMsMin && nowMs - excess.limitedMs >= excessGapMs;
    if (isLong) this.#lastingUntilMs = nowMs + holdMs;
  }

  /** Checks by a session's first response whether the limit removes the delay. */
  #judgeLimit(ticket: number, delayMs: number, nowMs: number, kind: ResponseKind): void {
    this.#decay(nowMs);
    this.#served++;
    const { targetMs } = this.usual;
    if (delayMs <= targetMs + burstMs)
      this.#excess.limitedMs = Math.min(this.#excess.limitedMs, nowMs);
    // A request that was overtaken and then rejected has probably queued behind the requests of another peer.
    if (kind.isRejection === true && !this.isWaiting(ticket)) return;
    // The one request ahead can have taken half of the time.
    if (ticket === this.#unqueuedTicket && !kind.isPrompt && delayMs > targetMs)
      this.#worked(this.usual.confirmedMs / 2, nowMs);
  }

  /** Returns the work that a request has probably needed, because a later one has overtaken it or it was taken for lost. */
  #overtakenMs(sentAtMs: number, delayMs: number, isLimited: boolean): number {
    const { leastMs, confirmedMs } = this.usual;
    // Requests that several peers send at one time reach the instance in any order, and then wait for each other.
    const laterMs = this.#clearedSentAtMs - sentAtMs;
    const workMs = Math.min(delayMs - this.#lastDelayMs, laterMs < 0 ? Infinity : laterMs);
    if (!isLimited && leastMs > queueMs) return workMs;
    // A lost datagram looks like work too, and must not hide the queue of a fast or limited instance.
    const hasQueue = this.#lastDelayMs > leastMs + queueMs / 2;
    return hasQueue ? 0 : Math.min(workMs, confirmedMs - this.#lastDelayMs);
  }

  /**
   * Whether a request was overtaken so narrowly that it proves no work. A cheap request leaves the queue right behind the
   * one that it has waited for, and their responses may change places on their way through different peers.
   */
  #isTie(ticket: number, nowMs: number): boolean {
    const { length } = this.#timesMs;
    return this.#next - ticket <= length && nowMs - this.#timesMs[ticket % length]! <= queueMs;
  }

  /** Records a delay that was no queueing. If that explains why the instance seemed late, the window opens. */
  #worked(delayMs: number, nowMs: number): void {
    const beforeMs = this.usual.targetMs;
    this.usual.overtaken(delayMs);
    if (this.usual.targetMs <= beforeMs + queueMs || nowMs < this.#lastingUntilMs) return;
    this.#tightUntilMs = this.#excess.lastMs = -Infinity;
  }

  /** Two very late responses that needed no work prove a queue, however few requests of this peer are waiting. */
  #judgePrompt(delayMs: number, nowMs: number): void {
    const { usual } = this;
    this.#lateInRow = delayMs > usual.promptTargetMs + burstMs ? this.#lateInRow + 1 : 0;
    if (this.#lateInRow < 2) return;
    if (usual.targetMs > usual.promptTargetMs) usual.queued(delayMs);
    this.#hold(nowMs);
  }

  /** Whether the waiting requests are more than a random burst: too old, or too many to be cleared in time. */
  #hasQueue(nowMs: number): boolean {
    const { targetMs } = this.usual;
    // In a flood, each further moment of tolerance adds a multiple of itself to the queue.
    if (this.#oldestAgeMs(nowMs) <= targetMs - queueMs / 2) return false;
    const waiting = this.waiting(nowMs);
    const lateMs = this.#oldestAgeMs(nowMs) - targetMs;
    if (lateMs > burstMs) return waiting >= windowLimits.evidenceMin;
    const burstMin = (windowLimits.burstRequests * targetMs) / queueMs;
    return waiting >= Math.max(burstMin, this.#clearedIn(targetMs + burstMs));
  }

  /** Returns the number of requests that the instance clears in a given time, if it is busy throughout. */
  #clearedIn(durationMs: number): number {
    return (this.#cleared * durationMs) / Math.max(1, this.#busyMs);
  }

  #clear(ticket: number, sentAtMs: number, nowMs: number): void {
    this.#decay(nowMs);
    this.#busyMs += Math.min(this.#oldestAgeMs(nowMs), nowMs - this.#clearedAtMs);
    this.#cleared += ticket + 1 - this.#oldest;
    this.#clearedAtMs = nowMs;
    this.#clearedSentAtMs = sentAtMs;
    while (this.#oldest <= ticket) this.#timesMs[this.#oldest++ % this.#timesMs.length] = nowMs;
  }

  #hold(nowMs: number): void {
    if (nowMs >= this.#tightUntilMs) this.#tightSinceMs = nowMs;
    this.#tightUntilMs = nowMs + holdMs;
  }

  #oldestAgeMs(nowMs: number): number {
    if (this.#oldest === this.#next) return 0;
    return this.#atInstanceMs(nowMs - this.#timesMs[this.#oldest % this.#timesMs.length]!);
  }

  /** Returns the part of a delay for which the instance is certainly to blame, and not a pause of this process. */
  #atInstanceMs(delayMs: number): number {
    return delayMs <= queueMs ? delayMs : Math.max(queueMs, delayMs - this.#ownLagMs());
  }

  #decay(nowMs: number): void {
    const elapsedMs = nowMs - this.#decayedAtMs;
    if (elapsedMs < 20) return;
    const factor = Math.exp(-elapsedMs / 1_000);
    this.#cleared *= factor;
    this.#busyMs *= factor;
    this.#admitted *= factor;
    this.#turnedAway *= factor;
    this.#served *= factor;
    const regainedMs = (queueMs * elapsedMs) / windowLimits.queueRecoveryMs;
    this.#queueMs = Math.min(queueMs, this.#queueMs + regainedMs);
    this.#decayedAtMs = nowMs;
  }

  #makeRoom(): void {
    const old = this.#timesMs;
    if (old.length >= requestsMax) {
      this.#oldest++;
      return;
    }
    // Two copies keep every ticket at its index modulo the new length.
    this.#timesMs = new Float64Array(2 * old.length);
    this.#timesMs.set(old);
    this.#timesMs.set(old, old.length);
  }
}

function fullnessOf(waiting: number, size: number): number {
  if (waiting >= 2 * size + windowLimits.urgentPlaces) return fullness.closed;
  if (waiting >= size + Math.max(windowLimits.favouredPlaces, size / 2)) return fullness.overfull;
  if (waiting >= size) return fullness.full;
  return waiting >= size / 2 ? fullness.halfFull : fullness.roomy;
}

function hotAmong(keys: readonly string[]): readonly string[] {
  const counts = new Map<string, number>();
  for (const key of keys) if (key !== '') counts.set(key, (counts.get(key) ?? 0) + 1);
  return [...counts.keys()].filter((key) => counts.get(key)! >= windowLimits.hotKeyRepeats).sort();
}
