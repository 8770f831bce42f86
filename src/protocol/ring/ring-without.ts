import type { KeyDigest } from '../../base/key-digest.ts';
import { ringVersion, type Ring } from './ring.ts';

/**
 * Returns a view of a ring without one member. Each lookup is slower than on a real ring, but for a few lookups that is
 * cheaper than building one.
 */
export function ringWithout(ring: Ring, gone: string): Ring {
  const members = ring.members.filter(({ name }) => name !== gone);
  // Removing a member does not move the other members on the ring, so their order stays the same.
  const successors = (keyDigest: KeyDigest, count: number): readonly string[] =>
    ring
      .successors(keyDigest, count + 1)
      .filter((name) => name !== gone)
      .slice(0, count);
  return {
    version: ringVersion(members),
    members,
    rotation: ring.rotation.filter((name) => name !== gone),
    owner: (keyDigest) => successors(keyDigest, 1)[0],
    successors,
  };
}
