import { applicationCookies, httpSessionCookies } from './limits.ts';
import { isModuleCookie } from './module-cookie.ts';
import { reserveSuffix } from './reserve-cookie.ts';
import { type HeaderBlock, parseSetCookie, type SetCookie } from '../../protocol/http/index.ts';

/** The names of the stamp cookies and of the application's session cookies. */
export interface SessionCookieNames {
  readonly bekeyCookie: string;
  readonly berouteCookie: string;
  /** The names of the cookies that start a session. If this is undefined, any cookie may. */
  readonly sessionCookies: readonly string[] | undefined;
}

/**
 * The evidence that a cookie identifies a session, strongest first. `named`: its name is known. `secret`: its value is
 * long enough for a secret. `hidden`: it is HttpOnly. `any`: there is no evidence.
 */
export type Likeness = 'named' | 'secret' | 'hidden' | 'any';

/** A cookie that a response sets, rather than deletes, and that may identify a session. */
export interface CandidateCookie extends SetCookie {
  readonly likeness: Likeness;
}

const known: ReadonlySet<string> = new Set(httpSessionCookies);
const surestFirst: readonly Likeness[] = ['named', 'secret', 'hidden', 'any'];

const preferenceWord =
  /(?:^|[^a-z])(?:lang|language|lng|locale|culture|i18n|i18next|theme|currency|timezone|tz|consent)(?![a-z])/i;
const preferenceAtEnd = /(?:language|locale|culture|consent)$/i;

/** Whether a cookie's name shows that it stores a preference. A long value needs clearer evidence, since it may be a secret. */
export function isPreference({ name, likeness, isHttpOnly }: CandidateCookie): boolean {
  if (likeness === 'named' || (likeness === 'secret' && isHttpOnly)) return false;
  return preferenceAtEnd.test(name) || (likeness !== 'secret' && preferenceWord.test(name));
}

/** Finds the cookies in a response that may start a session. It needs heuristics, because frameworks allow any name. */
export class SessionCookies {
  readonly #stamps: ReadonlySet<string>;
  readonly #names: ReadonlySet<string> | undefined;

  constructor({ bekeyCookie, berouteCookie, sessionCookies }: SessionCookieNames) {
    this.#stamps = new Set([bekeyCookie, berouteCookie]);
    this.#names = sessionCookies && new Set(sessionCookies);
  }

  /**
   * Returns the cookies of a response that may identify a session, the most likely one first.
   * @param now seconds since 1970
   */
  setBy(headers: HeaderBlock, now: number): readonly CandidateCookie[] {
    const found: CandidateCookie[] = [];
    for (const text of headers.all('set-cookie')) {
      const cookie = parseSetCookie(text);
      if (cookie === undefined || !stays(cookie, now) || !this.#mayBe(cookie.name)) continue;
      found.push({ ...cookie, likeness: this.#likenessOf(cookie) });
    }
    return found.sort((a, b) => surestFirst.indexOf(a.likeness) - surestFirst.indexOf(b.likeness));
  }

  #mayBe(name: string): boolean {
    if (isModuleCookie(name)) return true;
    if (this.#names !== undefined) return this.#names.has(name);
    return !this.#stamps.has(name) && !name.endsWith(reserveSuffix);
  }

  #likenessOf({ name, value, isHttpOnly }: SetCookie): Likeness {
    if (this.#names !== undefined || known.has(name) || isModuleCookie(name)) return 'named';
    if (value.length >= applicationCookies.secretCharactersMin) return 'secret';
    return isHttpOnly ? 'hidden' : 'any';
  }
}

/** Whether a Set-Cookie stores a cookie. An empty value or an expiry in the past deletes it. */
function stays({ value, maxAge, expires }: SetCookie, now: number): boolean {
  if (value === '') return false;
  return maxAge === undefined ? expires === undefined || expires > now : maxAge > 0;
}
