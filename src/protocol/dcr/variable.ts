import { suggest } from '../../base/suggest.ts';
import { didYouMean } from './rule-error.ts';

export type Protocol = 'sip' | 'http';

/** A URI part that a variable's suffix can select. */
export type UriPart = 'scheme' | 'user' | 'host' | 'port' | 'display-name';

export type TargetPart = 'host' | 'path' | 'path-and-query';

/** The part of the request from which a variable reads its text. */
export type Source =
  | { readonly kind: 'request-uri' }
  /** The host, the path, or else the path and query of an HTTP request. */
  | { readonly kind: 'target'; readonly part: TargetPart }
  | { readonly kind: 'method' }
  | { readonly kind: 'header'; readonly name: string }
  | { readonly kind: 'parameter'; readonly name: string }
  | { readonly kind: 'cookie'; readonly name: string }
  | { readonly kind: 'match' }
  /** The client's IP address. */
  | { readonly kind: 'client' }
  /** The name of the listener at which the request has arrived. */
  | { readonly kind: 'listener' }
  /** A literal text from the rule file. */
  | { readonly kind: 'constant'; readonly text: string };

/** The way in which a variable interprets its text. */
export type Reading =
  | { readonly kind: 'text' }
  | { readonly kind: 'uri'; readonly part: UriPart | undefined }
  | { readonly kind: 'resolved'; readonly part: 'user' | 'host' | undefined }
  /** The expression of the enclosing `match`, run on the text. */
  | { readonly kind: 'match' }
  | { readonly kind: 'match-resolved-user' };

/** A parsed variable of the rule language. */
export interface Variable {
  /** The variable as written in the file. */
  readonly text: string;
  readonly source: Source;
  readonly reading: Reading;
}

export type ParsedVariable =
  | { readonly ok: true; readonly variable: Variable }
  /** The variable is invalid. `near` computes the {@link didYouMean} suggestion lazily, because that is expensive. */
  | { readonly ok: false; readonly problem: string; readonly near: () => string };

const plain: Reading = { kind: 'text' };
const resolvedReadings: readonly (readonly [string, Reading])[] = [
  ['uri.resolve', { kind: 'resolved', part: undefined }],
  ['uri.resolve.user', { kind: 'resolved', part: 'user' }],
  ['uri.resolve.host', { kind: 'resolved', part: 'host' }],
];
const httpReadings: ReadonlyMap<string, Reading> = new Map<string, Reading>([
  ['uri', { kind: 'uri', part: undefined }],
  ['uri.user', { kind: 'uri', part: 'user' }],
  ['uri.host', { kind: 'uri', part: 'host' }],
  ...resolvedReadings,
]);
const requestUriReadings: ReadonlyMap<string, Reading> = new Map<string, Reading>([
  ...httpReadings,
  ['uri.scheme', { kind: 'uri', part: 'scheme' }],
  ['uri.port', { kind: 'uri', part: 'port' }],
]);
const sipHeaderReadings: ReadonlyMap<string, Reading> = new Map<string, Reading>([
  ...requestUriReadings,
  ['uri.display-name', { kind: 'uri', part: 'display-name' }],
  ['match', { kind: 'match' }],
  ['match.resolve.user', { kind: 'match-resolved-user' }],
]);
const matchReadings: ReadonlyMap<string, Reading> = new Map<string, Reading>([
  ['', plain],
  ['resolve.user', { kind: 'match-resolved-user' }],
]);

const httpRequestLine: ReadonlyMap<string, Source> = new Map<string, Source>([
  ['method', { kind: 'method' }],
  ['uri', { kind: 'target', part: 'path-and-query' }],
  ['uri.host', { kind: 'target', part: 'host' }],
  ['uri.path', { kind: 'target', part: 'path' }],
]);

const arrivalSources: ReadonlyMap<string, Source> = new Map<string, Source>([
  ['client.host', { kind: 'client' }],
  ['listener.name', { kind: 'listener' }],
]);

