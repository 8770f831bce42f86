import { wastedWorkLimits as limits } from './http-limits.ts';

/** A request that an HTTP server has received completely. */
export interface SentRequest {
  /** The result of {@link kindOf}. */
  readonly kind: number;
  readonly sentAtMs: number;
  /** The client's address. Reading it may be slow. */
  readonly client: string | undefined;
}

/** The measurements that show that a server is overloaded. */
export interface Overload {
  /** The time after which the lost requests were abandoned or timed out. */
  readonly patienceMs: number;
  /** The response time from which those requests were late. */
  readonly lateMs: number;
  /** The throughput up to the latest response. */
  readonly servedPerMs: number;
  readonly lostKinds: readonly number[];
  /** Whether the responses became ever later, as behind a growing queue. A pause makes them late all at once. */
  readonly hasQueue: boolean;
}

interface Loss {
  readonly kind: number;
  readonly ageMs: number;
  readonly client: string | undefined;
}

/**
 * Groups requests that probably take equally long, by a hash of the method and the start of the path. A segment with a
 * digit is taken for an ID and ignored.
 */
export function kindOf(method: string, target: string): number {
  let hash = method.charCodeAt(0) + method.length;
  let segment = 0;
  let hasDigit = false;
  for (let at = 1, left: number = limits.kindSegments; left > 0; at++) {
    const code = at < target.length ? target.charCodeAt(at) : 0x3f;
    const endsPath = code === 0x3f || code === 0x3b;
    if (endsPath || code === 0x2f) {
      hash = Math.imul(hash ^ (hasDigit ? 1 : segment), 0x9e3779b1);
      left = endsPath ? 0 : left - 1;
      segment = 0;
      hasDigit = false;
    } else {
      hasDigit ||= code >= 0x30 && code <= 0x39;
      segment = (Math.imul(segment, 31) + code) | 0;
    }
  }
  return (hash >>> 20) & (limits.kinds - 1);
}

/**
 * Recognises that an HTTP server wastes its work, because most clients leave or time out before their response.
 *
 * Clients also leave healthy servers: they abandon long polls, navigate away, or abort requests on purpose. A request
 * therefore counts as lost only if a queue explains its delay:
 *
 * - The server has usually responded to its kind of request much sooner, and clients do not abandon that kind by design.
 * - No request that was sent after it has got a timely response, and none that was sent much later has got any.
 * - Its client is not the only one of several that loses requests.
 */
export class WastedWork {
  /** The recent response time of each kind, and the lowest value that it has had lately. NaN means unknown. */
  readonly #meanMs = new Float32Array(limits.kinds).fill(NaN);
  readonly #usualMs = new Float32Array(limits.kinds).fill(NaN);
  /** For each kind, the timely responses less a penalty for the requests that were abandoned without a queue. */
  readonly #credit = new Int8Array(limits.kinds);
  /** For each kind, the time at which its newest request with a timely response was sent. */
  readonly #kindTimelySentAtMs = new Float64Array(limits.kinds).fill(-Infinity);
  #driftedAtMs = -Infinity;
  /** The latest lost requests. A late response cancels one of them, and a timely response cancels all. */
  #losses: Loss[] = [];
  /** The times at which the newest request with a response, and the newest with a timely one, were sent. */
  #servedSentAtMs = -Infinity;
  #timelySentAtMs = -Infinity;
  /** The response times of the first and the latest late response since the last timely one, or 0. */
  #firstLateMs = 0;
  #lastLateMs = 0;
  /** The number of responses, which decays with the time constant `throughputMs`. */
  #served = 0;
  #sampledAtMs = -Infinity;
  #sampledClient: string | undefined;
  #severalClientsAtMs = -Infinity;

  /** Returns whether a kind of request is normally served within a time, unlike a long poll or a slow report. */
  isPrompt(kind: number, withinMs: number): boolean {
    return this.#credit[kind]! > 0 && this.#lateMs(kind) < withinMs;
  }

