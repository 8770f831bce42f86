/* Lets a test choose its size by the suite that runs it; see `test/suites.ts`. */

export type Suite = 'quick' | 'full' | 'release';

/** A file that is run by its name has the sizes of the full suite. */
export const suite = (process.env['SAILRING_SUITE'] ?? 'full') as Suite;

/** Returns the value for the running suite. The value of the full suite stands in for a missing one. */
export function bySuite<Value>(values: { quick?: Value; full: Value; release?: Value }): Value {
  return values[suite] ?? values.full;
}

/** Returns the seeds of a simulation. `SAILRING_SEEDS` replaces their number, and `SAILRING_SEED` selects one. */
export function seedsBySuite(counts: Parameters<typeof bySuite<number>>[0]): number[] {
  const { SAILRING_SEED: only, SAILRING_SEEDS: count = bySuite(counts) } = process.env;
  if (only !== undefined) return [Number(only)];
  return Array.from({ length: Number(count) }, (_, at) => at + 1);
}
