import type { Traffic } from './card.ts';

export interface Setback {
  /** Matches the names of cases, such as `floating kill lasting`. */
  readonly cases: RegExp;
  readonly traffics: readonly Traffic[];
  /** The worst cell that the reason explains, as `lost/moved/seconds`. */
  readonly worst: string;
  readonly reason: string;
}

/** The cells that may be worse than in the last release. Empty this list after each release. */
export const setbacks: readonly Setback[] = [];
