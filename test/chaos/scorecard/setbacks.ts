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
    worst: '0/8/8',
    reason:
      'With the `failFast` that init writes, no 100 Trying holds a carrier while no server responds, so it goes to its second site and does not wait.',
  },
  {
    cases: /(?:inner|sprayer) servers-off brief/u,
    traffics: ['free-key', 'used-key'],
    worst: '4/4/8',
    reason:
      'With the `failFast` that init writes, a call that has had 100 Trying before all servers were known to be off gets 500 within 8 s, so that its carrier can leave.',
  },
];
