import type { Unavailability } from '../../base/health.ts';

/**
 * One reason to withhold new sessions from an instance. A source calls `AvailabilityOptions.changed` whenever the
 * result of {@link check} changes. All times are in ms on `AvailabilityOptions.clock`.
 */
export interface AvailabilitySource {
  /**
   * Returns the instance's health and why it should get no new sessions, or undefined if this source finds no reason.
   */
  check(instance: string): Unavailability | undefined;
  /**
   * Runs every `healthLimits.tickMs`. An unavailable instance gets little traffic, so an availability source uses this
   * timer to detect that the instance may get new sessions again.
   */
  tick?(nowMs: number): void;
}
