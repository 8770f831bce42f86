import type { TrunkVerdict } from '../../../../cluster/messages/index.ts';
import { transactionLimits } from '../../../../protocol/sip/limits.ts';
import { trunkCallLimits } from '../../limits.ts';

const { pacingMsMax, recheckMs, reservationMs } = trunkCallLimits;

/** The time at which a call has been sent or may be sent. */
interface Start {
  readonly call: string;
  readonly atMs: number;
}

/** The rate, and the places that no call occupies or has reserved. Each is Infinity without a limit. */
export interface Room {
  readonly callsPerSecond: number;
  readonly free: number;
}

/**
 * Decides on the new calls in one direction of a trunk.
 *
 * It keeps the start time of each recent call. A token bucket would let a burst and the next second's refill through
 * together, which is twice the limit for a carrier that counts in a sliding second.
 */
export class CallBudget {
  readonly #windowMs: number;
  /** The starts within the window and in the future, the earliest first. */
  readonly #starts: Start[] = [];
  readonly #startOf = new Map<string, Start>();
  /** The admitted calls that the call tracker has not reported yet, with the time until which they count. */
  readonly #reserved = new Map<string, number>();
  /** The recently reported calls. A copy of their INVITE that still waits at some peer must not count again. */
  readonly #counted = new Map<string, number>();
  /** The calls that have found `callsMax` reached and will query again, with the time until which they have precedence. */
  readonly #waiting = new Map<string, number>();

  /** @param windowMs the length of the second in which `callsPerSecond` applies */
  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  /** Returns the remaining delay of a call that has been admitted within the window, or else undefined. */
  delayOf(call: string, nowMs: number): number | undefined {
    this.#expire(nowMs);
    const start = this.#startOf.get(call);
    return start && Math.max(0, start.atMs - nowMs);
  }

  /** Returns the number of admitted calls that the call tracker has not reported yet. */
  reservedAt(nowMs: number): number {
    this.#expire(nowMs);
    return this.#reserved.size;
  }

  decide(
    { call, hasWaited }: { readonly call: string; readonly hasWaited: boolean },
    room: Room,
    nowMs: number,
  ): TrunkVerdict {
    this.#expire(nowMs);
    this.#waiting.delete(call);
    const blocking = this.#starts.at(-room.callsPerSecond)?.atMs ?? -Infinity;
    const delayMs = Math.max(0, blocking + this.#windowMs - nowMs);
    if (delayMs > pacingMsMax) return 'callsPerSecond';
    if (room.free < Infinity) {
      // A dialler replaces each call as it ends. Its next call must not take the place for which an earlier one waits.
      if (room.free <= (hasWaited ? 0 : this.#waiting.size)) {
        if (hasWaited) return 'callsMax';
        this.#waiting.set(call, nowMs + 2 * recheckMs);
        return 'recheck';
      }
      this.#reserved.set(call, nowMs + delayMs + reservationMs);
    }
    this.started(call, nowMs + delayMs, nowMs);
    return { delayMs };
  }

  /** Records or corrects the time at which a call is sent. */
  started(call: string, atMs: number, nowMs: number): void {
    const starts = this.#starts;
    const former = this.#startOf.get(call);
    if (former !== undefined) starts.splice(starts.lastIndexOf(former), 1);
    const start = { call, atMs };
    starts.splice(starts.findLastIndex((other) => other.atMs <= atMs) + 1, 0, start);
    this.#startOf.set(call, start);
    this.#expire(nowMs);
  }

  /** Extends the reservation of an admitted call, or restores it after a delay or a change of the coordinator. */
  renew(call: string, nowMs: number): void {
    this.#reserved.delete(call);
    if (!this.#counted.has(call)) this.#reserved.set(call, nowMs + reservationMs);
  }

  /** Ends the reservations of calls that the call tracker has reported. */
  counted(calls: readonly string[], nowMs: number): void {
    this.#expire(nowMs);
    for (const call of calls) {
      this.#reserved.delete(call);
      if (!this.#counted.has(call)) this.#counted.set(call, nowMs + transactionLimits.timeoutMs);
    }
  }

  #expire(nowMs: number): void {
    while ((this.#starts[0]?.atMs ?? Infinity) + this.#windowMs <= nowMs)
      this.#startOf.delete(this.#starts.shift()!.call);
    for (const deadlines of [this.#reserved, this.#counted, this.#waiting]) {
      for (const [call, untilMs] of deadlines) {
        if (untilMs > nowMs) break;
        deadlines.delete(call);
      }
    }
  }
}
