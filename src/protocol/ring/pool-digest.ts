import { hash } from 'node:crypto';
import { BoundedCache } from '../../base/bounded-cache.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import { ringLimits } from './limits.ts';

/*
 * The digest of a routing key names the key's pool.
 *
 * Stamps, envelopes, directory entries, leases and pins all carry a digest. Each of them therefore stays within its
 * pool, even after all instances of that pool are gone. In the default pool a digest is the plain hash of the routing
 * key. In any other pool, the pool's tag replaces the start of that hash, so the digest keeps its length and alphabet.
 */

/** The start of every tag. A plain hash starts with it once in 2^36 routing keys. */
export const poolMarker = 'pool__';
export const poolTagLength: number = poolMarker.length + 7;
const tags = new BoundedCache<string>(ringLimits.poolTagsMax);
const digestPattern = /^[\w-]{22}$/;

/** Whether a text from outside has the length and alphabet of a digest. */
export function isKeyDigest(text: string): text is KeyDigest {
  return digestPattern.test(text);
}

/** Returns the text with which all digests of a pool start. It is empty for the default pool. */
export function tagOfPool(pool: string): string {
  if (pool === defaultPool) return '';
  const known = tags.get(pool);
  if (known !== undefined) return known;
  const tag = `${poolMarker}${hash('sha256', pool, 'base64url')}`.slice(0, poolTagLength);
  tags.set(pool, tag);
  return tag;
}

/** Returns the part of a tag that tells its pool from others. The names of that pool's cookies end in it. */
export function poolSuffix(tag: string): string {
  return tag.slice(poolMarker.length);
}

/** Returns a digest that names a pool but no routing key. It consists of the pool's tag alone. */
export function digestOfPool(pool: string): KeyDigest {
  return tagOfPool(pool) as KeyDigest;
}

/** Returns the tag of the pool to which a digest belongs. */
export function tagOfDigest(keyDigest: KeyDigest): string {
  const text: string = keyDigest;
  return text.startsWith(poolMarker) ? text.slice(0, poolTagLength) : '';
}

/**
 * Returns the part of a digest that tells the routing keys of its pool apart: all of it in the default pool, and 9
 * characters in any other.
 */
export function hashOfDigest(keyDigest: KeyDigest): string {
  return (keyDigest as string).slice(tagOfDigest(keyDigest).length);
}

/** Returns the part of a digest that is the same for one routing key in all pools. */
export function endOfDigest(keyDigest: KeyDigest): string {
  return (keyDigest as string).slice(poolTagLength);
}

/** Returns a number from 0 to 1 that is spread evenly over the routing keys of a pool, and is the same at every peer. */
export function fractionOfDigest(keyDigest: KeyDigest): number {
  // Released peers read the bytes 8 and 9 in the default pool. In other pools, those bytes belong to the tag.
  const offset = tagOfDigest(keyDigest) === '' ? 8 : 12;
  return Buffer.from(keyDigest, 'base64url').readUInt16BE(offset) / 0x1_0000;
}

/** Moves the plain hash of a routing key into the pool with a given tag. */
export function digestWithTag(keyDigest: KeyDigest, tag: string): KeyDigest {
  return tag === '' ? keyDigest : (`${tag}${endOfDigest(keyDigest)}` as KeyDigest);
}

/** Moves the plain hash of a routing key into a pool. */
export function digestInPool(keyDigest: KeyDigest, pool: string): KeyDigest {
  return pool === defaultPool
    ? keyDigest
    : (`${tagOfPool(pool)}${endOfDigest(keyDigest)}` as KeyDigest);
}

/** Moves a digest into the default pool. Its tag has replaced the start of the plain hash, so filler takes that place. */
export function digestWithoutTag(keyDigest: KeyDigest): KeyDigest {
  return hashOfDigest(keyDigest).padStart(keyDigest.length, '0') as KeyDigest;
}
