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

  /** Estimates how long a new request would wait for its response. */
  lagMs(nowMs: number): number {
    return Math.max(this.#delayMs, this.waiting === 0 ? 0 : nowMs - this.#progressAtMs);
  }
}
