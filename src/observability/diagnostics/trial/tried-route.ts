import { defaultPool } from '../../../base/pool.ts';
import type { Explanation } from '../explain/index.ts';
import type { TriedRoute } from './shape.ts';

/** Each step can repeat the whole request, so longer values are abbreviated. */
const shownCharactersMax = 200;

/** Reduces an explanation to the facts that the author of a rule file compares. */
export function triedRoute(explained: Explanation): TriedRoute {
  const { protocol, outcome, anew, summary, steps, poolSteps = [], pool, key } = explained;
  return {
    protocol,
    // A pasted call may still be active, but rules apply only to new sessions.
    outcome: anew ?? outcome,
    summary,
    steps: [...poolSteps, ...steps].map((step) => ({ ...step, value: abbreviated(step.value) })),
    ...sourceOf(steps),
    pool: pool?.name ?? defaultPool,
    ...(key?.key !== undefined && { key: key.key }),
  };
}

/** Evaluation stops at the first top-level rule that has a value. */
function sourceOf(steps: Explanation['steps']): Pick<TriedRoute, 'source' | 'line'> {
  const rule = steps.findLast(({ depth }) => depth === 0);
  if (rule === undefined) return { source: 'unused' };
  if (rule.value === null) return { source: 'fallback' };
  return rule.line === 0 ? { source: 'plugin' } : { source: 'rule', line: steps.at(-1)!.line };
}

function abbreviated(value: string | null): string | null {
  if (value === null || value.length <= shownCharactersMax) return value;
  return `${value.slice(0, shownCharactersMax)}…`;
}
