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
  /** The time until which each SIP server may resume after it has gone down. It is infinite while the server is only silent. */
  readonly #mayResumeUntilMs = new Map<string, number>();

  constructor(facts: PresenceFacts) {
    this.#facts = facts;
  }

  viewChanged(): void {
    const { view, world } = this.#facts;
    const silent = [...view().unavailable].filter(([, { extent }]) => extent === 'suspicion');
    const nowMs = world.clock.now();
    this.#sinceMs = new Map(silent.map(([name]) => [name, this.#sinceMs.get(name) ?? nowMs]));
    const latestMs = nowMs + healthLimits.resumeMs;
    for (const [name, untilMs] of this.#mayResumeUntilMs) {
      const isForgotten = nowMs >= untilMs && !view().instances.has(name);
      const isDown = this.of(name) === 'down';
      // While the worker processes of its peer disagree, a server passes through other states on its way down.
      if (isForgotten || !(isDown || view().unavailable.has(name)))
        this.#mayResumeUntilMs.delete(name);
      else this.#mayResumeUntilMs.set(name, isDown ? Math.min(untilMs, latestMs) : Infinity);
    }
    for (const name of view().unavailable.keys())
      if (this.#isRemoteServerDown(name)) this.#mayResumeUntilMs.getOrInsert(name, latestMs);
    for (const [name] of silent)
      if (view().instances.get(name)?.applications[0] !== undefined)
        this.#mayResumeUntilMs.set(name, Infinity);
  }

  /**
   * Whether a SIP server has lately gone down, and may still resume with its dialogs. A frozen or unreachable host looks like
   * one without power, so only a closed port proves that the server has ended. Other peers do not see the port of a sidecar
   * server, which must therefore have been silent first.
   */
  mayResume(instance: string): boolean {
    const { clock, sipServers } = this.#facts.world;
    const untilMs = this.#mayResumeUntilMs.get(instance) ?? Infinity;
    // The view of a large cluster shows a transport error only after a delay.
    const isInTime =
      untilMs === Infinity ? this.#isRemoteServerDown(instance) : clock.now() < untilMs;
    return isInTime && sipServers?.closedPortOf(instance) === undefined;
  }

  #isRemoteServerDown(instance: string): boolean {
    const { view, world } = this.#facts;
    const isRemote = view().instances.get(instance)?.isServer === true;
    return isRemote && world.sipServers?.healthOf(instance) === 'gone';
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
