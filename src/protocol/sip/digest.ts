import { hash, timingSafeEqual } from 'node:crypto';
import { HeaderId } from './header-names.ts';
import type { SipMessage } from './message.ts';
import type { RequestParts } from './request.ts';

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

type HeaderLine = readonly [name: string, value: string];

/**
 * Each challenge header with its credentials header. A response may contain both kinds, because a proxy merges the
 * challenges of all branches (RFC 3261 section 16.7).
 */
const authHeaderNames: readonly HeaderLine[] = [
  ['WWW-Authenticate', 'Authorization'],
  ['Proxy-Authenticate', 'Proxy-Authorization'],
];

/** The `node:crypto` names of the RFC 8760 algorithms. */
const hashNames: ReadonlyMap<string, string> = new Map([
  ['md5', 'md5'],
  ['sha-256', 'sha256'],
  ['sha-512-256', 'sha512-256'],
]);

/**
 * Builds the credentials headers for the challenges in a 401 or 407, one per realm (RFC 3261 section 22, RFC 7616, RFC
 * 8760). The caller resends the request with these headers, the credentials that it carried for other realms, a new
 * branch and the next CSeq number. A server can reply `stale` forever, so the caller must limit its retries.
 *
 * @param cnonce an unpredictable value, new for each call
 * @param triedRealms the realms for which the request already carried credentials; a new challenge without `stale` means
 *   that the server rejected them
 * @param uses the number of requests that have used these challenges, including this one
 * @returns undefined if there is no challenge, or if any realm cannot be satisfied
 */
export function answerChallenges(
  response: SipMessage,
  request: Pick<RequestParts, 'method' | 'uri' | 'body'>,
  credentialsOf: (realm: string) => Credentials | undefined,
  cnonce: string,
  triedRealms: ReadonlySet<string>,
  uses = 1,
): { readonly headers: readonly HeaderLine[]; readonly realms: readonly string[] } | undefined {
  const headers: HeaderLine[] = [];
  const realms: string[] = [];
  for (const [challengeName, credentialsName] of authHeaderNames) {
    for (const [realm, challenge] of challengesByRealm(response.headers(challengeName))) {
      const isRejected = triedRealms.has(realm) && challenge?.isStale !== true;
      const credentials = isRejected ? undefined : credentialsOf(realm);
      if (challenge === undefined || credentials === undefined) return undefined;
      headers.push([
        credentialsName,
        credentialsValue(challenge, request, credentials, cnonce, uses),
      ]);
      realms.push(realm);
    }
  }
  return headers.length === 0 ? undefined : { headers, realms };
}

/** A supported Digest challenge. */
interface Challenge {
  /** The parameters by lower-case name. Values keep their escapes, because they are echoed in the credentials. */
  readonly parameters: ReadonlyMap<string, string>;
  readonly hashName: string;
  /** Whether the algorithm name ends in `-sess`. */
  readonly isSession: boolean;
  /** The quality of protection, or undefined if the server supports only RFC 2069. */
  readonly qop: string | undefined;
  readonly isStale: boolean;
}

/** Returns the first supported challenge of each realm (RFC 8760 section 2.4), or undefined for a realm with none. */
function challengesByRealm(values: readonly string[]): Map<string, Challenge | undefined> {
  const chosen = new Map<string, Challenge | undefined>();
  for (const parameters of digestParameters(values)) {
    const realm = unescaped(parameters.get('realm'));
    chosen.set(realm, chosen.get(realm) ?? readChallenge(parameters));
  }
  return chosen;
}

