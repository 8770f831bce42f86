/**
 * Returns up to `limit` values of the cookies with this name, in order. Malformed pairs are skipped, and white space
 * and double quotes around a value are removed.
 *
 * @param lines the values of the Cookie headers
 */
export function cookieValues(
  lines: readonly string[],
  name: string,
  limit: number,
): readonly string[] {
  const values: string[] = [];
  for (const line of lines) addValues(line, name, limit, values);
  return values;
}

function addValues(line: string, name: string, limit: number, values: string[]): void {
  let at = line.indexOf(name);
  while (at >= 0 && values.length < limit) {
    const equals = at + name.length;
    if (line[equals] === '=' && isPairStart(line, at)) {
      const semicolon = line.indexOf(';', equals);
      const value = line.slice(equals + 1, semicolon < 0 ? line.length : semicolon).trim();
      values.push(isQuoted(value) ? value.slice(1, -1) : value);
    }
    at = line.indexOf(name, equals);
  }
}

/** Whether only white space lies between `at` and the previous semicolon or the start of the line. */
function isPairStart(line: string, at: number): boolean {
  let before = at - 1;
  while (before >= 0 && (line[before] === ' ' || line[before] === '\t')) before--;
  return before < 0 || line[before] === ';';
}

function isQuoted(value: string): boolean {
  return value.length >= 2 && value.startsWith('"') && value.endsWith('"');
}

export type SameSite = 'Strict' | 'Lax' | 'None';

/** A parsed Set-Cookie header (RFC 6265 section 5.2). */
export interface SetCookie {
  readonly name: string;
  readonly value: string;
  /** The domain in lower case without a leading dot, or undefined for a host-only cookie. */
  readonly domain: string | undefined;
  /** The SameSite attribute, or undefined if it is absent or has an unknown value. */
  readonly sameSite: SameSite | undefined;
  /** The lifetime in seconds. Zero or a negative value deletes the cookie. */
  readonly maxAge: number | undefined;
  /** The expiry as Unix time in seconds. `maxAge` takes precedence. */
  readonly expires: number | undefined;
  readonly isSecure: boolean;
  readonly isHttpOnly: boolean;
  /** Whether browsers store the cookie separately for each top-level site. */
  readonly isPartitioned: boolean;
}

/** Returns undefined if the text is not a cookie. If an attribute is repeated, the last one wins. */
export function parseSetCookie(text: string): SetCookie | undefined {
  const [pair, ...others] = text.split(';');
  const equals = pair!.indexOf('=');
  if (equals < 1) return undefined;
  const attributes = new Map(others.map(attributeOf));
  return {
    name: pair!.slice(0, equals).trim(),
    value: pair!.slice(equals + 1).trim(),
    domain: domainOf(attributes.get('domain')),
    sameSite: sameSites.get(attributes.get('samesite')?.toLowerCase()),
    maxAge: secondsOf(attributes.get('max-age')),
    expires: parseCookieDate(attributes.get('expires')),
    isSecure: attributes.has('secure'),
    isHttpOnly: attributes.has('httponly'),
    isPartitioned: attributes.has('partitioned'),
  };
}

const sameSites: ReadonlyMap<string | undefined, SameSite> = new Map([
  ['strict', 'Strict'],
  ['lax', 'Lax'],
  ['none', 'None'],
]);

function attributeOf(text: string): readonly [name: string, value: string] {
  const equals = text.indexOf('=');
  if (equals < 0) return [text.trim().toLowerCase(), ''];
  return [text.slice(0, equals).trim().toLowerCase(), text.slice(equals + 1).trim()];
}

function domainOf(text = ''): string | undefined {
  const domain = text.replace(/^\./, '').toLowerCase();
  return domain === '' ? undefined : domain;
}

function secondsOf(text: string | undefined): number | undefined {
  return text !== undefined && /^-?[0-9]+$/.test(text) ? Number(text) : undefined;
}

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

/**
 * Parses a cookie date to Unix time in seconds. Day, month and year are separated by spaces or hyphens and followed by
 * the time. Any other format gives undefined.
 */
export function parseCookieDate(text: string | undefined): number | undefined {
  const found = /\b(\d{1,2})[ -]([a-z]{3})[a-z]*[ -](\d{2,4}) +(\d{1,2}):(\d{2}):(\d{2})/i.exec(
    text ?? '',
  );
  if (found === null) return undefined;
  const [day, year, hours, minutes, seconds] = [1, 3, 4, 5, 6].map((at) => Number(found[at]));
  const month = months.indexOf(found[2]!.toLowerCase());
  if (month < 0) return undefined;
  const days = daysBefore(fullYear(year!), month) + day! - 1;
  return ((days * 24 + hours!) * 60 + minutes!) * 60 + seconds!;
}

/** Expands a two-digit year (RFC 6265 section 5.1.1). */
function fullYear(year: number): number {
  if (year > 99) return year;
  return year < 70 ? 2_000 + year : 1_900 + year;
}

/** Returns the days from 1970 to the first of a month. Years start in March here, so that a leap day comes last. */
function daysBefore(year: number, month: number): number {
  const sinceMarch = (month + 10) % 12;
  const from = month < 2 ? year - 1 : year;
  const leapDays = Math.floor(from / 4) - Math.floor(from / 100) + Math.floor(from / 400);
  return from * 365 + leapDays + Math.floor((sinceMarch * 153 + 2) / 5) - 719_468;
}
