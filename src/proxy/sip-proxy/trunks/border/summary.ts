import { memoized } from '../../../../base/memoized.ts';
import { limitsOf } from '../limits/settings.ts';
import type { Trunk } from '../trunks.ts';

/** Describes those keys for `status`, `explain` and `trace`, or returns an empty string. */
export const borderSummary = memoized((trunk: Trunk): string => {
  const hiding = trunk.hideTopology === true ? ['topology hidden'] : [];
  const login = trunk.accept === undefined ? [] : ['known by its password'];
  return [...hiding, ...login, ...durationsOf(trunk)].join(', ');
});

function durationsOf(trunk: Trunk): string[] {
  const [incoming, outgoing] = (['incoming', 'outgoing'] as const).map(
    (direction) => limitsOf(trunk, direction).callDurationMs,
  );
  const limits =
    incoming === outgoing
      ? { calls: incoming }
      : { 'incoming calls': incoming, 'outgoing calls': outgoing };
  return Object.entries(limits).flatMap(([calls, ms]) => {
    if (ms === undefined) return [];
    return `${calls} end after ${ms % 60_000 === 0 ? `${ms / 60_000} min` : `${ms / 1_000} s`}`;
  });
}
