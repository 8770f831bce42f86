import { httpWindowLimits as limits } from './limits.ts';

/** One measurement of an instance. The counts are totals since the first request. */
export interface Measurement {
  readonly atMs: number;
  /** The shortest response time in the interval. A queue delays every request, so it raises even the minimum. */
  readonly delayMs: number;
  /** The number of requests that were sent after the newest one that has a response. */
  readonly backlog: number;
  readonly sent: number;
  readonly served: number;
}

/** What an overloaded instance achieved while its queue grew. */
export interface Saturation {
  /** The response time before the queue began to grow. */
  readonly baseDelayMs: number;
  readonly servedPerMs: number;
}

/**
 * Recognises a growing queue in the measurements of one HTTP instance.
 *
 * No response time proves overload, because slow pages are healthy. Only a queue that keeps growing raises the delay
 * and the backlog together, several times over. A change to slower pages raises the delay once, more traffic raises
 * only the backlog, and after a burst the delay rises while the backlog falls.
 */
export class QueueGrowth {
  /** The measurement before the first rise. */
  #start: Measurement | undefined;
  #firstRise: Measurement | undefined;
  #peak: Measurement | undefined;
  #rises = 0;
  #pauses = 0;

  /** Adds a measurement, and returns the instance's capacity if the measurements now prove overload. */
  add(latest: Measurement): Saturation | undefined {
    const peak = this.#peak;
    if (peak === undefined || latest.delayMs < peak.delayMs / 2) this.restart(latest);
    else if (latest.delayMs > peak.delayMs + limits.riseMsMin && latest.backlog > peak.backlog) {
      this.#firstRise ??= latest;
      this.#peak = latest;
      this.#pauses = 0;
      if (++this.#rises >= limits.risesMin)
        return saturation(this.#start!, this.#firstRise, latest);
    } else if (++this.#pauses >= limits.pausesMax) this.restart(latest);
    return undefined;
  }

  /** Discards the evidence so far, and takes this measurement as the normal state. */
  restart(normal: Measurement): void {
    this.#start = this.#peak = normal;
    this.#firstRise = undefined;
    this.#rises = this.#pauses = 0;
  }
}

function saturation(
  start: Measurement,
  first: Measurement,
  last: Measurement,
): Saturation | undefined {
  // The first rise is left out, because it may be a single step to slower pages.
  const addedRequests = last.backlog - first.backlog;
  const excessMin = (last.sent - first.sent) * limits.excessShareMin;
  if (addedRequests < Math.max(limits.growthRequestsMin, excessMin)) return undefined;
  if (last.delayMs - first.delayMs < limits.growthMsMin / 2) return undefined;
  if (last.delayMs - start.delayMs < Math.max(limits.growthMsMin, start.delayMs)) return undefined;
  const servedPerMs = (last.served - first.served) / (last.atMs - first.atMs);
  return { baseDelayMs: start.delayMs, servedPerMs };
}
