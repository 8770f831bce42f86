import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import { HeaderBlock } from '../../protocol/http/index.ts';
import { digestInPool, poolSuffix, tagOfPool } from '../../protocol/ring/index.ts';
import { featureLevels } from '../../cluster/features.ts';
import { digestOfCookie } from '../../cluster/routing/routing-key.ts';
import { moduleCookie } from '../../cluster/routing/limits.ts';

/*
 * The cookie `SAILRING` selects the session of a module's web client that has no routing key. Its value is a secret of
 * 128 random bits, so it needs no signature. `sessions/module/web/cookie-session.ts` decides when it is renewed.
 *
 * The cookie of a named pool has that pool's suffix, so that two modules on one host name do not replace each other's.
 * A named pool also reads the plain name, which all pools use below `featureLevels.ownCookies`.
 */

/** Keeps the first plain cookie that the default pool replaces, because it may still be the login for a named pool. */
export const replacedCookie = `${moduleCookie}_earlier`;

export interface ModuleCookie {
  readonly name: string;
  readonly secret: string;
}

const namePattern = new RegExp(String.raw`^${moduleCookie}(?:_[\w-]{7})?$`);
const pairPattern = new RegExp(
  String.raw`(?:^|;)[ \t]*(${moduleCookie}(?:_[\w-]{7})?)="?([0-9a-f]{32})"?\s*(?=;|$)`,
  'g',
);

export function isModuleCookie(name: string): boolean {
  return namePattern.test(name);
}

/** @param level the cluster protocol level */
export function moduleCookieName(pool: string, level: number): string {
  const isPlain = pool === defaultPool || level < featureLevels.ownCookies;
  return isPlain ? moduleCookie : `${moduleCookie}_${poolSuffix(tagOfPool(pool))}`;
}

export function moduleCookieAttributes(isHttps: boolean): string {
  return `Path=/; HttpOnly; SameSite=Lax${isHttps ? '; Secure' : ''}`;
}

export function moduleCookieField(
  { name, secret }: ModuleCookie,
  attributes: string,
): readonly [name: string, value: string] {
  return ['Set-Cookie', `${name}=${secret}; ${attributes}`];
}

/**
 * Returns the secret that selects a request's session, or undefined if it has none in the form that peers issue.
 *
 * @param cookies the values of the Cookie headers
 * @param name the {@link moduleCookieName}
 */
export function moduleSecretIn(cookies: readonly string[], name: string): string | undefined {
  return candidatesIn(cookies, name)[0]?.secret;
}

/** Returns the cookies that a pool reads, in the order of their precedence. */
function candidatesIn(cookies: readonly string[], name: string): ModuleCookie[] {
  const all = moduleCookiesIn(cookies);
  const names = name === moduleCookie ? [name] : [name, replacedCookie, moduleCookie];
  return names.flatMap((each) => all.find((it) => it.name === each) ?? []);
}

/** Returns the cookies of all modules. A browser sends one for each pool, path and domain that has set it. */
export function moduleCookiesIn(cookies: readonly string[]): readonly ModuleCookie[] {
  return cookies
    .filter((line) => line.includes(moduleCookie))
    .flatMap((line) => [...line.matchAll(pairPattern)])
    .map(([, name, secret]) => ({ name: name!, secret: secret! }));
}

/** Returns the cookie that has selected a session, if there is one. */
export function moduleCookieOf(
  session: KeyDigest,
  cookies: readonly string[],
  pool: string,
): ModuleCookie | undefined {
  return candidatesIn(cookies, moduleCookieName(pool, Infinity)).find(
    ({ secret }) => moduleSessionOf(secret, pool) === session,
  );
}

/** Returns the digest of the session that a secret selects, or an empty string if there is no secret. */
export function moduleSessionOf(secret: string | undefined, pool: string): KeyDigest {
  return secret === undefined ? noDigest : digestInPool(digestOfCookie(secret), pool);
}

/** Removes the cookies of other modules from a request, because each is a visitor's password for that module. */
export function withoutOtherCookies(headers: HeaderBlock, ownName: string): HeaderBlock {
  const isOthers = (name: string): boolean => name !== ownName && isModuleCookie(name);
  if (!moduleCookiesIn(headers.all('cookie')).some(({ name }) => isOthers(name))) return headers;
  const kept = headers
    .all('cookie')
    .flatMap((line) => line.split(';'))
    .filter((pair) => !isOthers(pair.split('=', 1)[0]!.trim()));
  const rest = headers.filtered((lower) => lower !== 'cookie');
  return kept.length === 0
    ? rest
    : rest.joinedWith(HeaderBlock.of([['Cookie', kept.join(';').trim()]]));
}
