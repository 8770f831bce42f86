import { healthLimits } from '../availability/limits.ts';
import type { PresenceFacts } from './facts.ts';

/**
 * For how long an instance has not responded, whether its server or its peer is the cause. All requests wait out a
 * `short` silence. Only those that depend on its state wait out a `long` one, and none waits once it is `down`.
 */
export type Silence = 'none' | 'short' | 'long' | 'down';

export class Silences {
  readonly #facts: PresenceFacts;
  #sinceMs = new Map<string, number>();

  constructor(facts: PresenceFacts) {
    this.#facts = facts;
  }

  viewChanged(): void {
    const { view, world } = this.#facts;
    const silent = [...view().unavailable].filter(([, { extent }]) => extent === 'suspicion');
    const nowMs = world.clock.now();
    this.#sinceMs = new Map(silent.map(([name]) => [name, this.#sinceMs.get(name) ?? nowMs]));
  }

  of(instance: string): Silence {
    const { view, world } = this.#facts;
    const known = view().instances.get(instance);
    if (known === undefined || known.health === 'gone') return 'down';
    const sinceMs = this.#sinceMs.get(instance) ?? this.#cutOffSinceMs(instance);
    // A link shows the exit of a peer before gossip does.
    if (sinceMs === undefined) return this.#facts.upstreams.awaitsSip(instance) ? 'short' : 'none';
    return world.clock.now() - sinceMs < healthLimits.shortSilenceMs ? 'short' : 'long';
  }

  /** Gossip does not report a peer that only this one cannot reach. */
  #cutOffSinceMs(instance: string): number | undefined {
    const { upstreams, detours } = this.#facts;
    const sinceMs = upstreams.unreachedSinceMs(instance);
    return sinceMs === undefined || detours.wayTo(instance) !== undefined ? undefined : sinceMs;
  }
}
