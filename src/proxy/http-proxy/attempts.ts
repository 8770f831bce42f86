import type { ResetCode } from '../../protocol/http/index.ts';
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
  #candidates: readonly string[];
  #asked = 0;
  #made = 0;

  /** @param attemptsMax the number of instances that may receive the request, including the first; at least 1 */
  constructor(route: HttpRoute, attemptsMax: number) {
    this.route = route;
    this.#candidates = route.candidates;
    this.#attemptsMax = attemptsMax;
  }

  /** The instance of the current or last attempt; empty before the first {@link next}. */
  get instance(): string {
    return this.#candidates[this.#asked - 1] ?? '';
  }

  /** Whether {@link instance} is an embedded module, whose handlers run in the process of its peer. */
  get isAtModule(): boolean {
    return this.route.view.instances.get(this.instance)?.sessions === 'module';
  }

  /** Whether another candidate was tried before the current one. */
  get isRepeated(): boolean {
    return this.#asked > 1;
  }

  /** Whether the request may be sent to another candidate instance. */
  get hasNext(): boolean {
    return this.#asked < this.#candidates.length && this.#made < this.#attemptsMax;
  }

  /** Advances to the next candidate, or returns false if no attempt is left. */
  next(): boolean {
    if (!this.hasNext) return false;
    this.#asked++;
    this.#made++;
    return true;
  }

  hasTried(instance: string): boolean {
    return this.#candidates.lastIndexOf(instance, this.#asked - 1) >= 0;
  }

  /** Gives the current attempt to another instance. The replaced one becomes the next candidate. */
  moveTo(instance: string): void {
    const untried = this.#candidates.slice(this.#asked - 1).filter((name) => name !== instance);
    this.#candidates = [...this.#candidates.slice(0, this.#asked - 1), instance, ...untried];
  }

  /** Removes the untried candidates that are not suitable. */
  keepOnly(isSuitable: (instance: string) => boolean): void {
    this.#candidates = this.#candidates.filter((name, at) => at < this.#asked || isSuitable(name));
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
