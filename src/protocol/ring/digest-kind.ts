import type { KeyDigest } from '../../base/key-digest.ts';
import { endOfDigest, isKeyDigest, poolTagLength, tagOfDigest } from './pool-digest.ts';

/*
 * A digest selects both a place on the ring and a session. The digests in this file share the place of a plain digest,
 * but name another session.
 *
 * The 22 characters of a digest hold 128 bits, so its last character has four unused bits. The lowest one marks the
 * digest of a Call-ID. No routing key of a rule can have that digest, whatever its text is.
 */

const digestLength = 22;
const plainEnds = 'AQgw';
const callEnds = 'BRhx';

/** Returns the digest that names the session of a call without a routing key. */
export function digestOfCall(hashOfCallId: KeyDigest): KeyDigest {
  return withEnd(hashOfCallId, plainEnds, callEnds);
}

export function isDigestOfCall(keyDigest: KeyDigest): boolean {
  const text: string = keyDigest;
  return text.length === digestLength && callEnds.includes(text[digestLength - 1]!);
}

/** Returns the digest that names the session of one web client, among all whose sticky cookies have the same digest. */
export function digestOfVisitor(keyDigest: KeyDigest, visitor: string): KeyDigest {
  return `${keyDigest}.${visitor}` as KeyDigest;
}

/** The number of characters that a pool's tag has replaced in a digest. */
export const restLength: number = poolTagLength;

/** Whether a digest names the session of a routing key or a cookie by only a part of its hash, as in a named pool. */
export function isShortenedDigest(keyDigest: KeyDigest): boolean {
  return (
    keyDigest.length === digestLength && tagOfDigest(keyDigest) !== '' && !isDigestOfCall(keyDigest)
  );
}

/**
 * Returns the digest that names the session of one routing key, among all that have the same shortened digest.
 * @param hash the plain hash of that routing key, or its start
 */
export function longDigest(short: KeyDigest, hash: string): KeyDigest {
  return `${short}.${hash.slice(0, restLength)}` as KeyDigest;
}

/** Returns the digest by which the cluster finds a session. It differs only for a {@link longDigest}. */
export function shortDigest(keyDigest: KeyDigest): KeyDigest {
  const text: string = keyDigest;
  return text.length > digestLength ? (text.slice(0, digestLength) as KeyDigest) : keyDigest;
}

/** Returns what a {@link longDigest} has added, or an empty string for any other digest. */
export function restOfDigest(keyDigest: KeyDigest): string {
  return (keyDigest as string).slice(digestLength + 1);
}

/** Returns the plain hash from which a {@link longDigest} was made, or undefined for any other digest. */
export function hashInDigest(keyDigest: KeyDigest): string | undefined {
  const rest = restOfDigest(keyDigest);
  return rest === '' ? undefined : rest + endOfDigest(shortDigest(keyDigest));
}

/** Whether a text from outside has the form of the key of a module's session. */
export function isSessionDigest(text: string): text is KeyDigest {
  const [, short = text] = /^(.*)\.[\w-]{13}$/.exec(text) ?? [];
  return isKeyDigest(short) && (short === text || isShortenedDigest(short));
}

/** Returns the plain digest, which decides the instance and the worker process for all kinds of session. */
export function placeOfDigest(keyDigest: KeyDigest): KeyDigest {
  const text: string = keyDigest;
  if (text.length === digestLength) return withEnd(keyDigest, callEnds, plainEnds);
  return text[digestLength] === '.' ? (text.slice(0, digestLength) as KeyDigest) : keyDigest;
}

function withEnd(keyDigest: KeyDigest, from: string, to: string): KeyDigest {
  const text: string = keyDigest;
  const at = from.indexOf(text[digestLength - 1] ?? '-');
  return at < 0 ? keyDigest : ((text.slice(0, digestLength - 1) + to[at]!) as KeyDigest);
}
