import type { KeyDigest } from '../../base/key-digest.ts';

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
