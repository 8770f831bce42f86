import { formatCell, isWorse, parseCell, traffics, type Card } from './card.ts';
import type { Setback } from './setbacks.ts';

/** Returns a line for each cell that is worse than in the release, unless a setback explains it. */
export function regressions(card: Card, released: Card, setbacks: readonly Setback[]): string[] {
  return [...card].flatMap(([name, cells]) => {
    const before = released.get(name);
    if (before === undefined) return `${name} is not recorded; run "npm run record-release" again`;
    return traffics.flatMap((traffic) => {
      const accepted = setbacks
        .filter((it) => it.cases.test(name) && it.traffics.includes(traffic))
        .map(({ worst }) => parseCell(worst));
      if ([before[traffic], ...accepted].some((it) => !isWorse(cells[traffic], it))) return [];
      return `${name}, ${traffic}: ${formatCell(cells[traffic])} instead of ${formatCell(before[traffic])}`;
    });
  });
}