/** Matches a `name=value` pair, a scheme name followed by white space and another word, or a lone word. */
const wordPattern =
  /([\w!%*.`'~+-]+)(?:\s*=\s*(?:"([^"\\]*(?:\\.[^"\\]*)*)"|([^\s,"\\]*))|(\s+)(?=[^\s,=]))?/gs;

/** A match of {@link wordPattern}. The name is in lower case, and the value keeps its escapes. */
interface Word {
  readonly name: string;
  readonly value: string | undefined;
  readonly isScheme: boolean;
}

/** The latest result of {@link wordsOf}, because the bans and then a module read the same credentials. */
let last: { readonly header: string; readonly words: readonly Word[] } | undefined;

function wordsOf(header: string): readonly Word[] {
  if (last?.header === header) return last.words;
  const words: Word[] = [];
  // `matchAll` would copy the pattern for each header.
  for (let match; (match = wordPattern.exec(header)) !== null;) {
    const name = match[1]!.toLowerCase();
    words.push({ name, value: match[2] ?? match[3], isScheme: match[4] !== undefined });
  }
  last = { header, words };
  return words;
}

/** Returns the unescaped value of each parameter with a name, whichever scheme it belongs to. */
function valuesNamed(headers: readonly string[], wanted: string): string[] {
  const values: string[] = [];
  for (const header of headers)
    for (const { name, value } of wordsOf(header))
      if (name === wanted) values.push(unescaped(value));
  return values;
}

/** Returns the parameters of each Digest challenge in the values of a header. Other schemes are skipped. */
function digestParameters(headers: readonly string[]): Map<string, string>[] {
  const found: Map<string, string>[] = [];
  for (const header of headers) {
    let parameters: Map<string, string> | undefined;
    for (const { name, value, isScheme } of wordsOf(header)) {
      if (value !== undefined) {
        parameters?.set(name, value);
      } else if (isScheme) {
        parameters = name === 'digest' ? new Map() : undefined;
        if (parameters !== undefined) found.push(parameters);
      }
    }
  }
  return found;
}

/**
 * Builds a Digest challenge from its parameters.
 * @returns undefined if the nonce is missing, or the algorithm or quality of protection is unsupported
 */
function readChallenge(parameters: ReadonlyMap<string, string>): Challenge | undefined {
  const algorithm = (parameters.get('algorithm') ?? 'md5').toLowerCase();
  const hashName = hashNames.get(algorithm.replace(/-sess$/, ''));
  const offered = (parameters.get('qop') ?? '').toLowerCase().match(/[^\s,]+/g);
  const qop = ['auth', 'auth-int'].find((each) => offered?.includes(each));
  const isKnown = hashName !== undefined && (offered === null || qop !== undefined);
  if (!isKnown || (parameters.get('nonce') ?? '') === '') return undefined;
  const isStale = parameters.get('stale')?.toLowerCase() === 'true';
  return { parameters, hashName, isSession: algorithm.endsWith('-sess'), qop, isStale };
}

function credentialsValue(
  { parameters, hashName, isSession, qop }: Challenge,
  { method, uri, body = new Uint8Array() }: Pick<RequestParts, 'method' | 'uri' | 'body'>,
  { user, password }: Credentials,
  cnonce: string,
  uses: number,
): string {
  const nonceCount = uses.toString(16).padStart(8, '0');
  const digest = digestWith(hashName);
  const nonce = unescaped(parameters.get('nonce'));
  const secret = digest(user, unescaped(parameters.get('realm')), password);
  const first = isSession ? digest(secret, nonce, cnonce) : secret;
  const second = digest(method, uri, ...(qop === 'auth-int' ? [hash(hashName, body)] : []));
  const between = qop === undefined ? [nonce] : [nonce, nonceCount, cnonce, qop];
  const algorithm = parameters.get('algorithm');
  const opaque = parameters.get('opaque');
  return [
    `Digest username="${escaped(user)}"`,
    `realm="${parameters.get('realm') ?? ''}"`,
    `nonce="${parameters.get('nonce') ?? ''}"`,
    `uri="${escaped(uri)}"`,
    `response="${digest(first, ...between, second)}"`,
    // `algorithm`, `qop` and `nc` are unquoted (RFC 3261 section 25.1), and some servers enforce that.
    ...(algorithm === undefined ? [] : [`algorithm=${algorithm}`]),
    ...(qop === undefined ? [] : [`qop=${qop}`, `nc=${nonceCount}`]),
    ...(qop === undefined && !isSession ? [] : [`cnonce="${cnonce}"`]),
    ...(opaque === undefined ? [] : [`opaque="${opaque}"`]),
  ].join(', ');
}

/** Returns the function H of RFC 7616, applied to texts that are joined by colons. */
function digestWith(hashName: string): (...texts: string[]) => string {
  return (...texts) => hash(hashName, texts.join(':'));
}

/** Builds the value of a WWW-Authenticate header. */
export function digestChallenge(
  realm: string,
  nonce: string,
  algorithm: string,
  isStale: boolean,
): string {
  const stale = isStale ? ', stale=true' : '';
  return `Digest realm="${escaped(realm)}", nonce="${nonce}", qop="auth", algorithm=${algorithm}${stale}`;
}

/** The Digest credentials in a received request. */
export interface PresentedCredentials {
  readonly user: string;
  readonly nonce: string;
  /** The nonce count. It is 1 for an RFC 2069 client, which sends none. */
  readonly count: number;
  /** The name of the algorithm in upper case. */
  readonly algorithm: string;
  readonly response: string;
  /** Computes the hash of the user, the realm and a password. */
  ha1Of(password: string): string;
  /** Computes the `response` of a client that knows the password with this hash. */
  responseFor(ha1: string): string;
}

/**
 * Reads a request's credentials for a realm. Returns undefined if there are none that could answer a
 * {@link digestChallenge}. The `uri` parameter may differ from the Request-URI (RFC 3261 section 22.4).
 */
export function readCredentials(
  request: SipMessage,
  realm: string,
  header: 'authorization' | 'proxy-authorization' = 'authorization',
): PresentedCredentials | undefined {
  const found = digestParameters(request.headers(header)).find((each) => isOfRealm(each, realm));
  if (found === undefined) return undefined;
  const text = (name: string): string => unescaped(found.get(name));
  const algorithm = text('algorithm') || 'MD5';
  const hashName = hashNames.get(algorithm.toLowerCase());
  const hasQop = found.has('qop');
  const isKnown = !hasQop || (/^auth$/i.test(text('qop')) && /^[\da-f]{1,8}$/i.test(text('nc')));
  if (hashName === undefined || !isKnown) return undefined;
  const digest = digestWith(hashName);
  const between = (hasQop ? ['nonce', 'nc', 'cnonce', 'qop'] : ['nonce']).map(text);
  return {
    user: text('username'),
    nonce: text('nonce'),
    count: hasQop ? Number.parseInt(text('nc'), 16) : 1,
    algorithm: algorithm.toUpperCase(),
    response: text('response').toLowerCase(),
    ha1Of: (password) => digest(text('username'), realm, password),
    responseFor: (ha1) => digest(ha1, ...between, digest(request.method, text('uri'))),
  };
}

/** Whether credentials were computed from the password with this hash. The comparison takes constant time. */
export function provesSecret(presented: PresentedCredentials, ha1: string): boolean {
  const expected = Buffer.from(presented.responseFor(ha1));
  const received = Buffer.from(presented.response);
  return expected.length === received.length && timingSafeEqual(expected, received);
}

function isOfRealm(parameters: ReadonlyMap<string, string>, realm: string): boolean {
  return unescaped(parameters.get('realm')) === realm;
}

function unescaped(quoted = ''): string {
  return quoted.includes('\\') ? quoted.replace(/\\(.)/gs, '$1') : quoted;
}

function escaped(text: string): string {
  return text.replace(/["\\]/g, '\\$&');
}

/** Whether a status demands credentials (RFC 3261 sections 22.2 and 22.3). */
export function isChallenge(status: number): boolean {
  return status === 401 || status === 407;
}

/** Whether a request answers a challenge of a server or a proxy (RFC 3261 section 22). */
export function hasCredentials(request: SipMessage): boolean {
  return (
    request.line(HeaderId.authorization) >= 0 || request.line(HeaderId.proxyAuthorization) >= 0
  );
}

/** What the credentials of a request claim. Repeated parameters are all read, because servers differ in which one they use. */
export interface Claims {
  readonly users: readonly string[];
  readonly nonces: readonly string[];
  /** Whether a quoted string holds one of these parameters, which a server that splits at commas would read. */
  readonly isAmbiguous: boolean;
}

/**
 * Returns undefined if a request tries no password. An IMS client's first REGISTER has credentials with an empty
 * `response` (3GPP TS 24.229 section 5.1.1.2).
 */
export function claimsOf(request: SipMessage): Claims | undefined {
  if (!hasCredentials(request)) return undefined;
  const values = credentialsIn(request);
  const named = (name: string): string[] => [...new Set(valuesNamed(values, name))];
  const isAmbiguous = values.some((it) => wordsOf(it).some(holdsClaim));
  const isTried =
    isAmbiguous ||
    valuesNamed(values, 'response').some(Boolean) ||
    values.some((it) => !/^digest\s/i.test(it));
  return isTried ? { users: named('username'), nonces: named('nonce'), isAmbiguous } : undefined;
}

function holdsClaim({ value = '' }: Word): boolean {
  return value.includes('=') && /[\s,](?:username|nonce|response)\s*=/i.test(unescaped(value));
}

/** Returns the values of a request's Authorization and Proxy-Authorization headers. */
export function credentialsIn(request: SipMessage): string[] {
  return request.headers('authorization').concat(request.headers('proxy-authorization'));
}

function challengesIn(response: SipMessage): string[] {
  return response.headers('www-authenticate').concat(response.headers('proxy-authenticate'));
}

export function authParameters(header: string): [name: string, text: string][] {
  return wordsOf(header).map(({ name, value }) => [name, unescaped(value)]);
}

/** Returns a parameter of a challenge or of credentials, or an empty string. */
export function authParameter(value: string, name: 'realm' | 'nonce'): string {
  return valuesNamed([value], name)[0] ?? '';
}

/** Returns the nonces in the challenges of a response. */
export function noncesOf(response: SipMessage): string[] {
  return valuesNamed(challengesIn(response), 'nonce');
}

/** Whether a 401 or 407 rejects only the nonce, and not the password (RFC 7616 section 3.3). */
export function isStaleChallenge(response: SipMessage): boolean {
  return digestParameters(challengesIn(response).filter((value) => /stale/i.test(value))).some(
    (parameters) => parameters.get('stale')?.toLowerCase() === 'true',
  );
}
