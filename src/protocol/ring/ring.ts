import { hash } from 'node:crypto';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { placeOfDigest } from './digest-kind.ts';
import { ringLimits } from './limits.ts';
import { pointsOf, type Points } from './points.ts';
import { endOfDigest } from './pool-digest.ts';

/**
 * The consistent-hash ring that maps routing keys to instances.
 *
 * Every peer must send a routing key to the same instance without coordination, and as few routing keys as possible
 * should move when an instance joins or leaves. Each member gets points on a 32-bit circle. Their number is
 * proportional to the member's weight, and their positions depend only on its name. A routing key belongs to the member
 * with the first point at or after the key's hash. The members with the following points are its failover targets, in
 * that order.
 *
 * The same names and weights give the same ring at every peer and in every release, so the hashing must not change. A
 * ring is immutable. Its `version` lets peers detect that they disagree while a membership change spreads.
 */

/** An immutable ring of the members with a positive weight. */
export interface Ring {
  /** A digest of the sorted names and weights, which is equal at all peers that have the same members. */
  readonly version: string;
  /** The members, sorted by name. */
  readonly members: readonly RingMember[];
  /** The member names in weighted round-robin order. A name is repeated in proportion to its weight. */
  readonly rotation: readonly string[];
  /** Returns the owner of a key digest, or undefined if the ring is empty. */
  owner(keyDigest: KeyDigest): string | undefined;
  /** Returns at most `count` distinct members in ring order, starting with the owner. */
  successors(keyDigest: KeyDigest, count: number): readonly string[];
}

export interface RingMember {
  /** The name, made of letters, digits, `.`, `_` and `-`. It determines the member's points on the ring. */
  readonly name: string;
  /**
   * The member's relative share of the routing keys. The normal weight is 1, and 0 removes the member from the ring.
   */
  readonly weight: number;
  /** The member's pool; omitted for the default pool. It is part of the ring's version. */
  readonly pool?: string;
  /**
   * Determines the member's points in place of its name, and is unique on a ring. Either all members have a slot or none.
   * The rings of two pools with the same slots and weights give each routing key to the same slot.
   */
  readonly slot?: string;
}

/**
 * A cache of the most recently used rings, by version. When a restarted member rejoins, the ring is the same as before
 * the restart and is taken from this cache.
 */
const latest = new OldestFirstMap<string, Ring>(ringLimits.keptMax);

/** Builds a ring, or returns a cached one. */
export function createRing(members: readonly RingMember[]): Ring {
  const sorted = enabled(members);
  const version = versionOf(sorted);
  const known = latest.get(version);
  const ring = known ?? makeRing(sorted, version);
  // Reinserting the ring makes it the last one to be evicted.
  latest.delete(version);
  latest.set(version, ring);
  return ring;
}

function makeRing(sorted: readonly RingMember[], version: string): Ring {
  const names = sorted.map(({ name }) => name);
  const hasSlots = sorted[0]?.slot !== undefined;
  const points = hasSlots ? pointsOfSlots(sorted) : pointsOf(sorted);
  // The last lookup is cached, because a new call looks up one routing key twice: for its owner, and for the two peers
  // that hold its directory entry.
  let lastDigest = noDigest;
  let lastFound: readonly string[] = [];
  const successors = (keyDigest: KeyDigest, count: number): readonly string[] => {
    if (names.length < 2) return names;
    const wanted = Math.min(count, names.length);
    if (keyDigest !== lastDigest || lastFound.length < wanted) {
      const place = placeOfDigest(keyDigest);
      const position = positionOf(hasSlots ? endOfDigest(place) : place);
      lastFound = ownersFrom(position, points, Math.max(wanted, 2));
      lastDigest = keyDigest;
    }
    return lastFound.length === wanted ? lastFound : lastFound.slice(0, wanted);
  };
  return Object.freeze({
    version,
    members: Object.freeze(sorted),
    rotation: Object.freeze(rotationOf(sorted)),
    owner: (keyDigest: KeyDigest) => successors(keyDigest, 1)[0],
    successors,
  });
}

function pointsOfSlots(members: readonly RingMember[]): Points {
  // Sorting by slot resolves equal points in the same way in every pool.
  const bySlot = members.toSorted((a, b) => (a.slot! < b.slot! ? -1 : 1));
  const points = pointsOf(bySlot.map(({ slot, weight }) => ({ name: slot!, weight })));
  return { ...points, names: bySlot.map(({ name }) => name) };
}

/** Returns the first `count` distinct owners of the points at or after a position. */
function ownersFrom(position: number, { values, owners, names }: Points, count: number): string[] {
  let first = 0;
  let end = values.length;
  while (first < end) {
    const middle = (first + end) >>> 1;
    if (values[middle]! < position) first = middle + 1;
    else end = middle;
  }
  const found: string[] = [];
  // Searching a short list is cheaper than allocating a table, but would take quadratic time for a long one.
  const seen = count > ringLimits.searchedOwnersMax ? new Uint8Array(names.length) : undefined;
  for (let at = first; found.length < count && at < first + owners.length; at++) {
    const owner = owners[at % owners.length]!;
    const name = names[owner]!;
    if (seen === undefined ? found.includes(name) : seen[owner] === 1) continue;
    if (seen !== undefined) seen[owner] = 1;
    found.push(name);
  }
  return found;
}

/** Returns the position on the ring of a routing key's digest, exactly as the `hashring` library computes it. */
function positionOf(key: string): number {
  const bytes = hash('sha256', key, 'binary');
  const byte = (at: number): number => bytes.charCodeAt(at) << (8 * at);
  return (byte(0) | byte(1) | byte(2) | byte(3)) >>> 0;
}

/** Returns the version that {@link createRing} would give these members, far more cheaply than by building the ring. */
export function ringVersion(members: readonly RingMember[]): string {
  return versionOf(enabled(members));
}

function enabled(members: readonly RingMember[]): RingMember[] {
  return members
    .filter((member) => member.weight > 0)
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function versionOf(sorted: readonly RingMember[]): string {
  const text = sorted
    .map(({ name, weight, pool, slot }) => {
      const place = slot === undefined ? name : `${name}@${slot}`;
      return `${place}=${weight}${pool === undefined ? '' : ` ${pool}`}`;
    })
    .join('\n');
  return hash('sha256', text, 'buffer').toString('base64url', 0, 9);
}

/**
 * Returns the order of a smooth weighted round robin. Each name appears in proportion to its weight and is spread
 * evenly over the round, so that a heavy member does not get its requests in one burst.
 *
 * @param members sorted by name, so that all peers use the same order
 */
function rotationOf(members: readonly RingMember[]): readonly string[] {
  const lightest = Math.min(...members.map(({ weight }) => weight));
  const all = members.reduce((sum, { weight }) => sum + weight, 0);
  const perTurn = Math.max(lightest, all / ringLimits.turnsMax);
  const turns = members.flatMap(({ name, weight }) => {
    const count = Math.max(1, Math.round(weight / perTurn));
    return Array.from({ length: count }, (_, at) => ({ name, due: (at + 0.5) / count }));
  });
  return turns.toSorted((one, other) => one.due - other.due).map(({ name }) => name);
}