const suffixWords: ReadonlySet<string> = new Set([
  'uri',
  'resolve',
  'match',
  'scheme',
  'user',
  'host',
  'port',
  'display-name',
]);

/**
 * Parses a rule variable such as `request.to.uri.user`. The first word selects the part of the request to read. Known
 * suffixes, such as `.uri.user`, are removed from the end. The rest is the name of the header, parameter or cookie, and
 * may itself contain dots.
 */
export function parseVariable(text: string, protocol: Protocol): ParsedVariable {
  const dot = text.indexOf('.');
  const word = dot === -1 ? text : text.slice(0, dot);
  const rest = dot === -1 ? '' : text.slice(dot + 1);
  switch (word) {
    case 'match':
      return parseMatch(text, rest, protocol);
    case 'request':
      return parseRequest(text, rest, protocol);
    case 'parameter':
      return protocol === 'sip'
        ? parseNamed(text, 'parameter', rest, protocol)
        : parseHttpParameter(text, rest);
    case 'cookie':
      return parseNamed(text, 'cookie', rest, protocol);
    case 'constant':
      return rest === ''
        ? unknown(text, protocol)
        : known(text, { kind: 'constant', text: rest }, plain);
    default: {
      const source = arrivalSources.get(text);
      return source === undefined ? unknown(text, protocol) : known(text, source, plain);
    }
  }
}

function parseMatch(text: string, rest: string, protocol: Protocol): ParsedVariable {
  const reading = matchReadings.get(rest);
  if (reading === undefined || text.endsWith('.')) return unknown(text, protocol);
  return known(text, { kind: 'match' }, reading);
}

function parseRequest(text: string, rest: string, protocol: Protocol): ParsedVariable {
  if (rest === 'method' || rest === 'uri' || rest.startsWith('uri.')) {
    return protocol === 'http' ? parseHttpRequestLine(text, rest) : parseRequestLine(text, rest);
  }
  const { name, chain } = splitSuffix(rest);
  if (!isHeaderName(name) || holdsSuffixWord(name)) return unknown(text, protocol);
  const readings = protocol === 'sip' ? sipHeaderReadings : httpReadings;
  const reading = chain === '' ? plain : readings.get(chain);
  if (reading !== undefined) return known(text, { kind: 'header', name }, reading);
  return sipHeaderReadings.has(chain) ? onlySip(text) : unknown(text, protocol);
}

function parseRequestLine(text: string, rest: string): ParsedVariable {
  if (rest === 'method') return known(text, { kind: 'method' }, plain);
  if (rest === 'uri') return known(text, { kind: 'request-uri' }, plain);
  const reading = requestUriReadings.get(rest);
  if (reading === undefined) return unknown(text, 'sip');
  return known(text, { kind: 'request-uri' }, reading);
}

function parseHttpRequestLine(text: string, rest: string): ParsedVariable {
  const source = httpRequestLine.get(rest);
  if (source !== undefined) return known(text, source, plain);
  return requestUriReadings.has(rest) ? onlySip(text) : unknown(text, 'http');
}

function parseHttpParameter(text: string, rest: string): ParsedVariable {
  const { name, chain } = splitSuffix(rest);
  if (chain === '') return parseNamed(text, 'parameter', rest, 'http');
  const reading = httpReadings.get(chain);
  if (reading !== undefined) return known(text, { kind: 'parameter', name }, reading);
  // A URI part without `uri`, as in `room.user`, is not a suffix and belongs to the name.
  if (/uri|resolve|match/.test(chain)) {
    return sipHeaderReadings.has(chain) ? onlySip(text) : unknown(text, 'http');
  }
  return parseNamed(text, 'parameter', rest, 'http');
}

function parseNamed(
  text: string,
  kind: 'parameter' | 'cookie',
  name: string,
  protocol: Protocol,
): ParsedVariable {
  if (name === '') return unknown(text, protocol);
  if (kind === 'parameter' && holdsSuffixWord(name)) return unknown(text, protocol);
  return known(text, { kind, name }, plain);
}

