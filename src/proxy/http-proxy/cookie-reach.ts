import { applicationCookies } from './limits.ts';
import type { HeaderBlock, SameSite, SetCookie } from '../../protocol/http/index.ts';

/** The attributes that decide with which requests, and for how long, a browser sends a cookie. */
export interface CookieReach {
  /** The cookie's SameSite attribute. Undefined if it is absent, which browsers treat as more permissive than Lax. */
  readonly sameSite: SameSite | undefined;
  /** The cookie's Domain attribute; undefined for a host-only cookie. */
  readonly domain: string | undefined;
  /** The expiry in seconds since 1970; undefined for a cookie that expires when the browser closes. */
  readonly until: number | undefined;
  readonly isSecure: boolean;
  readonly isPartitioned: boolean;
}

/** Whether the client uses HTTPS, according to the X-Forwarded-Proto header that the application receives. */
export function speaksHttps(forwarded: HeaderBlock): boolean {
  const scheme = forwarded.get('x-forwarded-proto');
  return scheme === 'https' || scheme === 'wss';
}

/**
 * Returns the default scope (SameSite, Secure, Domain, expiry) of the stamp cookies, which applies when no application
 * cookie requires a wider one.
 */
export function ownReach(isHttps: boolean): CookieReach {
  return {
    sameSite: 'Lax',
    domain: undefined,
    until: undefined,
    isSecure: isHttps,
    isPartitioned: false,
  };
}

/**
 * Returns the scope that the stamp cookies need to accompany an application's cookie.
 * @param host the host of the request; a Domain that does not cover it is ignored, since browsers would reject it
 */
export function reachOf(cookie: SetCookie, host: string, now: number): CookieReach {
  const { sameSite, domain, maxAge, expires, isSecure, isPartitioned } = cookie;
  const isAbove = domain !== undefined && (host === domain || host.endsWith(`.${domain}`));
  return {
    // A link from another site would arrive without Strict stamps, and its response would replace them in every tab.
    sameSite: sameSite === 'Strict' ? 'Lax' : sameSite,
    domain: isAbove ? domain : undefined,
    until: maxAge === undefined ? expires : now + maxAge,
    isSecure,
    isPartitioned,
  };
}

const widths: readonly (SameSite | undefined)[] = ['Strict', 'Lax', undefined, 'None'];

/** Returns the narrowest scope that covers every request with which either of two cookies is sent. */
export function widerReach(one: CookieReach, other: CookieReach, now: number): CookieReach {
  const isWider = widths.indexOf(one.sameSite) > widths.indexOf(other.sameSite);
  const { sameSite } = isWider ? one : other;
  // Browsers reject SameSite=None without Secure.
  const isSecure =
    sameSite === 'None'
      ? [one, other].some((each) => each.sameSite === 'None' && each.isSecure)
      : one.isSecure && other.isSecure;
  return {
    sameSite,
    domain: widerDomain(one.domain, other.domain),
    until: later(one.until, other.until, now),
    isSecure,
    isPartitioned: one.isPartitioned || other.isPartitioned,
  };
}

function widerDomain(one: string | undefined, other: string | undefined): string | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return one.length <= other.length ? one : other;
}

/**
 * Returns the later of two cookie expiry times. A cookie without an expiry lasts while the browser stays open, which is
 * assumed to be `browserOpenSeconds`. If only one cookie has an expiry and it is less than half that period away, the
 * result is therefore `browserOpenSeconds` from now.
 */
function later(
  one: number | undefined,
  other: number | undefined,
  now: number,
): number | undefined {
  if (one === undefined && other === undefined) return undefined;
  if (one !== undefined && other !== undefined) return Math.max(one, other);
  const until = one ?? other!;
  const { browserOpenSeconds } = applicationCookies;
  return until < now + browserOpenSeconds / 2 ? now + browserOpenSeconds : until;
}

/** Whether a browser would replace one cookie with the other instead of storing both. */
export function isSameCookie(one: CookieReach, other: CookieReach): boolean {
  return one.domain === other.domain && one.isPartitioned === other.isPartitioned;
}

/**
 * Encodes a cookie's scope as text for the `BEKEY` cookie: a letter for SameSite, `T` for Secure, `P` for Partitioned,
 * the expiry in base 36, and `.<domain>`.
 */
export function reachText({ sameSite, domain, until, ...flags }: CookieReach): string {
  const letters =
    (sameSite?.[0] ?? 'X') + (flags.isSecure ? 'T' : '') + (flags.isPartitioned ? 'P' : '');
  return letters + (until?.toString(36) ?? '') + (domain === undefined ? '' : `.${domain}`);
}

/** Decodes the result of {@link reachText}, or returns undefined for any other text. */
export function parseReach(text: string): CookieReach | undefined {
  const found = /^([SLXN])(T?)(P?)([0-9a-z]*)(?:\.(.+))?$/.exec(text);
  if (found === null) return undefined;
  const [, letter, secure, partitioned, until, domain] = found;
  return {
    sameSite: widths['SLXN'.indexOf(letter!)],
    domain,
    until: until === '' ? undefined : Number.parseInt(until!, 36),
    isSecure: secure !== '',
    isPartitioned: partitioned !== '',
  };
}
