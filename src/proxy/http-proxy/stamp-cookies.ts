import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import { strictlyPercentDecoded } from '../../base/unicode.ts';
import { httpLimits } from '../../protocol/http/limits.ts';
import { cookieValues, HeaderBlock, type SameSite } from '../../protocol/http/index.ts';
import { poolSuffix, tagOfDigest, tagOfPool } from '../../protocol/ring/index.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import {
  type CookieReach,
  isSameCookie,
  ownReach,
  parseReach,
  reachText,
  widerReach,
} from './cookie-reach.ts';
import { poolCookieLimits } from './limits.ts';
import { moduleCookieAttributes, moduleCookieField, type ModuleCookie } from './module-cookie.ts';
import {
  entriesIn,
  isSigned,
  listOf,
  pairsIn,
  reservedIn,
  reserveOf,
  reserveSuffix,
  type SignedPair,
} from './reserve-cookie.ts';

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
  /** Set if the stamps come from the reserve cookie; see `reserve-cookie.ts`. */
  readonly isReserved?: true;
  /** Set if `BEKEY` was signed with a key that now only verifies. The stamps are then renewed, so that this key can be removed. */
  readonly hasFormerKey?: true;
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
  /** Whether the stamps go into the reserve cookie. */
  readonly isReserved: boolean;
  /** Whether they go there only to yield to the stamps of a parallel login. */
  readonly isTentative: boolean;
}

/** The cookies that a client will have after a response, before this peer adds its own. */
export interface ClientCookies {
  /** The values of the request's Cookie headers. */
  readonly sent: readonly string[];
  /** The `name=value` of each Set-Cookie header of the response. */
  readonly set: readonly string[];
}

/** The names of a pool's instances. They identify a cluster's stamps if another cluster has the same signing key. */
export interface KnownInstances {
  has(name: string): boolean;
}

