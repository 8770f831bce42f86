import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { keyLimits } from '../../base/limits.ts';
import { own } from '../../base/own-text.ts';
import { isShortenedDigest } from '../../protocol/ring/index.ts';
import type { Envelope } from './envelope.ts';
import { moduleCookie } from './limits.ts';
import { digestOf } from './routing-key.ts';

/** What a module learns of a routing key beyond its digest. */
export type KeyName = Pick<Envelope, 'keyText' | 'keyHash'>;

const cookiePair = new RegExp(String.raw`${moduleCookie}(?:_[\w-]{7})?=`);

/**
 * Returns a routing key as its session's name, or else as a hash if its digest is too short to stand for it. A name is
 * stored and shown to operators, so a routing key that a rule has cut from the Cookie header must not become one.
 *
 * @param secrets the values of the request's `SAILRING` cookies, in lower case
 */
export function keyNameOf(
  key: string,
  digest: KeyDigest,
  counters: Pick<Counters, 'count'>,
  secrets: readonly string[] = [],
): KeyName | undefined {
  if (key.length > keyLimits.keyTextCharactersMax) counters.count('sessions', 'key-too-long');
  else if (key !== '' && !isSecret(key, secrets)) return { keyText: own(key) };
  return isShortenedDigest(digest) ? { keyHash: digestOf(key) } : undefined;
}

function isSecret(key: string, secrets: readonly string[]): boolean {
  return cookiePair.test(key) || secrets.some((secret) => key.toLowerCase().includes(secret));
}
