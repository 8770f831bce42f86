/** Loads a subject until its cost stops falling, because V8 compiles a path over tens of thousands of operations. */
import type { Figures } from '../rounds.ts';

export interface WarmUp {
  /** The runs that began in the first two seconds. */
  readonly first: readonly Figures[];
  readonly isSteady: boolean;
}

export const firstMs = 2_000;
const runsMax = 10;
const recentRuns = 3;
const fallMax = 0.05;

/** Whether none of the latest runs was clearly cheaper than the cheapest run before them. */
export function isSteady(costs: readonly number[]): boolean {
  if (costs.length <= recentRuns) return false;
  const earlier = costs.slice(0, -recentRuns);
  return Math.min(...costs.slice(-recentRuns)) >= (1 - fallMax) * Math.min(...earlier);
}

export async function warmUp(
  play: (durationMs: number) => Promise<Figures>,
  durationMsMax: number,
): Promise<WarmUp> {
  const runs: Figures[] = [];
  const first: Figures[] = [];
  const costs = (): number[] => runs.map(({ cpuUs }) => cpuUs);
  const startMs = performance.now();
  for (
    let elapsedMs = 0;
    elapsedMs < durationMsMax && !isSteady(costs());
    elapsedMs = performance.now() - startMs
  ) {
    const run = await play(durationMsMax / runsMax);
    runs.push(run);
    if (elapsedMs < firstMs) first.push(run);
  }
  return { first, isSteady: isSteady(costs()) };
}
