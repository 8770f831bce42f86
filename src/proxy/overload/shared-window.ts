import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import { openGate, type Gate } from '../../cluster/gate.ts';
import { windowLimits } from './limits.ts';
import { Window } from './sip-window.ts';

/*
 * Lets all peers use one window for an instance that is late. Each peer alone sees too few responses to judge a queue,
 * and one waiting request from each of 50 peers can already be too many.
 *
 * 1. A peer that sees a late response reports that to the instance's coordinator, a peer that the ring designates.
 * 2. The coordinator sends the gate of its own window to all peers, whenever it changes and at intervals.
 * 3. While a peer has a fresh gate, it applies that gate and reports its requests and their responses to the
 *    coordinator, which enters them in its window.
 * 4. The coordinator stops when the instance has been timely for a while, and the gate expires.
 *
 * No request waits for the coordinator. A peer without a fresh gate applies its own window, so a lost or slow
 * coordinator only makes the control less exact.
 */

/** What a shared window needs from its peer. */
export interface Sharing {
  readonly clock: Clock;
  /** Whether this peer is the coordinator, and is fit to do that job. */
  readonly isCoordinator: () => boolean;
  readonly peerCount: () => number;
  readonly ownLagMs?: (() => number) | undefined;
  /** Reports to the coordinator, which may be this peer, that the instance is late. */
  readonly reportLate: (usualMs: number) => void;
  readonly reportTurnedAway: (count: number) => void;
  readonly broadcast: (gate: Gate) => void;
}

const { gateIntervalMs, gateRefreshMs, gateLifeMs } = windowLimits;

/** One instance's window at one peer, with that peer's part in sharing it. */
export class SharedWindow {
  readonly window: Window;
  readonly #sharing: Sharing;
  readonly #timer: Timer;
  #gate = openGate;
  #gateAtMs = -Infinity;
  #isOwnGate = false;
  #relaxedAtMs = -Infinity;
  #coordinatesUntilMs = -Infinity;
  #reportedLateAtMs = -Infinity;
  #reportedTurnedAwayAtMs = -Infinity;
  #unreportedTurnedAway = 0;
  /** The sessions that have lately got room after waiting. */
  readonly #released = { count: 0, atMs: 0 };

  constructor(sharing: Sharing) {
    this.window = new Window(sharing.ownLagMs);
    this.#sharing = sharing;
    this.#timer = new Timer(sharing.clock, () => this.#tick());
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Returns the gate that applies at this peer. */
  gate(nowMs: number): Gate {
    return this.isShared(nowMs) ? this.#gate : this.window.gate(nowMs);
  }

  isShared(nowMs: number): boolean {
    return nowMs - this.#gateAtMs < gateLifeMs;
  }

  /** Whether this peer must report its requests and responses to the coordinator. */
  mustReport(nowMs: number): boolean {
    return this.isShared(nowMs) && !this.#isOwnGate;
  }

  /** Counts a session that has got room after waiting. */
  released(nowMs: number): void {
    this.#ageReleased(nowMs).count++;
  }

  /**
   * Counts a session that found no room, unless it only takes the place of one that was released. The window therefore
   * sees how the admission queue grows. The coordinator gets these counts in batches, because they can be a flood.
   */
  turnedAway(nowMs: number): void {
    const released = this.#ageReleased(nowMs);
    if (released.count >= 0.5) {
      released.count--;
      return;
    }
    if (!this.mustReport(nowMs)) return this.window.turnedAway(1, nowMs);
    this.#unreportedTurnedAway++;
    if (nowMs - this.#reportedTurnedAwayAtMs < gateRefreshMs) return;
    this.#reportedTurnedAwayAtMs = nowMs;
    this.#sharing.reportTurnedAway(this.#unreportedTurnedAway);
    this.#unreportedTurnedAway = 0;
  }

  /**
   * Acts on a change of the window: it starts the sharing, or updates the other peers.
   * @param isSuspect whether the caller has seen a sign of overload that the window does not count as one
   */
  changed(nowMs: number, isSuspect = false): void {
    if (nowMs < this.#coordinatesUntilMs) return this.#publish(nowMs);
    if (this.isShared(nowMs)) return;
    this.window.limitedElsewhere(false);
    if (!isSuspect && !this.window.isLate(nowMs)) return;
    if (nowMs - this.#reportedLateAtMs < gateRefreshMs) return;
    this.#reportedLateAtMs = nowMs;
    this.#sharing.reportLate(this.window.usual.leastMs);
  }

  /**
   * Starts coordinating, because a peer has found the instance late.
   * @param usualMs that peer's usual delay, which this peer may not have had a chance to learn
   */
  coordinate(usualMs: number, nowMs: number): void {
    if (!this.#sharing.isCoordinator()) return;
    if (nowMs >= this.#coordinatesUntilMs) this.window.widen(this.#sharing.peerCount(), nowMs);
    this.window.usual.reported(usualMs);
    this.window.limitedElsewhere(false);
    this.#coordinatesUntilMs = nowMs + windowLimits.holdMs;
    this.#tick();
  }

  /** Applies the gate that the coordinator has sent. */
  follow(gate: Gate, nowMs: number): void {
    if (nowMs < this.#coordinatesUntilMs) return;
    // The coordinator may have seen this instance only with a queue, so it needs the least delay of all peers.
    const { leastMs } = this.window.usual;
    if (!this.isShared(nowMs) && leastMs < Infinity) this.#sharing.reportLate(leastMs);
    this.#gate = gate;
    this.#gateAtMs = nowMs;
    this.#isOwnGate = false;
    this.window.limitedElsewhere(gate.size < Infinity);
  }

  #ageReleased(nowMs: number): { count: number } {
    const released = this.#released;
    released.count *= Math.exp((released.atMs - nowMs) / windowLimits.holdMs);
    released.atMs = nowMs;
    return released;
  }

  #tick(): void {
    const nowMs = this.#sharing.clock.now();
    if (!this.#sharing.isCoordinator()) this.#coordinatesUntilMs = -Infinity;
    if (nowMs >= this.#coordinatesUntilMs) return;
    this.#publish(nowMs);
    this.#timer.set(nowMs + gateIntervalMs);
  }

  /** A stricter gate is sent at once. Any other change waits for an interval, which bounds the rate of broadcasts. */
  #publish(nowMs: number): void {
    const gate = this.window.gate(nowMs);
    if (this.window.isLate(nowMs)) this.#coordinatesUntilMs = nowMs + windowLimits.holdMs;
    if (gate.fullness <= this.#gate.fullness) {
      if (nowMs - this.#relaxedAtMs < gateIntervalMs) return;
      if (isAlike(gate, this.#gate) && nowMs - this.#gateAtMs < gateRefreshMs) return;
      this.#relaxedAtMs = nowMs;
    }
    this.#gate = gate;
    this.#gateAtMs = nowMs;
    this.#isOwnGate = true;
    this.#sharing.broadcast(gate);
  }
}

function isAlike(one: Gate, other: Gate): boolean {
  if (one.fullness !== other.fullness || one.isBurst !== other.isBurst) return false;
  return one.hotKeys.join() === other.hotKeys.join();
}