/**
 * Splits a variable into its name and its trailing suffix words, such as `.uri.user`. The name keeps at least one
 * segment.
 */
function splitSuffix(rest: string): { readonly name: string; readonly chain: string } {
  let end = rest.length;
  for (;;) {
    const dot = rest.lastIndexOf('.', end - 1);
    if (dot <= 0 || !suffixWords.has(rest.slice(dot + 1, end))) break;
    end = dot;
  }
  return { name: rest.slice(0, end), chain: rest.slice(end + 1) };
}

/** Whether the name is a token (RFC 9110 section 5.6.2). The same check is used for SIP header names. */
export function isHeaderName(name: string): boolean {
  return /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/.test(name);
}

/** Detects `.uri` or `.resolve` inside a name, which indicates a mistyped suffix rather than a real name. */
function holdsSuffixWord(name: string): boolean {
  return /\.(?:uri|resolve)(?:\.|$)/.test(name);
}

function known(text: string, source: Source, reading: Reading): ParsedVariable {
  return { ok: true, variable: { text, source, reading } };
}

function onlySip(text: string): ParsedVariable {
  return {
    ok: false,
    problem: `variable "${text}" is available only in sip-rules`,
    near: () => '',
  };
}

function unknown(text: string, protocol: Protocol): ParsedVariable {
  const kinds =
    protocol === 'sip'
      ? 'request.uri, request.method, request.HEADER, parameter.NAME, match, client.host, listener.name, constant.TEXT'
      : 'request.uri.host, request.uri.path, request.method, request.HEADER, parameter.NAME, cookie.NAME, match, client.host, listener.name, constant.TEXT';
  return {
    ok: false,
    problem: `unknown variable "${text}"; expected one of ${kinds}, with an optional suffix such as .uri.user`,
    near: () =>
      withKnownKind(text, protocol) ??
      withUri(text, protocol) ??
      didYouMean(text, candidates(text, protocol)),
  };
}

/** Suggests a fix for a mistyped first word, as in `constnt.lobby`. */
function withKnownKind(text: string, protocol: Protocol): string | undefined {
  const [word = ''] = text.split('.');
  const kind = suggest(word, [
    'request',
    'parameter',
    'cookie',
    'constant',
    'client',
    'listener',
    'match',
  ]);
  if (kind === undefined || !text.includes('.')) return undefined;
  const corrected = kind + text.slice(word.length);
  return parseVariable(corrected, protocol).ok ? `; did you mean "${corrected}"?` : undefined;
}

/** Suggests a fix for the most common mistake: a URI part without `.uri`, as in `request.from.user` or `request.from.url.user`. */
function withUri(text: string, protocol: Protocol): string | undefined {
  const dot = text.indexOf('.');
  const { name, chain } = splitSuffix(text.slice(dot + 1));
  const readings = protocol === 'sip' ? sipHeaderReadings : httpReadings;
  const isSlip = text.startsWith('request.') && readings.has(`uri.${chain}`);
  const words = [...name.split('.').filter((word) => word !== 'url'), 'uri', chain];
  return isSlip ? `; did you mean "request.${words.join('.')}"?` : undefined;
}

/** Returns the suggestions for a mistyped variable: its name with every suffix that the protocol supports. */
function candidates(text: string, protocol: Protocol): readonly string[] {
  const found = ['match', 'match.resolve.user', 'client.host', 'listener.name'];
  const [, name = 'To'] = text.split('.');
  const readings = protocol === 'sip' ? sipHeaderReadings : httpReadings;
  for (const chain of readings.keys()) {
    found.push(`request.${name}.${chain}`);
    if (protocol === 'http') found.push(`parameter.${name}.${chain}`);
  }
  found.push(`request.${name}`, `parameter.${name}`);
  if (protocol === 'http')
    found.push(`cookie.${name}`, ...[...httpRequestLine.keys()].map((rest) => `request.${rest}`));
  else {
    found.push('request.method', 'request.uri');
    for (const chain of requestUriReadings.keys()) found.push(`request.${chain}`);
  }
  return found;
}
