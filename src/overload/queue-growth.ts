import { queueGrowthLimits as limits } from './http-limits.ts';

/** The measurements of a server whose queue has outgrown the patience of its clients. */
export interface Overload {
  /** The time after which the lost requests were abandoned or timed out. */
  readonly patienceMs: number;
  /** The response time before the queue grew. */
  readonly usualMs: number;
  /** The throughput while the queue grew, which is this peer's share of the server's capacity. */
  readonly servedPerMs: number;
  /** The time that the server needs for the requests that have piled up. */
  readonly backlogMs: number;
}

/** A response that took clearly longer than that of the step before, with the measurements at its time. */
interface Step {
  readonly atMs: number;
  readonly delayMs: number;
  readonly usualMs: number;
  readonly sent: number;
  readonly served: number;
}

/**
 * Recognises that the queue of an HTTP server has grown until its clients leave. All of these must hold:
 *
 * - Later requests have taken ever longer, in several steps, and each was sent before the previous one got its response.
 * - Meanwhile so many more requests have arrived than were served that they explain the rise.
 * - Clients now keep leaving or timing out, and the server has responded to no later request.
 *
 * Clients also leave healthy servers: they abandon long polls, interrupt a batch, or give up during a pause. None of
 * that makes response times rise step by step while requests pile up.
 *
 * Only the *front* measures the queue: the newest request that has a response. The server has taken all earlier requests
 * from its queue, so slow pages and long polls do not affect that measurement.
 */
export class QueueGrowth {
  /** The rise that has led to the latest response time. Its length is logarithmic in that time. */
  #steps: Step[] = [];
  #usualMs: number | undefined;
  #sent = 0;
  #served = 0;
  #frontSentAtMs = -Infinity;
  #frontServedAtMs = -Infinity;
  /** The ages of the latest lost requests. Each response cancels one. */
  #lossesMs: number[] = [];
  /** The number of separate moments at which those requests were lost, and the latest one. */
  #moments = 0;
  #momentMs = -Infinity;

  sent(): void {
    this.#sent++;
  }

  /** Records a response, and returns whether its request is the new front. */
  served(sentAtMs: number, nowMs: number): boolean {
    this.#served++;
    this.#lossesMs.shift();
    if (sentAtMs < this.#frontSentAtMs) return false;
    if (sentAtMs > this.#frontServedAtMs) this.#steps.length = 0;
    this.#frontSentAtMs = sentAtMs;
    this.#frontServedAtMs = nowMs;
    this.#measure(nowMs - sentAtMs, nowMs);
    return true;
  }

  /** Records a request that was abandoned or has timed out. Returns the overload if the evidence is now complete. */
  abandoned(sentAtMs: number, nowMs: number): Overload | undefined {
    if (nowMs - sentAtMs < limits.patienceMsMin || sentAtMs < this.#frontSentAtMs) return undefined;
    if (this.#lossesMs.length === 0) this.#moments = 0;
    if (nowMs - this.#momentMs >= limits.momentMs) {
      this.#moments++;
      this.#momentMs = nowMs;
    }
    const lossesMs = [...this.#lossesMs.slice(1 - limits.evidenceMin), nowMs - sentAtMs];
    this.#lossesMs = lossesMs;
    if (lossesMs.length < limits.lossesMin || this.#moments < limits.momentsMin) return undefined;
    const patienceMs = lossesMs.toSorted((a, b) => a - b)[lossesMs.length >> 1]!;
    const isRecent = nowMs - this.#frontSentAtMs <= limits.recentFactor * patienceMs;
    return isRecent ? this.#overloadFor(patienceMs) : undefined;
  }

  #measure(delayMs: number, nowMs: number): void {
    const steps = this.#steps;
    const usualMs = this.#usualMs ?? delayMs;
    this.#usualMs = usualMs + (delayMs - usualMs) * limits.usualWeight;
    while ((steps.at(-1)?.delayMs ?? 0) > delayMs * limits.stepFactor) steps.pop();
    const lastMs = steps.at(-1)?.delayMs ?? limits.patienceMsMin * limits.firstStepShare;
    if (delayMs >= lastMs * limits.stepFactor)
      steps.push({ atMs: nowMs, delayMs, usualMs, sent: this.#sent, served: this.#served });
  }

  #overloadFor(patienceMs: number): Overload | undefined {
    const steps = this.#steps.filter((it) => it.delayMs >= patienceMs * limits.firstStepShare);
    const stepsMin = Math.max(limits.stepsMin, limits.evidenceMin - this.#lossesMs.length);
    if (steps.length < stepsMin) return undefined;
    const [first, last] = [steps[0]!, steps.at(-1)!];
    const { usualMs } = first;
    const hasRisen = last.delayMs >= Math.max(patienceMs * limits.lastStepShare, 2 * usualMs);
    const servedPerMs = (last.served - first.served) / (last.atMs - first.atMs);
    const growth = last.sent - first.sent - (last.served - first.served);
    const explainedMs = growth / servedPerMs;
    const isExplained = explainedMs >= (last.delayMs - first.delayMs) * limits.explainedShare;
    if (!hasRisen || !isExplained || growth < limits.lossesMin) return undefined;
    const backlogMs = (this.#sent - first.sent - (this.#served - first.served)) / servedPerMs;
    return { patienceMs, usualMs, servedPerMs, backlogMs };
  }
}
