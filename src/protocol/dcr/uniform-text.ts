import { percentDecoded } from '../../base/unicode.ts';
import { bareNumber, canonicalNumber } from './number.ts';

/**
 * The percent-escapes that are decoded before an expression is matched. Escaped delimiters stay encoded, because
 * decoding them would turn data into delimiters.
 */
const escapesOfUri = /(?:%(?!25|3[ABF]|40)[0-9A-F]{2})+/gi;
const escapesOfTarget = /(?:%(?!2[356F]|3[BF])[0-9A-F]{2})+/gi;

/** Normalizes a host with an optional port by lower-casing it and removing a trailing dot. */
export function uniformHost(host: string): string {
  const lower = host.toLowerCase();
  return lower.includes('.:') || lower.endsWith('.') ? lower.replace(/\.(?=:|$)/, '') : lower;
}

/** Normalizes the user part of a SIP URI by removing the separators from a global number (RFC 3966 section 3). */
export function uniformUser(user: string): string {
  return user.startsWith('+') ? (canonicalNumber(user) ?? user) : user;
}

/** Matches a URI that is already normalized, as most are, and captures its user and host. */
const plainUri =
  /^sips?:(?:(\+?[0-9]+|[A-Za-z_][\w.!~*'-]*)@)?([a-z0-9_-]+(?:\.[a-z0-9_-]+)*)(?::[0-9]{1,4})?(?:[;?][^@%]*)?$/;

/** Returns the user or host of an already normalized URI, or undefined if the URI needs a full parse. */
export function plainPart(uri: string, part: 'user' | 'host'): string | undefined {
  return plainUri.exec(uri)?.[part === 'user' ? 1 : 2];
}

const uriOfUser = /^(sips?|pres|im|xmpp|mailto|acct):(?:(.*)@)?(\[[^\]]*\]|[^:;?]*)(.*)$/is;
const uriOfNumber = /^tel:([^;]*)(.*)$/is;

/**
 * Normalizes a URI so that equivalent URIs are equal (RFC 3261 section 19.1.4). The scheme and host become lower case,
 * numbers lose their separators, and only delimiters stay escaped.
 */
export function uniformUriText(text: string): string {
  if (plainUri.test(text)) return text;
  const plain = uniformAddressText(text);
  const ofNumber = uriOfNumber.exec(plain);
  if (ofNumber !== null) return `tel:${bareNumber(ofNumber[1]!)}${ofNumber[2]!}`;
  const ofUser = uriOfUser.exec(plain);
  if (ofUser === null) return plain;
  const [, scheme = '', user, host = '', rest = ''] = ofUser;
  const before = user === undefined ? '' : `${uniformUser(user)}@`;
  return `${scheme.toLowerCase()}:${before}${uniformHost(host)}${rest}`;
}

/** Decodes all percent-escapes except those of URI delimiters. */
export function uniformAddressText(text: string): string {
  return text.includes('%') ? text.replace(escapesOfUri, percentDecoded) : text;
}

/**
 * Normalizes an HTTP path and query so that only delimiters stay escaped. Repeated slashes are merged, as servers do.
 * `;jsessionid=` is removed, because it appears only for clients without cookies.
 */
export function uniformTarget(target: string): string {
  const isUniformPath =
    target.startsWith('/') && !target.includes('//') && !target.includes(';jsessionid=');
  if (isUniformPath && !target.includes('%')) return target;
  const { path, query } = partsOf(target);
  const plain = path.replace(/;jsessionid=[^;/]*/, '').replace(/\/{2,}/g, '/');
  return (plain + query).replace(escapesOfTarget, percentDecoded);
}

/**
 * Splits a target into path and query, dropping the scheme and authority of the absolute form (RFC 9112 section 3.2.2).
 */
function partsOf(target: string): { readonly path: string; readonly query: string } {
  const local = target.replace(/^https?:\/\/[^/?]*/i, '');
  const question = local.indexOf('?');
  if (question < 0) return { path: local || '/', query: '' };
  return { path: local.slice(0, question) || '/', query: local.slice(question) };
}

/** Decodes a cookie value. Applications percent-encode special characters, and some send raw UTF-8. */
export function uniformCookie(value: string): string {
  if (/^[ -$&-~]*$/.test(value)) return value;
  const isAscii = !/[\u0080-\u00ff]/u.test(value);
  return percentDecoded(isAscii ? value : Buffer.from(value, 'latin1').toString('utf8'));
}

/**
 * Restores the `+` of a telephone number. In a query `+` decodes to a space, but many clients do not escape it, and a
 * real value does not start with a space.
 */
export function uniformParameter(value: string): string {
  return value.includes(' ') ? value.replace(/(^|\b(?:tel|sips?):) (?=[0-9])/i, '$1+') : value;
}
