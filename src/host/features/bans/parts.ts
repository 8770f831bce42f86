import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import type { SharedTables } from '../../../cluster/tables/index.ts';

/** What the classes of this folder need from their peer. */
export interface BanParts {
  readonly tables: SharedTables;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  /** Returns the group `sip.protection.ban`, or undefined if the file has none. */
  readonly settings: () => Readonly<Record<'failures' | 'withinMs' | 'forMs', number>> | undefined;
  /** Whether a guesser at an address or source is banned, and not only reported. */
  readonly isEnforcedAt: (source: string) => boolean;
  readonly isExempt: (address: string) => boolean;
}
