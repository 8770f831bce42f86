import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import { strictlyPercentDecoded } from '../../base/unicode.ts';
import { httpLimits } from '../../protocol/http/limits.ts';
import { cookieValues, HeaderBlock, type SameSite } from '../../protocol/http/index.ts';
import { poolSuffix, tagOfDigest, tagOfPool } from '../../protocol/ring/index.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { type CookieReach, isSameCookie, ownReach, parseReach, reachText } from './cookie-reach.ts';
import { poolCookieLimits } from './limits.ts';
import { moduleCookieAttributes, moduleCookieField, type ModuleCookie } from './module-cookie.ts';

/** The configured attributes of the stamp cookies. An omitted attribute follows the application's session cookie. */
export interface StampCookieSettings {
  readonly path: string;
  readonly domain?: string;
  readonly maxAgeSeconds?: number;
  /**
   * If true, the stamp cookies always get the Secure attribute. If false, they follow the application's session cookie.
   */
  readonly secure: boolean;
  readonly sameSite?: SameSite;
}

/** The names and attributes of the stamp cookies. */
export interface StampCookieNames {
  readonly bekeyCookie: string;
  readonly berouteCookie: string;
  readonly stampCookies: StampCookieSettings;
}

/**
 * Builds the attributes of both stamp cookies (RFC 6265 section 4.1.2).
 * @param now seconds since 1970
 */
export function cookieAttributes(
  settings: StampCookieSettings,
  reach: CookieReach,
  now: number,
): string {
  const domain = settings.domain ?? reach.domain;
  const rest = reach.until === undefined ? undefined : Math.max(1, reach.until - now);
  const maxAge = settings.maxAgeSeconds ?? rest;
  const sameSite = settings.sameSite ?? reach.sameSite;
  return (
    `Path=${settings.path}` +
    (domain === undefined ? '' : `; Domain=${domain}`) +
    (maxAge === undefined ? '' : `; Max-Age=${maxAge}`) +
    '; HttpOnly' +
    (sameSite === undefined ? '' : `; SameSite=${sameSite}`) +
    (settings.secure || reach.isSecure ? '; Secure' : '') +
    (reach.isPartitioned ? '; Partitioned' : '')
  );
}

/** The valid stamps that a client sent. */
export interface HeldStamps {
  /** The digest of the routing key, from the `BEKEY` cookie. */
  readonly bekey: KeyDigest | undefined;
  /** The name that only this client's `BEKEY` cookie has; see `session-selection.ts`. */
  readonly visitor?: string | undefined;
  /** The name of the session's instance, from the `BEROUTE` cookie. */
  readonly beroute: string | undefined;
  /** The instance that a client without stamps has used before; see `unstamped-sessions.ts`. */
  readonly hint?: string | undefined;
  /**
   * The attributes with which the stamp cookies were set, encoded by {@link reachText}; empty if the cookies do not
   * record them.
   */
  readonly reach: string;
  /** Whether a stamp cookie failed verification. */
  readonly isForged: boolean;
  /** The values of the Cookie headers, which may hold the stamps of other pools; omitted for the default pool. */
  readonly cookies?: readonly string[];
}

/** The stamps of every request without a Cookie header. */
export const noCookies: HeldStamps = {
  bekey: undefined,
  beroute: undefined,
  reach: '',
  isForged: false,
};

/** The name of the hint cookie is that of `BEROUTE` with this suffix. */
export const hintSuffix = '_HINT';

/** The length of a key digest in characters. */
const digestLength = 22;

/** The number of characters of a pool's tag that its cookie names end in. */
const suffixLength = 7;

/** Returns the names of a pool's stamp cookies. They end in a hash, because a pool name can be long. */
export function cookieNamesOf(names: StampCookieNames, pool: string): StampCookieNames {
  return pool === defaultPool ? names : withSuffix(names, poolSuffix(tagOfPool(pool)));
}

function withSuffix(names: StampCookieNames, suffix: string): StampCookieNames {
  const { bekeyCookie, berouteCookie, stampCookies } = names;
  return {
    bekeyCookie: `${bekeyCookie}_${suffix}`,
    berouteCookie: `${berouteCookie}_${suffix}`,
    stampCookies,
  };
}

/** The stamps to set for a session. */
export interface NewStamps {
  readonly bekey: KeyDigest;
  readonly beroute: string;
  readonly visitor: string | undefined;
  /** The cookie `SAILRING`, if `bekey` is its digest. It must reach as far as the stamps, but never loses `Secure` over HTTPS. */
  readonly moduleCookie: ModuleCookie | undefined;
  readonly isHttps: boolean;
  readonly reach: CookieReach;
}

