import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { cookieValues } from '../../protocol/http/index.ts';
import { httpLimits } from '../../protocol/http/limits.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { digestOfCookie } from '../../cluster/routing/routing-key.ts';
import { moduleCookie } from '../../cluster/routing/limits.ts';

/*
 * The cookie `SAILRING` selects the session of a module's web client that has no routing key. Its value is a secret of
 * 128 random bits, so it needs no signature.
 */

const secretPattern = /^[0-9a-f]{32}$/;

export const moduleCookieAttributes = 'Path=/; HttpOnly; SameSite=Lax';

export function moduleCookieField(
  secret: string,
  attributes: string = moduleCookieAttributes,
): readonly [name: string, value: string] {
  return ['Set-Cookie', `${moduleCookie}=${secret}; ${attributes}`];
}

/**
 * Returns the secret in a request's cookie, or undefined if it has none in the form that peers issue.
 * @param cookies the values of the Cookie headers
 */
export function moduleSecretIn(cookies: readonly string[]): string | undefined {
  return moduleSecretsIn(cookies)[0];
}

/** Returns all secrets in a request's cookies. A browser sends one for each path and domain that has set the cookie. */
export function moduleSecretsIn(cookies: readonly string[]): readonly string[] {
  return cookieValues(cookies, moduleCookie, httpLimits.stampCookiesMax).filter((value) =>
    secretPattern.test(value),
  );
}

/** Returns the digest of the session that a secret selects, or an empty string if there is no secret. */
export function moduleSessionOf(secret: string | undefined, pool: string): KeyDigest {
  return secret === undefined ? noDigest : digestInPool(digestOfCookie(secret), pool);
}
