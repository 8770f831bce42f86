import { discoveryLimits } from './limits.ts';
import { endpointText, type Seed } from '../../../protocol/gossip/index.ts';

interface SeenSeed {
  readonly seed: Seed;
  readonly seenAt: number;
}

/**
 * Merges the seeds of all discovery engines. A seed is kept for `seedRememberedMs` after its engine last listed it,
 * because an engine that restarts empty needs time until all peers have registered again. While an engine is
 * unreachable, all its seeds are kept.
 */
export class FoundSeeds {
  readonly #random: () => number;
  readonly #bySource = new Map<object, ReadonlyMap<string, SeenSeed>>();

  /** @param random returns a uniformly distributed number in [0, 1) */
  constructor(random: () => number) {
    this.#random = random;
  }

  /**
   * Records the seeds that one discovery engine (`source`) has returned.
   * @param now monotonic time in ms
   */
  take(source: object, seeds: readonly Seed[], now: number): void {
    const seen = new Map<string, SeenSeed>();
    for (const [text, known] of this.#bySource.get(source) ?? []) {
      if (now - known.seenAt <= discoveryLimits.seedRememberedMs) seen.set(text, known);
    }
    for (const seed of seeds) {
      const text = endpointText({ address: seed.host, port: seed.port });
      seen.set(text, { seed, seenAt: now });
    }
    this.#bySource.set(source, new Map(this.#newest(seen)));
  }

  /**
   * Returns at most 256 seeds from all discovery engines. The most recently listed seeds come first, with ties in
   * random order.
   */
  list(): readonly Seed[] {
    const all = new Map<string, SeenSeed>();
    for (const seen of this.#bySource.values()) {
      for (const [text, candidate] of seen) {
        const known = all.get(text);
        if (known === undefined || known.seenAt < candidate.seenAt) all.set(text, candidate);
      }
    }
    return this.#newest(all).map(([, { seed }]) => seed);
  }

  #newest(seen: ReadonlyMap<string, SeenSeed>): readonly (readonly [string, SeenSeed])[] {
    return [...seen]
      .map((entry) => ({ entry, rank: this.#random() }))
      .sort((a, b) => b.entry[1].seenAt - a.entry[1].seenAt || a.rank - b.rank)
      .slice(0, discoveryLimits.seedsMax)
      .map(({ entry }) => entry);
  }
}
