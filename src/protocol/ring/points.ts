import { hash } from 'node:crypto';
import HashRing from 'hashring';
import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { ringLimits } from './limits.ts';

/*
 * Computes the points of a ring. Hashing them is slow, but a member's points depend only on its name and weight. They
 * are therefore cached for each member, and a changed ring only has to sort them again.
 */

/** The sorted points of a ring. Searching the library's array of objects would take longer than hashing the key. */
export interface Points {
  readonly values: Uint32Array;
  /** The owner of each point, as an index into `names`. */
  readonly owners: Uint16Array;
  readonly names: readonly string[];
}

interface MemberPoints {
  readonly vnodes: number;
  /** The name in the library's points. The library changes the name `__proto__`. */
  readonly name: string;
  readonly values: Uint32Array;
}

/** The sorted points of a `hashring` object, which its type declarations omit. */
interface LibraryRing {
  readonly ring: readonly { readonly value: number; readonly server: string }[];
}

/** `hashring` substitutes a computed default when it is given exactly this number of virtual nodes. */
const vnodesOfLibraryDefault = 40;
const digitBits = 11;
const digitMask = (1 << digitBits) - 1;
const cached = new OldestFirstMap<string, MemberPoints>(ringLimits.membersCachedMax);

export function pointsOf(
  members: readonly { readonly name: string; readonly weight: number }[],
): Points {
  // The library orders equal points like the keys of an object, in which names that are integers come first.
  const weights = Object.fromEntries(members.map(({ name, weight }) => [name, weight]));
  const all = Object.entries(weights).map(([name, weight]) => memberPoints(name, vnodesOf(weight)));
  const length = all.reduce((sum, each) => sum + each.values.length, 0);
  const points = emptyPoints(length);
  let at = 0;
  for (const [owner, { values }] of all.entries()) {
    points.values.set(values, at);
    points.owners.fill(owner, at, at + values.length);
    at += values.length;
  }
  return { ...sortedByValue(points), names: all.map(({ name }) => name) };
}

/**
 * Each member gets an explicit number of virtual nodes. The numbers that the library computes round differently as
 * members come and go, and that would move routing keys between unaffected members.
 */
function vnodesOf(weight: number): number {
  const vnodes = Math.max(1, Math.round(ringLimits.vnodesPerWeight * weight));
  return vnodes === vnodesOfLibraryDefault ? vnodesOfLibraryDefault + 1 : vnodes;
}

function memberPoints(name: string, vnodes: number): MemberPoints {
  const known = cached.get(name);
  if (known?.vnodes === vnodes) return known;
  const { ring } = new HashRing({ [name]: { vnodes } }, hashPoint) as unknown as LibraryRing;
  const values = new Uint32Array(ring.map(({ value }) => value));
  const points = { vnodes, name: ring[0]?.server ?? name, values };
  cached.set(name, points);
  return points;
}

/**
 * Hashes with SHA-256 instead of the library's MD5, which a FIPS build of Node rejects. Hashing into a string and
 * converting it costs a third of hashing into a buffer.
 */
function hashPoint(key: string): Buffer {
  return Buffer.from(hash('sha256', key, 'binary'), 'latin1');
}

type PointArrays = Omit<Points, 'names'>;

function emptyPoints(length: number): PointArrays {
  return { values: new Uint32Array(length), owners: new Uint16Array(length) };
}

/** A radix sort, which takes linear time and keeps the order of equal points. It overwrites its input. */
function sortedByValue(points: PointArrays): PointArrays {
  let [from, to] = [points, emptyPoints(points.values.length)];
  for (let shift = 0; shift < 32; shift += digitBits) {
    sortByDigit(from, to, shift);
    [from, to] = [to, from];
  }
  return from;
}

function sortByDigit({ values, owners }: PointArrays, to: PointArrays, shift: number): void {
  const starts = new Uint32Array(digitMask + 2);
  for (const value of values) starts[((value >>> shift) & digitMask) + 1]!++;
  for (let digit = 1; digit <= digitMask; digit++) starts[digit]! += starts[digit - 1]!;
  for (let at = 0; at < values.length; at++) {
    const target = starts[(values[at]! >>> shift) & digitMask]!++;
    to.values[target] = values[at]!;
    to.owners[target] = owners[at]!;
  }
}
