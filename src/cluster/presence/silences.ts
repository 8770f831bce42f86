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
  /** The time from which each silent instance has had its full wait. Evidence of its death brings it down earlier. */
  #fullWaitAtMs = new Map<string, number>();
  readonly #mayResumeUntilMs = new Map<string, number>();

  constructor(facts: PresenceFacts) {
    this.#facts = facts;
  }

  viewChanged(): void {
    const { view, world } = this.#facts;
    this.#recordFullWaits();
    const silent = [...view().unavailable].filter(([, { extent }]) => extent === 'suspicion');
    const nowMs = world.clock.now();
    this.#sinceMs = new Map(silent.map(([name]) => [name, this.#sinceMs.get(name) ?? nowMs]));
    this.#fullWaitAtMs = new Map(
      [...this.#sinceMs].map(([name, sinceMs]) => {
        // The wait began before this peer noticed the silence.
        const pauseMs = this.#facts.longWaitMsOf(view().instances.get(name)?.pool);
        return [name, sinceMs + pauseMs - healthLimits.shortSilenceMs];
      }),
    );
  }

  /** Returns the end of the time in which an instance may resume, if it is down only because its silence has lasted. */
  mayResumeUntilMs(instance: string): number | undefined {
    const untilMs = this.#mayResumeUntilMs.get(instance);
    return untilMs !== undefined && this.#facts.world.clock.now() < untilMs ? untilMs : undefined;
  }

  #recordFullWaits(): void {
    const nowMs = this.#facts.world.clock.now();
    for (const [name, untilMs] of this.#mayResumeUntilMs)
      if (nowMs >= untilMs || this.of(name) !== 'down') this.#mayResumeUntilMs.delete(name);
    for (const [name, atMs] of this.#fullWaitAtMs)
      if (nowMs >= atMs && this.of(name) === 'down')
        this.#mayResumeUntilMs.set(name, nowMs + healthLimits.resumeMs);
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
