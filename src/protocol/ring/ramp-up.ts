import { rampUpLimits } from './limits.ts';

export interface RampUpSettings {
  /** The fraction of its weight that an instance starts with and gains in each period; 1 disables the ramp-up. */
  readonly loadIncreaseFactor: number;
  /** The length of one step in ms; 0 disables the ramp-up. */
  readonly periodMs: number;
}

/**
 * Slow start: the share of its weight that an instance has on the ring grows in steps after it joins a running cluster.
 * The instance's own peer computes and announces the share, so that all peers build the same ring.
 */
export class RampUp {
  readonly #settings: RampUpSettings;
  #beganAtMs: number | undefined;

  constructor(settings: RampUpSettings) {
    this.#settings = settings;
  }

  /** Starts the ramp-up at its first step. */
  begin(nowMs: number): void {
    this.#beganAtMs = nowMs;
  }

  /** Ends or cancels the ramp-up, so that the instance has its full weight. */
  end(): void {
    this.#beganAtMs = undefined;
  }

  /** Returns the fraction of its weight that the instance currently has, which is above 0 and at most 1. */
  share(nowMs: number): number {
    const { loadIncreaseFactor, periodMs } = this.#settings;
    if (this.#beganAtMs === undefined || periodMs === 0) return 1;
    const steps = 1 + Math.floor((nowMs - this.#beganAtMs) / periodMs);
    // Rounding keeps floating-point error out of the gossip tag.
    return Math.min(1, Math.round(steps * loadIncreaseFactor * 10_000) / 10_000);
  }

  /**
   * Returns the time at which the instance must announce its next weight increase; `Infinity` once it has its full
   * weight.
   */
  nextMs(nowMs: number): number {
    if (this.#beganAtMs === undefined || this.share(nowMs) === 1) return Infinity;
    const { periodMs } = this.#settings;
    const stepMs = Math.ceil(rampUpLimits.stepMsMin / periodMs) * periodMs;
    const announced = Math.floor((nowMs - this.#beganAtMs) / stepMs);
    return this.#beganAtMs + (announced + 1) * stepMs;
  }
}

/**
 * Whether an instance that becomes ready joins a running cluster, which is the case if another ready instance has run
 * for longer than `togetherMs`.
 *
 * @param epochs the process start times of the other ready instances, in seconds since 1970
 */
export function joinsRunningCluster(epochs: Iterable<number>, nowSeconds: number): boolean {
  for (const epoch of epochs) {
    if ((nowSeconds - epoch) * 1_000 > rampUpLimits.togetherMs) return true;
  }
  return false;
}
