import { isServing } from '../../affinity/holds.ts';
import { leaseLimits } from '../../affinity/limits.ts';
import { BoundedCache } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { recoveryLimits } from '../../recovery/limits.ts';

/**
 * The instances to which this peer has just offered lost calls, by their routing key. Their former server may return
 * before the new one has published the first calls, and must not get the others.
 */
export class OfferedKeys {
  /** The pace of the repairs bounds the number of recent offers. */
  readonly #offers = new BoundedCache<{ readonly instance: string; readonly untilMs: number }>(
    (recoveryLimits.callsPerSecond * leaseLimits.offeredMs) / 1_000,
  );

  add(digest: KeyDigest, instance: string, nowMs: number): void {
    this.#offers.set(digest, { instance, untilMs: nowMs + leaseLimits.offeredMs });
  }

  instanceOf(digest: KeyDigest, view: ClusterView, nowMs: number): string | undefined {
    const { instance = '', untilMs = 0 } = this.#offers.get(digest) ?? {};
    return nowMs < untilMs && isServing(instance, view) ? instance : undefined;
  }
}
