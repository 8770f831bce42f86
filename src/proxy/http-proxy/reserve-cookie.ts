import { httpLimits } from '../../protocol/http/limits.ts';
import { cookieValues } from '../../protocol/http/index.ts';
import { reserveCookieLimits } from './limits.ts';

/*
 * The reserve cookie lists stamps that cannot be in `BEKEY` and `BEROUTE`. A peer reads it if that pair is not its own.
 *
 * All clusters use the same names by default, so one browser may have to keep the stamps of several. A peer cannot
 * distinguish another cluster's stamps from those of a signing key that its own cluster has lost. It therefore writes the
 * usual pair, and moves the stamps that it would overwrite into the reserve, where their cluster finds them. The name of
 * the reserve depends on no signing key and no cluster, so a browser has one such cookie however often a key changes.
 *
 * The reserve also takes tentative stamps, which must not replace those of a parallel login; see `session-stamps.ts`.
 */

/** The name of the reserve cookie is that of `BEROUTE` with this suffix. */
export const reserveSuffix = '_RESERVE';

/** The signed values of both stamp cookies, which no peer has verified yet. */
export interface SignedPair {
  readonly bekey: string;
  readonly beroute: string;
  /** Whether the pair is void beside any usual pair with its cluster's signature, even one whose instance is gone. */
  readonly isTentative: boolean;
}

const tentativeMark = 't';

const signedForm = /^[\w%.!~*'()-]+\.[\w-]+\.[\w-]{22}$/;

/** Whether a text has the form of any cluster's stamp. Only such a text is safe to copy into a Set-Cookie header. */
export function isSigned(text: string): boolean {
  return text.length <= httpLimits.stampCookieBytesMax && signedForm.test(text);
}

/** Returns the stamps in the cookies of two names. A browser sends the cookies of both names in the same order. */
export function pairsIn(
  cookies: readonly string[],
  bekeyName: string,
  berouteName: string,
): SignedPair[] {
  const routes = cookieValues(cookies, berouteName, httpLimits.stampCookiesMax);
  return cookieValues(cookies, bekeyName, httpLimits.stampCookiesMax).flatMap((bekey, at) =>
    pairOf(bekey, routes[at]),
  );
}

/** Returns the entries of the cookies of one name, each cookie's newest entry first. */
export function entriesIn(cookies: readonly string[], name: string): string[] {
  return cookieValues(cookies, name, reserveCookieLimits.cookiesMax).flatMap((value) =>
    value.split('|', reserveCookieLimits.entriesMax),
  );
}

/** Returns the value of a cookie that lists entries. The last ones are dropped if there are too many. */
export function listOf(entries: readonly string[]): string {
  return [...new Set(entries)].slice(0, reserveCookieLimits.entriesMax).join('|');
}

export function reservedIn(cookies: readonly string[], name: string): SignedPair[] {
  return entriesIn(cookies, name).flatMap((entry) => pairOf(...entry.split(':', 3)));
}

export function reserveOf(pairs: readonly SignedPair[]): string {
  return listOf(
    pairs.map(
      ({ bekey, beroute, isTentative }) =>
        `${bekey}:${beroute}${isTentative ? `:${tentativeMark}` : ''}`,
    ),
  );
}

function pairOf(bekey = '', beroute = '', mark = ''): SignedPair[] {
  return isSigned(bekey) && isSigned(beroute)
    ? [{ bekey, beroute, isTentative: mark === tentativeMark }]
    : [];
}
