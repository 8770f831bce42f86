import type { ResetCode } from '../http/index.ts';
import type { HttpRoute } from './route.ts';

/**
 * Tracks the attempts to deliver one request to its candidate instances, each of which is tried once. An unreachable
 * candidate does not count towards the limit on attempts. An attempt therefore remains for the last candidate, which is
 * this peer's own instance.
 */
export class HttpAttempts {
  readonly route: HttpRoute;
  /** Whether every attempt so far was rejected or never sent, so that no instance has processed the request. */
  isUntouched = true;
  /** The error of the latest failed attempt; undefined if no attempt could be sent. */
  latestFailure: ResetCode | undefined;
  readonly #attemptsMax: number;
  #asked = 0;
  #made = 0;

  /** @param attemptsMax the number of instances that may receive the request, including the first; at least 1 */
  constructor(route: HttpRoute, attemptsMax: number) {
    this.route = route;
    this.#attemptsMax = attemptsMax;
  }

  /** The instance of the current or last attempt; empty before the first {@link next}. */
  get instance(): string {
    return this.route.candidates[this.#asked - 1] ?? '';
  }

  /** Whether another candidate was tried before the current one. */
  get isRepeated(): boolean {
    return this.#asked > 1;
  }

  /** Whether the request may be sent to another candidate instance. */
  get hasNext(): boolean {
    return this.#asked < this.route.candidates.length && this.#made < this.#attemptsMax;
  }

  /** Advances to the next candidate, or returns false if no attempt is left. */
  next(): boolean {
    if (!this.hasNext) return false;
    this.#asked++;
    this.#made++;
    return true;
  }

  /** Makes {@link next} select the current candidate again. */
  repeat(): void {
    this.#asked--;
    this.#made--;
  }

  /** Records that {@link instance} was unreachable, so that nothing was sent. */
  unreached(): void {
    this.#made--;
  }

  /** Records that the current attempt ended without a response. */
  failed(code: ResetCode): void {
    this.latestFailure = code;
    if (code !== 'refused') this.isUntouched = false;
  }
}
