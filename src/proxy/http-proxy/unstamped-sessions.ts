import { cookieValues, type ResponseHead } from '../../protocol/http/index.ts';
import { poolCookieLimits } from './limits.ts';
import type { HttpRoute } from './route.ts';
import type { SessionCookieNames } from './session-cookies.ts';
import { suitsSharedCache } from './shared-cache.ts';

/** Matches a Cookie header in which the name of a cookie suggests a login. */
const loginName =
  /(?:^|;)[^=;]{0,64}(?:sess|sid(?![a-z])|auth|token|jwt|login|logged|identity)[^=;]{0,64}=/iu;

/**
 * Returns whether a response makes a client sticky that has cookies but no stamps. Its session may have begun before the
 * peers were installed, or may have outlived its stamps, and many applications never set their cookie again.
 *
 * @param response with the headers that the client gets
 */
export function adoptsSession(
  { head, held, isBound }: HttpRoute,
  response: ResponseHead,
  { sessionCookies, bekeyCookie }: SessionCookieNames,
): boolean {
  // A routing key or a session ID already keeps the client at an instance, and a failing instance must not keep it.
  if (isBound || response.status >= 500 || suitsSharedCache(head, response)) return false;
  const cookies = head.headers.all('cookie');
  // These stamps must not displace those of sessions in other pools.
  const poolCount = (held.cookies ?? []).join().split(`${bekeyCookie}_`).length - 1;
  if (poolCount >= poolCookieLimits.adoptedPoolsMax) return false;
  if (sessionCookies !== undefined)
    return sessionCookies.some((name) => cookieValues(cookies, name, 1).length > 0);
  // A page sends its requests in parallel. If one of them starts a session, the stamps of a slower one would replace
  // that session's stamps. Such requests therefore need a sign that the session exists already.
  const isOfPage = (head.headers.get('sec-fetch-dest') ?? 'document') !== 'document';
  return !isOfPage || cookies.some((line) => loginName.test(line));
}