/**
 * Reads and writes the two sticky cookies of an HTTP session, each in the form `<value>.<keyId>.<mac>`. Browsers do not
 * send a cookie's attributes back, so the value of `BEKEY` is `<digest>.~<visitor>.<scope>`.
 *
 * Each pool has its own pair of cookies, so that a browser can have sessions in several pools of one host.
 */
export class StampCookies {
  readonly #names: StampCookieNames;
  /** The configured names, which are those of the default pool. */
  readonly #configured: StampCookieNames;
  readonly #tag: string;
  readonly #stamper: Stamper;
  readonly #counters: Counters;
  /** Whether a cookie name has the `__Host-` prefix, which forbids a Domain (RFC 6265bis section 4.1.3.2). */
  readonly #isOfOneHost: boolean;

  constructor(
    names: StampCookieNames,
    stamper: Stamper,
    counters: Counters,
    pool: string = defaultPool,
  ) {
    this.#names = cookieNamesOf(names, pool);
    this.#configured = names;
    this.#tag = tagOfPool(pool);
    const { bekeyCookie, berouteCookie } = names;
    this.#isOfOneHost = /^__host-/im.test(`${bekeyCookie}\n${berouteCookie}`);
    this.#stamper = stamper;
    this.#counters = counters;
  }

  /**
   * Returns the first valid stamp of each name. Invalid ones are counted and ignored.
   *
   * @param cookies the values of the Cookie headers
   */
  read(cookies: readonly string[]): HeldStamps {
    if (cookies.length === 0) return noCookies;
    const bekey = this.#first(cookies, 'bekey', this.#names.bekeyCookie);
    const beroute = this.#first(cookies, 'beroute', this.#names.berouteCookie);
    const { digest, visitor, reach } = partsOfKey(bekey.value ?? '');
    const held = {
      // A client can copy another pool's valid stamp into this pool's cookie.
      bekey: digest !== '' && tagOfDigest(digest) === this.#tag ? digest : undefined,
      visitor,
      beroute: beroute.value && this.#stamper.opaqueNames.reveal(beroute.value),
      hint: (beroute.value ?? bekey.value) === undefined ? this.#hintIn(cookies) : undefined,
      reach,
      isForged: bekey.isForged || beroute.isForged,
    };
    return this.#tag === '' ? held : { ...held, cookies };
  }

  /** An invalid hint is not counted, because another site on the same host may have set it. */
  #hintIn(cookies: readonly string[]): string | undefined {
    const [text] = cookieValues(cookies, this.#names.berouteCookie + hintSuffix, 1);
    const value = text && this.#verified('beroute', text);
    return value && this.#stamper.opaqueNames.reveal(value);
  }

  /** @param now seconds since 1970 */
  writeHint(instance: string, isHttps: boolean, now: number): HeaderBlock {
    const { berouteCookie, stampCookies } = this.#names;
    const value = this.#signed('beroute', this.#stamper.opaqueNames.conceal(instance));
    const attributes = cookieAttributes(stampCookies, ownReach(isHttps), now);
    return HeaderBlock.of([
      ['Set-Cookie', `${berouteCookie}${hintSuffix}=${value}; ${attributes}`],
    ]);
  }

  /**
   * Returns the Set-Cookie headers for both stamps, preceded by deletions of old stamps that they would not replace.
   *
   * @param now seconds since 1970
   */
  write(stamps: NewStamps, held: HeldStamps, now: number): HeaderBlock {
    const { bekeyCookie, berouteCookie, stampCookies } = this.#names;
    const { visitor, moduleCookie, isHttps } = stamps;
    const { bekey, beroute } = this.#stamper.concealed(stamps);
    const isFixed = this.#isOfOneHost || stampCookies.domain !== undefined;
    const reach = isFixed ? { ...stamps.reach, domain: undefined } : stamps.reach;
    const attributes = cookieAttributes(stampCookies, reach, now);
    const named = visitor === undefined ? bekey : `${bekey}.~${visitor}`;
    const key = `${named}.${reachText(reach)}`;
    const widened = cookieAttributes(
      stampCookies,
      { ...reach, isSecure: reach.isSecure || isHttps },
      now,
    );
    const isWidened = moduleCookie !== undefined && widened !== moduleCookieAttributes(isHttps);
    return HeaderBlock.of([
      ...this.#removal(held, reach),
      ...this.#eviction(held),
      ...(isWidened ? [moduleCookieField(moduleCookie, widened)] : []),
      ['Set-Cookie', `${bekeyCookie}=${this.#signed('bekey', key)}; ${attributes}`],
      ['Set-Cookie', `${berouteCookie}=${this.#signed('beroute', beroute)}; ${attributes}`],
    ]);
  }