type Field = readonly [name: string, value: string];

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
  readonly #reserveName: string;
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
    this.#reserveName = this.#names.berouteCookie + reserveSuffix;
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
  read(cookies: readonly string[], instances?: KnownInstances): HeldStamps {
    if (cookies.length === 0) return noCookies;
    const reserved = this.#reservedFor(cookies, instances);
    const bekey = this.#first(cookies, 'bekey', reserved);
    const beroute = this.#first(cookies, 'beroute', reserved);
    const { digest, visitor, reach } = partsOfKey(bekey.value ?? '');
    const held = {
      // A client can copy another pool's valid stamp into this pool's cookie.
      bekey: digest !== '' && tagOfDigest(digest) === this.#tag ? digest : undefined,
      visitor,
      beroute: beroute.value && this.#stamper.opaqueNames.reveal(beroute.value),
      hint: (beroute.value ?? bekey.value) === undefined ? this.#hintIn(cookies) : undefined,
      reach,
      isForged: bekey.isForged || beroute.isForged,
      ...(bekey.hasFormerKey && { hasFormerKey: true as const }),
    };
    const placed = reserved === undefined ? held : { ...held, isReserved: true as const };
    return this.#tag === '' ? placed : { ...placed, cookies };
  }

  /** Returns this cluster's entry of the reserve cookie, unless the usual cookies take precedence. */
  #reservedFor(cookies: readonly string[], instances?: KnownInstances): SignedPair | undefined {
    if (!cookies.some((line) => line.includes(this.#reserveName))) return undefined;
    const usual = valuesOf(cookies, this.#names.berouteCookie);
    if (usual.some((text) => this.#isOwn(text, instances))) return undefined;
    const reserved = reservedIn(cookies, this.#reserveName);
    const known = reserved.find(({ beroute }) => this.#isOwn(beroute, instances));
    if (usual.some((text) => this.#isOwn(text))) return known?.isTentative ? undefined : known;
    return known ?? reserved.find(({ beroute }) => this.#isOwn(beroute));
  }

  /** Whether this cluster has signed a value of `BEROUTE`, and whether that names one of `instances` if they are given. */
  #isOwn(text: string, instances?: KnownInstances): boolean {
    const value = this.#verified('beroute', text);
    return value !== undefined && (instances?.has(this.#stamper.opaqueNames.reveal(value)) ?? true);
  }

  #pairsIn(cookies: readonly string[]): SignedPair[] {
    return pairsIn(cookies, this.#names.bekeyCookie, this.#names.berouteCookie);
  }

  #foreignPairsIn(cookies: readonly string[]): SignedPair[] {
    return this.#pairsIn(cookies).filter(({ beroute }) => !this.#isOwn(beroute));
  }

  /** Whether a response has the stamps of a cluster behind this one. */
  isSetBehind({ set }: ClientCookies, instances: KnownInstances): boolean {
    return this.#pairsIn(set).some(({ beroute }) => !this.#isOwn(beroute, instances));
  }

  /** Whether this cluster's stamps are in the reserve because other stamps have the usual names. */
  isDisplaced(held: HeldStamps, { sent }: ClientCookies): boolean {
    return held.isReserved === true && this.#pairsIn(sent).length > 0;
  }

  /** An invalid hint is not counted, because another site on the same host may have set it. */
  #hintIn(cookies: readonly string[]): string | undefined {
    const text = entriesIn(cookies, this.#names.berouteCookie + hintSuffix).find((it) =>
      this.#isOwn(it),
    );
    const value = text && this.#verified('beroute', text);
    return value && this.#stamper.opaqueNames.reveal(value);
  }

  /**
   * Returns the Set-Cookie header of the hint, which keeps the hints of other clusters.
   * @param now seconds since 1970
   */
  writeHint(instance: string, sent: readonly string[], isHttps: boolean, now: number): HeaderBlock {
    const { berouteCookie, stampCookies } = this.#names;
    const others = entriesIn(sent, berouteCookie + hintSuffix).filter(
      (it) => isSigned(it) && !this.#isOwn(it),
    );
    const value = listOf([
      this.#signed('beroute', this.#stamper.opaqueNames.conceal(instance)),
      ...others,
    ]);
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
  write(stamps: NewStamps, held: HeldStamps, client: ClientCookies, now: number): HeaderBlock {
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
    const own = { bekey: this.#signed('bekey', key), beroute: this.#signed('beroute', beroute) };
    const usual: Field[] = [
      ['Set-Cookie', `${bekeyCookie}=${own.bekey}; ${attributes}`],
      ['Set-Cookie', `${berouteCookie}=${own.beroute}; ${attributes}`],
    ];
    const added = stamps.isReserved
      ? [{ ...own, isTentative: stamps.isTentative }]
      : this.#overwritten(held, client, reach);
    return HeaderBlock.of([
      ...this.#removal(held, reach),
      ...this.#eviction(held),
      ...(isWidened ? [moduleCookieField(moduleCookie, widened)] : []),
      ...this.#reserve(added, client, reach, now),
      ...(stamps.isReserved ? [] : usual),
    ]);
  }

  /** Returns the stamps of other clusters that a pair of cookies with the given scope may replace. */
  #overwritten(held: HeldStamps, { sent }: ClientCookies, reach: CookieReach): SignedPair[] {
    const before = held.isReserved ? undefined : parseReach(held.reach);
    if (before !== undefined && isSameCookie(before, reach)) return [];
    return this.#foreignPairsIn(sent);
  }

  /**
   * Returns the Set-Cookie header that adds stamps to the reserve cookie and removes this cluster's earlier ones, or
   * nothing if the cookie stays as it is. The cookie reaches as far as each of its stamps, but is Secure if one
   * of them is, because a stamp's visitor opens the values that a server keeps.
   */
  #reserve(
    added: readonly SignedPair[],
    { sent, set }: ClientCookies,
    reach: CookieReach,
    now: number,
  ): Field[] {
    const isSet = valuesOf(set, this.#reserveName).length > 0;
    const before = reservedIn(isSet ? set : sent, this.#reserveName);
    const kept = before.filter(({ beroute }) => !this.#isOwn(beroute));
    if (added.length === 0 && kept.length === before.length) return [];
    // A parallel login may be moving another cluster's usual stamps into the cookie that this header replaces.
    const isRacing = added.some(({ isTentative }) => isTentative);
    const pairs = [...added, ...kept, ...(isRacing ? this.#foreignPairsIn(sent) : [])];
    if (pairs.length === 0) return this.#reserveDeletion(reach);
    const reaches = pairs.map(
      ({ bekey }) => parseReach(partsOfKey(bekey.split('.').slice(0, -2).join('.')).reach) ?? reach,
    );
    const widest = reaches.reduce((one, other) => widerReach(one, other, now));
    const { domain, isPartitioned } = reach;
    const isSecure = reaches.some((it) => it.isSecure) || isPartitioned;
    const attributes = cookieAttributes(
      this.#names.stampCookies,
      { ...widest, domain, isPartitioned, isSecure },
      now,
    );
    return [['Set-Cookie', `${this.#reserveName}=${reserveOf(pairs)}; ${attributes}`]];
  }

  #reserveDeletion(reach: CookieReach): Field[] {
    return deletionOf([this.#reserveName], this.#names.stampCookies, reach);
  }

  /**
   * Returns Set-Cookie headers that delete the client's old stamp cookies if their Domain or Partitioned attribute
   * differs from the new ones. The browser would otherwise keep both sets, and the old stamps would misroute requests.
   */
  #removal(held: HeldStamps, reach: CookieReach): Field[] {
    if (held.bekey === undefined && held.beroute === undefined) return [];
    const before = parseReach(held.reach) ?? ownReach(reach.isSecure);
    if (isSameCookie(before, reach)) return [];
    return held.isReserved ? this.#reserveDeletion(before) : deletion(this.#names, before);
  }

  /**
   * Returns Set-Cookie headers that delete the stamps of other pools if the browser has too many. Browsers send their
   * oldest cookies first (RFC 6265 section 5.4), and those are deleted.
   */
  #eviction({ cookies = [] }: HeldStamps): Field[] {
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
    reserved: SignedPair | undefined,
  ): { value: string | undefined; isForged: boolean; hasFormerKey: boolean } {
    const name = kind === 'bekey' ? this.#names.bekeyCookie : this.#names.berouteCookie;
    const texts = reserved === undefined ? valuesOf(cookies, name) : [reserved[kind]];
    let isForged = false;
    for (const text of texts) {
      const value = this.#verified(kind, text);
      if (value !== undefined)
        return { value, isForged, hasFormerKey: !this.#stamper.isSigners(signatureIn(text)) };
      this.#counters.count('stamps_invalid', kind);
      isForged = true;
    }
    return { value: undefined, isForged, hasFormerKey: false };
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

/** Returns the `<keyId>.<mac>` at the end of a valid cookie. */
function signatureIn(text: string): string {
  return text.slice(text.lastIndexOf('.', text.lastIndexOf('.') - 1) + 1);
}

function valuesOf(cookies: readonly string[], name: string): readonly string[] {
  return cookieValues(cookies, name, httpLimits.stampCookiesMax);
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
function deletion(names: StampCookieNames, reach: CookieReach): Field[] {
  return deletionOf([names.bekeyCookie, names.berouteCookie], names.stampCookies, reach);
}

function deletionOf(
  names: readonly string[],
  settings: StampCookieSettings,
  reach: CookieReach,
): Field[] {
  const ended = cookieAttributes({ ...settings, maxAgeSeconds: 0 }, reach, 0);
  return names.map((name) => ['Set-Cookie', `${name}=; ${ended}`]);
}
