import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import type { SharedTables } from '../../../cluster/tables/index.ts';

/** What the classes of this folder need from their peer. */
export interface BanParts {
  readonly tables: SharedTables;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  /** Returns `sip.protection.ban`, or undefined if guessers are only reported. */
  readonly settings: () => Readonly<Record<'failures' | 'withinMs' | 'forMs', number>> | undefined;
  readonly isExempt: (address: string) => boolean;
}
