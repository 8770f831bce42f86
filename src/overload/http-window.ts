import { httpWindowLimits as limits } from './limits.ts';
import { type Measurement, QueueGrowth, type Saturation } from './queue-growth.ts';

/** The state of a tight window since its latest review. */
interface Tightness {
  readonly saturation: Saturation;
  readonly size: number;
  readonly reviewed: Measurement;
  readonly reviewAtMs: number;
  untilMs: number;
}

/**
 * The HTTP requests that wait at one instance, as one ingress peer sees them.
 *
 * As with SIP, a response clears its request and all earlier ones: the instance has taken them from its queue, however
 * long it works on them. Long polls and slow reports therefore stop counting as soon as they are overtaken, and two
 * sequence numbers replace a list of requests.
 *
 * HTTP has no 100 Trying, so the age of a request does not show that it is queued. The window is unlimited until
 * {@link QueueGrowth} proves overload. It is then tight, and holds what the instance serves in its normal response time
 * plus a short queueing delay (Little's law).
 */
export class HttpWindow {
  /** Whether the latest request failed or got a 5xx. Such an instance looks fast, but must not attract more sessions. */
  isFailing = false;
  /** The requests that this peer has open at the instance, including uploads, WebSockets and event streams. */
  connections = 0;
  readonly #growth = new QueueGrowth();
  #sent = 0;
  /** The sequence number of the newest request that has a response. */
  #cleared = 0;
  #open = 0;
  #served = 0;
  #sentAtMs = -Infinity;
  /** The time of the latest response that cleared requests, or of the first request after an idle period. */
  #progressAtMs = 0;
  /** The response time of that response. */
  #delayMs = 0;
  #measuredAtMs = -Infinity;
  #samples = 0;
  #leastDelayMs = Infinity;
  #tight: Tightness | undefined;
  /** The number of consecutive reviews in which the limit cost throughput without shortening the delay. */
  #harmfulReviews = 0;

  /** The number of requests that have neither ended nor been overtaken. */
  get waiting(): number {
    return Math.min(this.#sent - this.#cleared, this.#open);
  }

  /** Whether the window limits new sessions. A window that is not tight cannot be full. */
  get isTight(): boolean {
    return this.#tight !== undefined;
  }

  /** The time at which the latest request was sent. */
  get sentAtMs(): number {
    return this.#sentAtMs;
  }

  /** Records a request that was sent completely, and returns its sequence number. Call {@link leave} once for it. */
  enter(nowMs: number): number {
    if (this.waiting === 0) this.#progressAtMs = nowMs;
    this.#open++;
    this.#sentAtMs = nowMs;
    const tight = this.#tight;
    if (tight !== undefined && this.waiting + 1 >= tight.size)
      tight.untilMs = nowMs + limits.tightMs;
    return ++this.#sent;
  }

  /** Records that a request no longer waits, whatever its outcome. */
  leave(): void {
    this.#open--;
  }

  /** Records that the instance has served a request. */
  served(sequence: number, sentAtMs: number, nowMs: number): void {
    this.#served++;
    if (sequence < this.#cleared) return;
    this.#cleared = sequence;
    this.#progressAtMs = nowMs;
    this.#delayMs = nowMs - sentAtMs;
    this.#leastDelayMs = Math.min(this.#leastDelayMs, this.#delayMs);
    if (++this.#samples >= limits.samplesMin && nowMs - this.#measuredAtMs >= limits.intervalMs) {
      this.#endInterval(nowMs);
    }
  }

  /** Estimates how long a new request would wait for its response. */
  lagMs(nowMs: number): number {
    return Math.max(this.#delayMs, this.waiting === 0 ? 0 : nowMs - this.#progressAtMs);
  }

  /** Returns the number of requests that may wait, which is `Infinity` unless the window is tight. */
  size(nowMs: number): number {
    if (this.#tight !== undefined && nowMs >= this.#tight.reviewAtMs)
      this.#review(this.#tight, nowMs);
    return this.#tight?.size ?? Infinity;
  }

  /**
   * Returns whether a new session must stay away. A burst that finds the instance responding at its normal speed passes.
   * @param factor the multiple of the window that this kind of request may fill
   */
  isFull(nowMs: number, factor = 1): boolean {
    if (this.waiting < this.size(nowMs) * factor) return false;
    return this.lagMs(nowMs) > this.#tight!.saturation.baseDelayMs + limits.targetDelayMs / 4;
  }

  #measure(atMs: number, delayMs: number): Measurement {
    const sent = this.#sent;
    return { atMs, delayMs, backlog: sent - this.#cleared, sent, served: this.#served };
  }

  #endInterval(nowMs: number): void {
    const latest = this.#measure(nowMs, this.#leastDelayMs);
    this.#measuredAtMs = nowMs;
    this.#samples = 0;
    this.#leastDelayMs = Infinity;
    if (this.size(nowMs) !== Infinity) return;
    const saturation = this.#growth.add(latest);
    if (saturation === undefined) return;
    this.#tighten(saturation, saturation.servedPerMs, latest, nowMs + limits.tightMs);
  }

  #tighten(
    saturation: Saturation,
    servedPerMs: number,
    reviewed: Measurement,
    untilMs: number,
  ): void {
    const { baseDelayMs } = saturation;
    const allowedMs = baseDelayMs + Math.max(limits.targetDelayMs, baseDelayMs / 2);
    const size = Math.floor(servedPerMs * allowedMs) + limits.spareRequests;
    const periodMs = Math.max(
      2 * limits.intervalMs,
      2 * allowedMs,
      reviewed.delayMs,
      limits.reviewResponsesMin / saturation.servedPerMs,
    );
    this.#tight = { saturation, size, reviewed, reviewAtMs: reviewed.atMs + periodMs, untilMs };
  }

  /**
   * Adapts a tight window to the throughput, or lifts it. Limiting a real queue shortens the delay and keeps the
   * throughput. If the opposite happens, then the instance is slow for another reason, such as a remote database, and
   * rejections do not help it.
   */
  #review({ saturation, size, reviewed, untilMs }: Tightness, nowMs: number): void {
    const latest = this.#measure(nowMs, this.#delayMs);
    const servedPerMs = (latest.served - reviewed.served) / (nowMs - reviewed.atMs);
    const isHarmful =
      servedPerMs < saturation.servedPerMs * limits.throughputShareMin &&
      Math.abs(latest.delayMs - reviewed.delayMs) <=
        Math.min(reviewed.delayMs / 10, (nowMs - reviewed.atMs) / 10);
    const endMs = this.waiting >= size ? nowMs + limits.tightMs : untilMs;
    // The delay of a real queue is also stable for a moment, when the queue stops growing and begins to shrink.
    this.#harmfulReviews = isHarmful ? this.#harmfulReviews + 1 : 0;
    if (this.#harmfulReviews >= 2 || nowMs >= endMs) {
      this.#tight = undefined;
      this.#harmfulReviews = 0;
      this.#growth.restart(latest);
    } else this.#tighten(saturation, servedPerMs, latest, endMs);
  }
}
