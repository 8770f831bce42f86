import { healthLimits } from './limits.ts';

/** The headers of a probe's response, by their names in lower case. */
export interface ProbeHeaders {
  get(name: string): string | undefined;
}

/** A larger value of a reset header is a time since 1970 and not a duration. */
const resetSecondsMax = 1e9;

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
  responded(isLimited: boolean, headers: ProbeHeaders, probeMs: number, nowMs: number): void {
    this.#announcedMs = announcedIntervalMs(headers);
    if (!isLimited && nowMs - this.#changedAtMs < healthLimits.limitedProbeHalfLifeMs) return;
    this.#backoffMs = isLimited ? 2 * Math.max(probeMs, this.intervalMs) : this.#backoffMs / 2;
    this.#changedAtMs = nowMs;
  }
}

/** Reads the remaining quota from `RateLimit`, or from the `Remaining` and `Reset` headers that preceded it. */
function announcedIntervalMs(headers: ProbeHeaders): number {
  const member = (name: string, pattern: RegExp): number =>
    Number(
      pattern.exec(headers.get('ratelimit') ?? '')?.[1] ??
        headers.get(`ratelimit-${name}`) ??
        headers.get(`x-ratelimit-${name}`),
    );
  const remaining = member('remaining', /[;,]\s*(?:r|remaining)=(\d+)/);
  const reset = member('reset', /[;,]\s*(?:t|reset)=(\d+)/);
  const resetMs =
    reset * 1_000 - (reset > resetSecondsMax ? Date.parse(headers.get('date') ?? '') : 0);
  const intervalMs = resetMs / (Math.max(1, remaining) * healthLimits.probeQuotaShare);
  return intervalMs > 0 ? intervalMs : 0;
}
