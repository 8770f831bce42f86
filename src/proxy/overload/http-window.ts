import type { ResponseClass } from '../../base/response-class.ts';
import { httpSteeringLimits as limits } from './http-limits.ts';

/**
 * The HTTP requests that wait at one instance, as one ingress peer sees them.
 *
 * As with SIP, a response clears its request and all earlier ones: the instance has taken them from its queue, however
 * long it works on them. Long polls and slow reports therefore stop counting as soon as they are overtaken, and two
 * sequence numbers replace a list of requests.
 */
export class HttpWindow {
  /** Whether the latest request failed or got a 5xx. Such an instance looks fast, but must not attract more sessions. */
  isFailing = false;
  /** The requests that this peer has open at the instance, including uploads, WebSockets and event streams. */
  connections = 0;
  #sent = 0;
  /** The sequence number of the newest request that has a response. */
  #cleared = 0;
  #open = 0;
  #sentAtMs = -Infinity;
  /** The time of the latest response that cleared requests, or of the first request after an idle period. */
  #progressAtMs = 0;
  /** The response time of that response. */
  #delayMs = 0;
  /** The moving average of the share of responses that were no success, and the number of responses in it. */
  #errorRate = 0;
  #samples = 0;
  #errorsInRow = 0;

  /** The number of requests that have neither ended nor been overtaken. */
  get waiting(): number {
    return Math.min(this.#sent - this.#cleared, this.#open);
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
    return ++this.#sent;
  }

  /** Records that a request no longer waits, whatever its outcome. */
  leave(): void {
    this.#open--;
  }

  /** Records that the instance has served a request. */
  served(sequence: number, sentAtMs: number, nowMs: number): void {
    if (sequence < this.#cleared) return;
    this.#cleared = sequence;
    this.#progressAtMs = nowMs;
    this.#delayMs = nowMs - sentAtMs;
  }

  /**
   * Records the class of a final response.
   * @param isBound the request has affinity, so its error may be that of one client which no other instance sees
   */
  responded(result: ResponseClass, isBound = false): void {
    this.isFailing = result === 'failed';
    if (isBound) return;
    const isError = result !== 'success';
    this.#errorsInRow = isError ? this.#errorsInRow + 1 : 0;
    this.#samples = Math.min(this.#samples + 1, limits.errorSamples);
    this.#errorRate += (Number(isError) - this.#errorRate) / this.#samples;
  }

  /** Returns whether the error rate is clearly above that of another instance. Errors that both send cancel out. */
  hasMoreErrorsThan(other: HttpWindow): boolean {
    // A few responses without an error do not prove a rate of zero (Laplace's rule of succession).
    const rateMin = other.#samples < limits.errorSamples ? 1 / (other.#samples + 2) : 0;
    const rate = Math.max(other.#errorRate, rateMin);
    const deviation = Math.sqrt((rate * (1 - rate)) / limits.errorSamples);
    return this.#errorRate > rate + limits.errorTolerance + limits.errorDeviations * deviation;
  }

  /** Returns whether the instance may look less loaded than another only because it fails. One success ends that. */
  failsBeside(other: HttpWindow): boolean {
    return this.isFailing || (this.#errorsInRow > 0 && this.hasMoreErrorsThan(other));
  }

  /**
   * Returns whether the instance may take what another has no room for. A failing one gets an occasional request,
   * because a standby instance has no other traffic that could show its recovery.
   */
  takesExcessOf(other: HttpWindow, nowMs: number): boolean {
    return !this.failsBeside(other) || nowMs - this.#sentAtMs >= limits.probeMs;
  }

  /** Returns whether the instance sends only errors, unlike another. A waiting request then rather goes on waiting. */
  keepsFailingBeside(other: HttpWindow): boolean {
    return this.#errorsInRow >= limits.errorsInRowMax && this.hasMoreErrorsThan(other);
  }

  /** Estimates how long a new request would wait for its response. */
  lagMs(nowMs: number): number {
    return Math.max(this.#delayMs, this.waiting === 0 ? 0 : nowMs - this.#progressAtMs);
  }
}
