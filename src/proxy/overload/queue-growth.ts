import { fnv1aStep, fnv1aText } from '../../base/fnv1a.ts';
import { queueGrowthLimits as limits } from './http-limits.ts';

/** The measurements of a server whose queue has outgrown the patience of its clients. */
export interface Overload {
  /** The time after which the lost requests were abandoned or timed out. */
  readonly patienceMs: number;
  /** The response time before the queue grew. */
  readonly usualMs: number;
  /** The throughput while the queue grew, which is this peer's share of the server's capacity. After a stall it is a guess. */
  readonly servedPerMs: number;
  /** The time that the server needs for the requests that have piled up, or 0 after a stall, which hides it. */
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

const [SLASH, ZERO, NINE, QUESTION_MARK] = [0x2f, 0x30, 0x39, 0x3f];

/** Hashes the method and path of a request, without the segments that contain a digit and are therefore probably IDs. */
export function kindOf({ method, target }: { method: string; target: string }): number {
  // A replacement with a regular expression would add 4 % to the cost of each request.
  let hash = fnv1aText(method);
  let beforeSegment = hash;
  let isId = false;
  for (let at = 0; at < target.length; at++) {
    const code = target.charCodeAt(at);
    if (code === QUESTION_MARK) break;
    isId = code !== SLASH && (isId || (code >= ZERO && code <= NINE));
    hash = isId ? beforeSegment : fnv1aStep(hash, code);
    if (code === SLASH) beforeSegment = hash;
  }
  return (hash >>> 0) % limits.kinds;
}

/**
 * Recognises that the queue of an HTTP server has grown until its clients leave. All of these must hold:
 *
 * - Later requests have taken ever longer, in several steps, and each was sent before the previous one got its response.
 * - Meanwhile more requests have arrived than were served.
 * - Clients now keep leaving or timing out, and the server has responded to no later request.
 *
 * Clients also leave healthy servers: they abandon long polls, interrupt a batch, or give up during a pause. None of
 * that makes response times rise step by step while requests pile up.
 *
 * A queue that grows during a stall shows no steps, because no client stays for its response. A silent server therefore
 * also counts as overloaded if it loses most requests, and faster than it has handled them before, so that it may never catch up.
 * Only kinds of request that it has served promptly count for that, because a surge of long polls or jobs is silent too.
 *
 * Only the *front* measures the queue: the newest request that has a response. The server has taken all earlier requests
 * from its queue, so slow pages and long polls do not affect that measurement.
 */
export class QueueGrowth {
  /** The rise that has led to the latest response time. Its length is logarithmic in that time. */
  #steps: Step[] = [];
  #usualMs: number | undefined;
  /** The latest response time of each kind of request. */
  readonly #kindsMs = new Float32Array(limits.kinds).fill(Infinity);
  #sent = 0;
  #served = 0;
  #frontSentAtMs = -Infinity;
  #frontServedAtMs = -Infinity;
  /** The ages of the latest lost requests. Each response cancels one. */
  #lossesMs: number[] = [];
  #losingSinceMs = 0;
  /** The number of requests that were served or abandoned, the time of the latest, and their recent mean interval. */
  readonly #ends = { count: 0, atMs: 0, intervalMs: 0 };
  /** The requests that were lost since the latest response, the requests sent since the first of them, its time, and the interval at that response. */
  readonly #stall = { losses: 0, sent: 0, sinceMs: 0, intervalMs: 0 };

  /** Corrects the count of sent requests for one that has come from another server, or has left for one. */
  moved(change: 1 | -1): void {
    this.#sent += change;
  }

  sent(): void {
    this.#sent++;
    this.#stall.sent = this.#stall.losses > 0 ? this.#stall.sent + 1 : 0;
  }

  /** Records a response, and returns whether its request is the new front. */
  served(kind: number, sentAtMs: number, nowMs: number): boolean {
    this.#kindsMs[kind] = nowMs - sentAtMs;
    this.#served++;
    this.#lossesMs.shift();
    this.#ended(nowMs);
    this.#stall.losses = 0;
    if (this.#ends.count >= limits.lossesMin) this.#stall.intervalMs = this.#ends.intervalMs;
    if (sentAtMs < this.#frontSentAtMs) return false;
    if (sentAtMs > this.#frontServedAtMs) this.#steps.length = 0;
    this.#frontSentAtMs = sentAtMs;
    this.#frontServedAtMs = nowMs;
    this.#measure(nowMs - sentAtMs, nowMs);
    return true;
  }

  /** Records a request that was abandoned or has timed out. Returns the overload if the evidence is now complete. */
  abandoned(kind: number, sentAtMs: number, nowMs: number): Overload | undefined {
    this.#ended(nowMs);
    // Overtaken requests, such as long polls, belong to the load that the server has coped with.
    if (sentAtMs < this.#frontSentAtMs)
      this.#stall.intervalMs = Math.min(this.#stall.intervalMs, this.#ends.intervalMs);
    if (nowMs - sentAtMs < limits.patienceMsMin || sentAtMs < this.#frontSentAtMs) return undefined;
    if (this.#lossesMs.length === 0) this.#losingSinceMs = nowMs;
    if (this.#kindsMs[kind]! < nowMs - sentAtMs && this.#stall.losses++ === 0)
      this.#stall.sinceMs = nowMs;
    const lossesMs = [...this.#lossesMs.slice(1 - limits.evidenceMin), nowMs - sentAtMs];
    this.#lossesMs = lossesMs;
    if (lossesMs.length < limits.lossesMin || nowMs - this.#losingSinceMs < limits.losingMs)
      return undefined;
    const patienceMs = lossesMs.toSorted((a, b) => a - b)[lossesMs.length >> 1]!;
    return this.#overloadFor(patienceMs) ?? this.#stallFor(patienceMs, nowMs);
  }

  #ended(nowMs: number): void {
    const ends = this.#ends;
    const samples = Math.min(ends.count++, limits.intervalSamples);
    if (samples > 0) ends.intervalMs += (nowMs - ends.atMs - ends.intervalMs) / samples;
    ends.atMs = nowMs;
  }

  #stallFor(patienceMs: number, nowMs: number): Overload | undefined {
    const { losses, sent, sinceMs, intervalMs } = this.#stall;
    const lossesMin = limits.evidenceMin + (limits.stallFactor * (nowMs - sinceMs)) / intervalMs;
    if (nowMs - sinceMs < limits.stallMs || losses < Math.max(lossesMin, sent / 2))
      return undefined;
    const servedPerMs = Math.min(losses / (nowMs - sinceMs), limits.headroomFactor / intervalMs);
    const usualMs = this.#steps[0]?.usualMs ?? this.#usualMs!;
    return { patienceMs, usualMs, servedPerMs, backlogMs: 0 };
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
    if (!hasRisen || growth < limits.lossesMin || last.atMs === first.atMs) return undefined;
    const backlogMs = (this.#sent - first.sent - (this.#served - first.served)) / servedPerMs;
    return { patienceMs, usualMs, servedPerMs, backlogMs };
  }
}
