import type { Counters } from '../../base/counters.ts';
import { keyLimits } from '../../base/limits.ts';
import { own } from '../../base/own-text.ts';
import { moduleCookie } from './limits.ts';

const cookiePrefix = `${moduleCookie}=`;

/**
 * Returns a routing key as `Envelope.keyText`, or undefined if its session must do without a name. A name is stored and
 * shown to operators, so a routing key that a rule has cut from the Cookie header must not become one.
 *
 * @param secrets the values of the request's `SAILRING` cookies, in lower case
 */
export function keyTextOf(
  key: string,
  counters: Pick<Counters, 'count'>,
  secrets: readonly string[] = [],
): string | undefined {
  if (key.length > keyLimits.keyTextCharactersMax) {
    counters.count('sessions', 'key-too-long');
    return undefined;
  }
  const isSecret =
    key.includes(cookiePrefix) || secrets.some((secret) => key.toLowerCase().includes(secret));
  return key === '' || isSecret ? undefined : own(key);
}
