import { healthLimits } from './limits.ts';

/** What is left of a server's rate limit, as a response announces it. */
export interface Quota {
  readonly requests: number;
  /** The time until the server renews the quota. */
  readonly resetMs: number;
}

/**
 * Slows the probes of an HTTP server that has a rate limit. The server may count them together with the requests of all
 * clients, because both come from the peer's address. Times are monotonic, in ms.
 */
export class ProbePace {
  #announcedMs = 0;
  #backoffMs = 0;
  #changedAtMs = 0;

  /** The shortest interval that suits the server's limit; 0 if no limit is known. */
  get intervalMs(): number {
    return Math.min(Math.max(this.#announcedMs, this.#backoffMs), healthLimits.limitedProbeMsMax);
  }

  /**
   * Records the response to a probe. Each 429 doubles the interval. It shrinks only slowly, because the probes would
   * otherwise use up the limit again in each of the server's windows.
   */
  responded(isLimited: boolean, quota: Quota | undefined, probeMs: number, nowMs: number): void {
    this.#announcedMs =
      quota === undefined
        ? 0
        : quota.resetMs / (Math.max(1, quota.requests) * healthLimits.probeQuotaShare);
    if (!isLimited && nowMs - this.#changedAtMs < healthLimits.limitedProbeHalfLifeMs) return;
    this.#backoffMs = isLimited ? 2 * Math.max(probeMs, this.intervalMs) : this.#backoffMs / 2;
    this.#changedAtMs = nowMs;
  }
}
