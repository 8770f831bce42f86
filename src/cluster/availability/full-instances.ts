import { callCountLimits } from '../calls/limits.ts';

/**
 * Tracks the instances that have reached `callsMax`. An instance stays full until its calls drop below
 * `callCountLimits.freeShare` of the limit. Without that hysteresis, every call that ends would be announced to all
 * peers.
 */
export class FullInstances {
  #full: ReadonlySet<string> = new Set();

  has(instance: string): boolean {
    return this.#full.has(instance);
  }

  /**
   * Re-evaluates all instances.
   *
   * @param limits the `callsMax` of each instance that has one
   * @returns the instances that became full or stopped being full
   */
  judge(
    limits: ReadonlyMap<string, number>,
    callsOf: (instance: string) => number,
  ): readonly string[] {
    const before = this.#full;
    const isFull = ([instance, callsMax]: readonly [string, number]): boolean =>
      callsOf(instance) >= (before.has(instance) ? callsMax * callCountLimits.freeShare : callsMax);
    const full = new Set([...limits].filter(isFull).map(([instance]) => instance));
    this.#full = full;
    const known = new Set([...limits.keys(), ...before]);
    return [...known].filter((each) => full.has(each) !== before.has(each));
  }
}