  /**
   * Returns Set-Cookie headers that delete the client's old stamp cookies if their Domain or Partitioned attribute
   * differs from the new ones. The browser would otherwise keep both sets, and the old stamps would misroute requests.
   */
  #removal(held: HeldStamps, reach: CookieReach): (readonly [string, string])[] {
    if (held.bekey === undefined && held.beroute === undefined) return [];
    const before = parseReach(held.reach) ?? ownReach(reach.isSecure);
    return isSameCookie(before, reach) ? [] : deletion(this.#names, before);
  }

  /**
   * Returns Set-Cookie headers that delete the stamps of other pools if the browser has too many. Browsers send their
   * oldest cookies first (RFC 6265 section 5.4), and those are deleted.
   */
  #eviction({ cookies = [] }: HeldStamps): (readonly [string, string])[] {
    const prefix = `${this.#configured.bekeyCookie}_`;
    const others = cookies
      .flatMap((line) => line.split(';'))
      .map((pair) => pair.trim())
      .filter((pair) => pair.startsWith(prefix) && !pair.startsWith(`${this.#names.bekeyCookie}=`));
    const excess = Math.min(
      others.length + 1 - poolCookieLimits.poolsMax,
      poolCookieLimits.evictionsMax,
    );
    return others.slice(0, Math.max(0, excess)).flatMap((pair) => {
      const key = this.#verified('bekey', pair.slice(prefix.length + suffixLength + 1)) ?? '';
      const { digest, reach: scope } = partsOfKey(key);
      const reach = parseReach(scope);
      if (reach === undefined) return [];
      this.#counters.count('http_overlooked', 'pool-stamps');
      return deletion(withSuffix(this.#configured, poolSuffix(tagOfDigest(digest))), reach);
    });
  }

  #first(
    cookies: readonly string[],
    kind: 'bekey' | 'beroute',
    name: string,
  ): { value: string | undefined; isForged: boolean } {
    let isForged = false;
    for (const text of cookieValues(cookies, name, httpLimits.stampCookiesMax)) {
      const value = this.#verified(kind, text);
      if (value !== undefined) return { value, isForged };
      this.#counters.count('stamps_invalid', kind);
      isForged = true;
    }
    return { value: undefined, isForged };
  }

  #verified(kind: 'bekey' | 'beroute', text: string): string | undefined {
    if (text.length > httpLimits.stampCookieBytesMax) return undefined;
    const macDot = text.lastIndexOf('.');
    const keyDot = text.lastIndexOf('.', macDot - 1);
    if (macDot < 0 || keyDot < 1) return undefined;
    const value = strictlyPercentDecoded(text.slice(0, keyDot));
    if (value === undefined) return undefined;
    return this.#stamper.verify(kind, value, text.slice(keyDot + 1)) ? value : undefined;
  }

  #signed(kind: 'bekey' | 'beroute', value: string): string {
    return `${encodeURIComponent(value)}.${this.#stamper.sign(kind, value)}`;
  }
}

function partsOfKey(value: string): Pick<HeldStamps, 'visitor' | 'reach'> & { digest: KeyDigest } {
  if (value[digestLength] !== '.') return { digest: value as KeyDigest, reach: '' };
  const digest = value.slice(0, digestLength) as KeyDigest;
  const rest = value.slice(digestLength + 1);
  if (!rest.startsWith('~')) return { digest, reach: rest };
  const end = rest.indexOf('.');
  return { digest, visitor: rest.slice(1, end), reach: rest.slice(end + 1) };
}

/** Returns the Set-Cookie headers that delete a pair of stamp cookies that were set with the given scope. */
function deletion(names: StampCookieNames, reach: CookieReach): (readonly [string, string])[] {
  const ended = cookieAttributes({ ...names.stampCookies, maxAgeSeconds: 0 }, reach, 0);
  return [names.bekeyCookie, names.berouteCookie].map((name) => [
    'Set-Cookie',
    `${name}=; ${ended}`,
  ]);
}
