import { hash } from 'node:crypto';
import { BoundedCache } from '../base/bounded-cache.ts';
import { defaultPool } from '../base/pool.ts';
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

/** Returns the text with which all digests of a pool start. It is empty for the default pool. */
export function tagOfPool(pool: string): string {
  if (pool === defaultPool) return '';
  const known = tags.get(pool);
  if (known !== undefined) return known;
  const tag = `${poolMarker}${hash('sha256', pool, 'base64url')}`.slice(0, poolTagLength);
  tags.set(pool, tag);
  return tag;
}

/** Returns the tag of the pool to which a digest belongs. */
export function tagOfDigest(keyDigest: string): string {
  return keyDigest.startsWith(poolMarker) ? keyDigest.slice(0, poolTagLength) : '';
}

/**
 * Returns the part of a digest that tells the routing keys of its pool apart: all of it in the default pool, and 9
 * characters in any other.
 */
export function hashOfDigest(keyDigest: string): string {
  return keyDigest.slice(tagOfDigest(keyDigest).length);
}

/** Returns a number from 0 to 1 that is spread evenly over the routing keys of a pool, and is the same at every peer. */
export function fractionOfDigest(keyDigest: string): number {
  // Released peers read the bytes 8 and 9 in the default pool. In other pools, those bytes belong to the tag.
  const offset = tagOfDigest(keyDigest) === '' ? 8 : 12;
  return Buffer.from(keyDigest, 'base64url').readUInt16BE(offset) / 0x1_0000;
}

/** Moves the plain hash of a routing key into the pool with a given tag. */
export function digestWithTag(keyDigest: string, tag: string): string {
  return tag === '' ? keyDigest : `${tag}${keyDigest.slice(poolTagLength)}`;
}

/** Moves the plain hash of a routing key into a pool. */
export function digestInPool(keyDigest: string, pool: string): string {
  return pool === defaultPool ? keyDigest : `${tagOfPool(pool)}${keyDigest.slice(poolTagLength)}`;
}
