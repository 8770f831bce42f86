import { defaultPool } from '../../base/pool.ts';
import { suggest } from '../../base/suggest.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import {
  constantPools,
  formatRuleWarning,
  type RuleDocument,
  type RuleError,
} from '../../protocol/dcr/index.ts';

/**
 * Returns a warning for each pool that the rules select by a constant name and that has no instance. Such rules are
 * still valid, because the instances may join later.
 *
 * @param document the parsed rules, or undefined for a plug-in, whose pools are not known in advance
 * @param present the names of the pools that have an instance
 */
export function missingPools(
  document: RuleDocument | undefined,
  present: ReadonlySet<string>,
): RuleError[] {
  if (document === undefined) return [];
  const missing = constantPools(document).filter(({ pool }) => !present.has(pool));
  return [...Map.groupBy(missing, ({ pool }) => pool)].map(([pool, [first]]) => {
    const near = suggest(pool, present);
    const remedy =
      near === undefined ? `set "pool: ${pool}" on an instance` : `did you mean "${near}"?`;
    const text = `the pool "${pool}" has no instance, so the requests that this rule selects are rejected; ${remedy}`;
    return { ...first!, file: document.file, text };
  });
}

/** Returns the {@link missingPools} as lines in compiler style. */
export function missingPoolWarnings(
  document: RuleDocument | undefined,
  present: ReadonlySet<string>,
): string[] {
  return missingPools(document, present).map(formatRuleWarning);
}

/** Returns the names of the pools that are optional, or have a ready instance of their own or in a fallback pool. */
export function servedPools({ pools, ring, optionalPools }: ClusterView): ReadonlySet<string> {
  if (pools === undefined) return new Set(ring.members.length === 0 ? [] : [defaultPool]);
  const served = [...pools.values()].filter(({ rings }) => rings.length > 0);
  return new Set([...served.map(({ name }) => name), ...(optionalPools ?? [])]);
}
