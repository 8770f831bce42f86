import { floatingLimits } from './limits.ts';

/**
 * Finds out whether keepalived runs on this host. A standby gets no traffic, so the only evidence that it could take the
 * floating addresses over is that keepalived keeps checking its peer at `/readyz?for=floating` while it has a VRRP socket.
 */
export class KeepalivedChecks {
  readonly #startedMs: number;
  #lastMs = -Infinity;
  #lastGapMs = Infinity;
  /** The longer of the last two gaps between checks. */
  #intervalMs = Infinity;

  constructor(nowMs: number) {
    this.#startedMs = nowMs;
  }

  checked(nowMs: number): void {
    this.#intervalMs = Math.max(this.#lastGapMs, nowMs - this.#lastMs);
    this.#lastGapMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
  }

  /** Returns undefined while keepalived may still be starting. One or two requests, as from an operator, prove nothing. */
  areRunning(nowMs: number): boolean | undefined {
    const { checkSilenceMs, checkIntervalMsMax, checkStartMs } = floatingLimits;
    const silenceMs = Math.max(checkSilenceMs, 3 * this.#intervalMs);
    if (this.#intervalMs <= checkIntervalMsMax) return nowMs - this.#lastMs < silenceMs;
    return nowMs - this.#startedMs < checkStartMs ? undefined : false;
  }
}
