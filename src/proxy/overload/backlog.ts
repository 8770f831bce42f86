import { pauseLimits } from '../../base/limits.ts';
import { ownLoadLimits } from './limits.ts';

/** The place in which input waits for this process: a UDP socket, or a stream such as a link. */
export type InputQueue = 'datagrams' | 'streams';

/** The judgement of a process about its own load. */
export interface OwnLoad {
  /** Whether new sessions must be rejected at this moment. Under sustained overload this alternates quickly. */
  readonly isOverloaded: boolean;
  /** Whether the process is in a period of sustained overload, even if it has caught up for the moment. */
  readonly isCongested: boolean;
  /** An upper bound for the time that the datagram which is read now has waited. */
  readonly waitMs: number;
  /**
   * Whether this process is behind, and a UDP request from this queue may have waited until its client retransmitted it.
   * Each call counts as one request.
   */
  isStale(queue: InputQueue): boolean;
}

/**
 * Judges the load of this process by how long its input has waited, as CoDel does (RFC 8289).
 *
 * An event loop turn that empties a queue has read everything that arrived before the turn began. The time since then
 * is an upper bound for the wait of the message that is read now. This is wall-clock time, so a CPU quota counts like
 * a slow core. A process that is always busy but empties its queues in short turns is not overloaded.
 *
 * One long wait proves nothing, because a garbage collection or a reload causes one too. Neither does a wait of an idle
 * process on a busy host, which catches up whenever it runs. The process is congested only if long waits recur for
 * `onsetMs` while it has work to do. It then rejects new sessions whenever the wait exceeds the target, and accepts
 * them as soon as it has caught up. The accepted rate therefore follows the capacity.
 */
export class Backlog implements OwnLoad {
  readonly #now: () => number;
  readonly #targetMs: number;
  readonly #staleMs: number;
  /** For each queue, the time before which all input has been read. It is `Infinity` while no turns are reported. */
  readonly #readUpToMs = { datagrams: Infinity, streams: Infinity };
  /** The idle time of the event loop when the datagrams were last read to their end. */
  #readIdleMs = 0;
  /** The current series of late turns. */
  readonly #late = { firstMs: -Infinity, lastMs: -Infinity, turns: 0, staleRequests: 0 };
  /** The current series of requests that this process has read without a pause. */
  readonly #reading = { firstMs: -Infinity, lastMs: -Infinity };
  #congestedUntilMs = -Infinity;
  /** The end of the last stall, or `-Infinity` once the input that was queued meanwhile has been read. */
  #resumedMs = -Infinity;
  #stallMs = 0;

  /** @param delayMsMax the value of `sip.overload.eventLoopDelayMs`; with 0, only stalls are detected */
  constructor(delayMsMax: number, now: () => number) {
    const limitMs = delayMsMax === 0 ? Infinity : delayMsMax;
    this.#now = now;
    this.#targetMs = limitMs * ownLoadLimits.targetShare;
    this.#staleMs = Math.max(limitMs, ownLoadLimits.staleMs);
  }

  get isCongested(): boolean {
    return this.#congestedUntilMs !== -Infinity && this.#now() < this.#congestedUntilMs;
  }

  get isOverloaded(): boolean {
    return this.isCongested && this.waitMs > this.#targetMs;
  }

  get waitMs(): number {
    return Math.max(0, this.#now() - this.#readUpToMs.datagrams);
  }

  isStale(queue: InputQueue): boolean {
    const nowMs = this.#now();
    this.#detectLongTurn(nowMs);
    // After the pause of an idle process, the retransmission might only meet the next pause.
    if (nowMs - this.#late.lastMs > ownLoadLimits.congestedMs) return false;
    const factor = this.isCongested ? ownLoadLimits.congestedStaleFactor : 1;
    const isStale = nowMs - this.#readUpToMs[queue] > factor * this.#staleMs;
    if (isStale) this.#late.staleRequests++;
    return isStale;
  }

  /**
   * Whether the messages that are read now may have waited during a stall so long that sessions have failed over, for
   * example after SIGSTOP or a VM migration.
   *
   * @param stallMsMin ignores shorter stalls
   */
  isResuming(stallMsMin = 0): boolean {
    const nowMs = this.#now();
    this.#detectStall(nowMs);
    return nowMs - this.#resumedMs < pauseLimits.resumingMsMax && this.#stallMs >= stallMsMin;
  }

  /**
   * Records the end of an event loop turn. A sample of the turns is sufficient while the queues are empty.
   *
   * @param hasUnreadDatagrams whether the turn left datagrams in a socket; a turn always empties the streams
   * @param idleMs the total time for which the event loop has waited for input so far
   */
  turnEnded(beganMs: number, hasUnreadDatagrams: boolean, idleMs: number): void {
    const nowMs = this.#now();
    const readUpToMs = this.#readUpToMs;
    this.#detectStall(nowMs);
    const waitMs = nowMs - readUpToMs.datagrams;
    const busyMs = waitMs - (idleMs - this.#readIdleMs);
    if (waitMs > this.#targetMs && busyMs > waitMs * ownLoadLimits.busyShareMin)
      this.#wasLate(nowMs);
    readUpToMs.streams = beganMs;
    if (hasUnreadDatagrams && readUpToMs.datagrams !== Infinity) return;
    readUpToMs.datagrams = beganMs;
    this.#readIdleMs = idleMs;
    if (nowMs - beganMs < pauseLimits.stallMs) this.#resumedMs = -Infinity;
  }

  /** Ends the measurement. Without this call, the missing turns would look like a stall. */
  stop(): void {
    this.#readUpToMs.datagrams = this.#readUpToMs.streams = Infinity;
    this.#resumedMs = -Infinity;
  }

  /**
   * Counts the parts of a turn that follows a late one. A turn empties the streams, so it can last for many seconds. A
   * pause, and the short time in which a process catches up after one, do not count.
   */
  #detectLongTurn(nowMs: number): void {
    const reading = this.#reading;
    if (nowMs - reading.lastMs >= this.#targetMs) reading.firstMs = nowMs;
    reading.lastMs = nowMs;
    const { lastMs } = this.#late;
    const hasNotRested = this.#readUpToMs.datagrams < lastMs && this.waitMs > this.#targetMs;
    if (!hasNotRested || nowMs - reading.firstMs <= this.#targetMs) return;
    if (nowMs - lastMs >= ownLoadLimits.sampleIntervalMs) this.#wasLate(nowMs);
  }

  #detectStall(nowMs: number): void {
    const sinceMs = Math.max(this.#readUpToMs.streams, this.#resumedMs);
    if (nowMs - sinceMs < pauseLimits.stallMs) return;
    this.#stallMs = nowMs - this.#readUpToMs.streams;
    this.#resumedMs = nowMs;
  }

  #wasLate(nowMs: number): void {
    const { onsetTurns, floodRequests, calmMs, congestedMs } = ownLoadLimits;
    const late = this.#late;
    if (this.#readUpToMs.datagrams - late.lastMs > calmMs) {
      late.firstMs = nowMs;
      late.turns = late.staleRequests = 0;
    }
    late.lastMs = nowMs;
    late.turns++;
    const onsetMs =
      late.staleRequests < floodRequests ? ownLoadLimits.onsetMs : ownLoadLimits.floodOnsetMs;
    const isSustained = late.turns >= onsetTurns && nowMs - late.firstMs >= onsetMs;
    if (isSustained || this.isCongested) this.#congestedUntilMs = nowMs + congestedMs;
  }
}