  /** Ignores the kinds that are late now until they are timely again, because a limit has not helped them. */
  discredit(): void {
    for (let kind = 0; kind < limits.kinds; kind++)
      if (this.#meanMs[kind]! > this.#lateMs(kind)) this.#credit[kind] = -limits.creditMax;
  }

  /** Records a response, and returns whether it was timely. */
  served(request: SentRequest, nowMs: number): boolean {
    const { kind, sentAtMs } = request;
    const isTimely = nowMs - sentAtMs <= this.#lateMs(kind);
    this.#learn(kind, nowMs - sentAtMs);
    this.#servedSentAtMs = Math.max(this.#servedSentAtMs, sentAtMs);
    this.#lastLateMs = isTimely ? 0 : nowMs - sentAtMs;
    if (isTimely || this.#firstLateMs === 0) this.#firstLateMs = this.#lastLateMs;
    if (isTimely) {
      this.#timelySentAtMs = Math.max(this.#timelySentAtMs, sentAtMs);
      this.#kindTimelySentAtMs[kind] = Math.max(this.#kindTimelySentAtMs[kind]!, sentAtMs);
      if (this.#credit[kind]! < limits.creditMax) this.#credit[kind]!++;
    }
    if (this.#losses.length > 0) this.#losses = isTimely ? [] : this.#losses.slice(1);
    if (nowMs - this.#sampledAtMs >= limits.clientSampleMs) this.#sample(request.client, nowMs);
    this.#served++;
    return isTimely;
  }

  /**
   * Records a request that was abandoned or timed out, and returns whether it counts as lost.
   * @param mayHaveWaited the client may have spent its patience at the peer, so it has not left by design
   */
  abandoned(
    { kind, sentAtMs, client }: SentRequest,
    mayHaveWaited: boolean,
    nowMs: number,
  ): boolean {
    const ageMs = nowMs - sentAtMs;
    const lateMs = this.#lateMs(kind);
    if (ageMs < limits.patienceMsMin || ageMs <= lateMs) return false;
    this.#learn(kind, ageMs);
    const credit = this.#credit[kind]!;
    if (credit <= 0 || (!mayHaveWaited && this.#kindTimelySentAtMs[kind]! > sentAtMs)) {
      this.#credit[kind] = Math.max(credit - limits.abandonPenalty, -limits.creditMax);
      return false;
    }
    const isOvertaken = this.#servedSentAtMs > sentAtMs + Math.min(lateMs, ageMs / 2);
    if (isOvertaken || this.#timelySentAtMs > sentAtMs) return false;
    this.#losses = [...this.#losses.slice(1 - limits.lossesMin), { kind, ageMs, client }];
    return true;
  }

  /** Returns the overload that the latest lost requests show, if they are enough. */
  overload(nowMs: number): Overload | undefined {
    const losses = this.#losses;
    if (losses.length < limits.lossesMin) return undefined;
    const { client, ageMs, kind } = losses.toSorted((a, b) => a.ageMs - b.ageMs)[
      losses.length >> 1
    ]!;
    const hasOtherClients =
      client !== this.#sampledClient || nowMs - this.#severalClientsAtMs < limits.clientMemoryMs;
    if (hasOtherClients && losses.every((loss) => loss.client === client)) return undefined;
    return {
      patienceMs: ageMs,
      lateMs: this.#lateMs(kind),
      servedPerMs: this.#served / limits.throughputMs,
      lostKinds: losses.map((loss) => loss.kind),
      hasQueue: this.#lastLateMs > this.#firstLateMs * limits.rampFactor + limits.toleranceMs,
    };
  }

  /** Lets the usual response times follow a server that has become slower for good. Call it periodically. */
  drift(nowMs: number): void {
    if (nowMs - this.#driftedAtMs < limits.driftIntervalMs) return;
    this.#driftedAtMs = nowMs;
    for (let kind = 0; kind < limits.kinds; kind++)
      this.#usualMs[kind]! += (this.#meanMs[kind]! - this.#usualMs[kind]!) * limits.driftShare;
  }

  /** Returns the response time from which a kind of request is late, or `Infinity` if it has never been served. */
  #lateMs(kind: number): number {
    const usualMs = this.#usualMs[kind]!;
    return Number.isNaN(usualMs) ? Infinity : usualMs * limits.lateFactor + limits.toleranceMs;
  }

  #learn(kind: number, delayMs: number): void {
    const beforeMs = this.#meanMs[kind]!;
    const meanMs = Number.isNaN(beforeMs)
      ? delayMs
      : beforeMs + (delayMs - beforeMs) * limits.meanWeight;
    this.#meanMs[kind] = meanMs;
    if (!(this.#usualMs[kind]! <= meanMs)) this.#usualMs[kind] = meanMs;
  }

  #sample(client: string | undefined, nowMs: number): void {
    if (this.#sampledAtMs > -Infinity && client !== this.#sampledClient)
      this.#severalClientsAtMs = nowMs;
    this.#sampledClient = client;
    this.#served *= Math.exp((this.#sampledAtMs - nowMs) / limits.throughputMs);
    this.#sampledAtMs = nowMs;
  }
}
