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
export const setbacks: readonly Setback[] = [
  {
    cases: /servers-off brief/u,
    traffics: ['second-site'],
    worst: '0/8/16',
    reason:
      "While all servers are silent, a carrier's call goes to its second site instead of waiting for them.",
  },
];
