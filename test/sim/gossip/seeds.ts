import { bySuite } from '../../support/suite.ts';

/** `SAILRING_SEEDS_FACTOR` scales the number of seeds, and `SAILRING_GOSSIP_SEED` selects one. */
const only = process.env['SAILRING_GOSSIP_SEED'];
const factor = Number(
  process.env['SAILRING_SEEDS_FACTOR'] ?? bySuite({ full: 0.03, release: 0.2 }),
);

/** The seeds of one gate: 1 to `count`, times the factor. */
export function seedsUpTo(count: number): readonly number[] {
  if (only !== undefined) return [Number(only)];
  return Array.from({ length: Math.max(1, Math.round(count * factor)) }, (_, i) => i + 1);
}

/** How long lasting faults are watched. Their gates have few seeds: a run with fewer saves nothing but by this. */
export const weatherMinutes: number = factor < 1 ? 3 : 10;

/** What a failure says, so that anyone can run it again. */
export function replay(seed: number, what: string): string {
  return `SAILRING_GOSSIP_SEED=${seed}: ${what}`;
}
