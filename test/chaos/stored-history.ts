import { nameOf, rowNamed } from '../scenarios/options.ts';
import type { FaultKind } from './faults.ts';
import type { History } from './history.ts';

/**
 * A history as it is written down. The site and the faults that a seed draws change with each new option, so they are
 * stored, and the seed selects only the workload and the delays.
 */
export interface StoredHistory extends Omit<
  History,
  'row' | 'faults' | 'busyMs' | 'hasOffice' | 'losesFrame'
> {
  readonly row: string;
  readonly busyMs?: number;
  readonly hasOffice?: boolean;
  readonly faults: readonly [
    FaultKind,
    atMs: number,
    forMs: number,
    target: number,
    other: number,
    aheadMs?: number,
  ][];
}

export function storedForm({ row, faults, ...site }: History): StoredHistory {
  return {
    ...site,
    row: nameOf(row),
    faults: faults.map(({ kind, atMs, forMs, target, other, aheadMs }) =>
      aheadMs === undefined
        ? [kind, atMs, forMs, target, other]
        : [kind, atMs, forMs, target, other, aheadMs],
    ),
  };
}

export function restored({ row, faults, ...site }: StoredHistory): History {
  return {
    hasOffice: site.seed % 2 === 0 && site.lull === undefined,
    busyMs: 20_000,
    ...site,
    row: rowNamed(row),
    faults: faults.map(([kind, atMs, forMs, target, other, aheadMs], index) => {
      return { index, kind, atMs, forMs, target, other, ...(aheadMs && { aheadMs }) };
    }),
  };
}
