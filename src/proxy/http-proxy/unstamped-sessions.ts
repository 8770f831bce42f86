import { cookieValues, type RequestHead, type ResponseHead } from '../../protocol/http/index.ts';
import { poolCookieLimits } from './limits.ts';
import type { HttpRoute } from './route.ts';
import type { HttpRouting } from './routing.ts';
import type { SessionCookieNames } from './session-cookies.ts';
import { suitsSharedCache } from './shared-cache.ts';
import { hintSuffix } from './stamp-cookies.ts';

/**
 * Returns whether a response gives the hint cookie to a client that has cookies but no stamps. Its session may have begun
 * before the peers were installed, and many applications never set their cookie again.
 *
 * The stamps themselves cannot serve for that. A parallel response may be starting a session, and would lose its stamps
 * to this one.
 *
 * @param response with the headers that the client gets
 */
export function needsHint(
  { head, held, isBound, reason }: HttpRoute,
  response: ResponseHead,
  { sessionCookies }: SessionCookieNames,
): boolean {
  // A routing key or a session ID already keeps the client at an instance, and a failing instance must not keep it.
  if (isBound || reason === 'rule' || response.status >= 500) return false;
  if (suitsSharedCache(head, response)) return false;
  const cookies = head.headers.all('cookie');
  const poolCount = cookies.join().split(`${hintSuffix}=`).length - 1;
  if (held.hint === undefined && poolCount >= poolCookieLimits.hintsMax) return false;
  return mayHaveSession(cookies, sessionCookies);
}

/**
 * Returns a text that is the same for the WebSockets that a client with cookies opens together, or undefined for any other
 * request. They all start before a hint can arrive, and then stay at their instances.
 */
export function sharedTextOf(
  { framing, headers }: RequestHead,
  { stampMode, sessionCookies }: HttpRouting,
): string | undefined {
  if (framing.kind !== 'tunnel' || stampMode === 'session') return undefined;
  const cookies = headers.all('cookie');
  return mayHaveSession(cookies, sessionCookies) ? cookies.join('; ') : undefined;
}

function mayHaveSession(cookies: readonly string[], names: readonly string[] | undefined): boolean {
  return names?.some((name) => cookieValues(cookies, name, 1).length > 0) ?? cookies.length > 0;
}
