import { hash } from 'node:crypto';

/**
 * Returns the rank of an item in an order that depends only on a seed, so that every peer computes the same one. The
 * lowest rank comes first. Ranks are exponentially distributed with the weight as their rate, so across many seeds an
 * item comes first in proportion to its weight (weighted rendezvous hashing).
 */
export function weightedRank(seed: string, item: string, weight: number): number {
  return -Math.log(seededFraction(seed, item)) / weight;
}

/** Hashes a seed and a text to a uniformly distributed number in (0, 1]. */
export function seededFraction(seed: string, of: string): number {
  const digest = hash('sha256', `${seed}\n${of}`, 'buffer');
  return (digest.readUIntBE(0, 6) + 1) / 0x1_0000_0000_0000;
}
