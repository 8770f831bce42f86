import { type Resolution, type ResolvedPart, splitList } from './resolution.ts';
import type { Sources } from './sources.ts';
import type { NameAddr } from './subject.ts';
import { valueOf, type Read, type Value } from './value.ts';
import type { Reading, Source, UriPart, Variable } from './variable.ts';

/** The enclosing `match` element, which a variable can read in addition to the request. */
export interface MatchScope {
  /** Runs the expression on the text of a header. */
  readonly find: (text: string) => string | null;
  /** The text that the enclosing `match` element extracted from the request that is being evaluated. */
  value: string | null;
}

/** Compiles a rule variable to a function that reads the variable's value from a SIP or HTTP request (the subject). */
export function compileVariable<Subject>(
  variable: Variable,
  sources: Sources<Subject>,
  resolution: Resolution,
  scope: MatchScope | undefined,
): Read<Subject> {
  const { source, reading } = variable;
  switch (source.kind) {
    case 'method':
    case 'client':
    case 'listener':
      return sources[source.kind];
    case 'request-uri':
      return readRequestUri(sources.requestUri, reading, resolution);
    case 'target':
      return sources.target(source.part);
    case 'match':
      return readMatch(reading, resolution, scope);
    case 'constant': {
      const { text } = source;
      return () => text;
    }
    default:
      return readItem(source, reading, sources, resolution, scope);
  }
}

function readItem<Subject>(
  source: Extract<Source, { readonly name: string }>,
  reading: Reading,
  sources: Sources<Subject>,
  resolution: Resolution,
  scope: MatchScope | undefined,
): Read<Subject> {
  const item = sources[source.kind](source.name);
  if (reading.kind === 'text') return (subject) => valueOf(item(subject));
  const others = source.kind === 'header' ? sources.otherHeaders(source.name) : undefined;
  const isList = source.kind === 'parameter' || others !== undefined;
  const read = isList && !reading.kind.startsWith('match') ? readList : readAs;
  return (subject) => {
    const text = item(subject);
    if (text === undefined) return null;
    const value = read(text, reading, resolution, scope);
    if (value !== null || others === undefined) return value;
    return firstOf(others(subject), (other) => read(other, reading, resolution, scope));
  };
}

function readRequestUri<Subject>(
  requestUri: Read<Subject>,
  reading: Reading,
  resolution: Resolution,
): Read<Subject> {
  if (reading.kind === 'resolved') {
    const { part } = reading;
    return (subject) => resolution.uri(requestUri(subject) ?? '', part);
  }
  const part = reading.kind === 'uri' ? reading.part : undefined;
  if (part === undefined)
    return (subject) => valueOf(resolution.addresses.text(requestUri(subject) ?? ''));
  return (subject) => valueOf(resolution.addresses.part(requestUri(subject) ?? '', part));
}

function readMatch<Subject>(
  reading: Reading,
  resolution: Resolution,
  scope: MatchScope | undefined,
): Read<Subject> {
  if (scope === undefined) return () => null;
  if (reading.kind === 'text') return () => scope.value;
  return () => (scope.value === null ? null : resolution.userOf(scope.value));
}

/** Reads the elements of a comma-separated list in order, and returns the first value that an element yields. */
function readList(
  text: string,
  reading: Reading,
  resolution: Resolution,
  scope: MatchScope | undefined,
): Value {
  if (!text.includes(',')) return readAs(text, reading, resolution, scope);
  return firstOf(splitList(text), (element) => readAs(element, reading, resolution, scope));
}

function firstOf(texts: readonly string[], read: (text: string) => Value): Value {
  for (const text of texts) {
    const value = read(text);
    if (value !== null) return value;
  }
  return null;
}

/**
 * Extracts a variable's value from a text. Depending on `reading`, the text is used as it is, parsed as an address, or
 * searched with the regular expression of the enclosing `match` element.
 */
function readAs(
  text: string,
  reading: Reading,
  resolution: Resolution,
  scope: MatchScope | undefined,
): Value {
  switch (reading.kind) {
    case 'text':
      return valueOf(text);
    case 'uri':
      return readUri(text, reading.part, resolution);
    case 'resolved':
      return readResolved(text, reading.part, resolution);
    case 'match':
    case 'match-resolved-user': {
      const found = scope?.find(text) ?? null;
      return found === null || reading.kind === 'match' ? found : resolution.userOf(found);
    }
  }
}

function readUri(text: string, part: UriPart | undefined, resolution: Resolution): string | null {
  const address = nameAddrOf(text, resolution);
  if (address === undefined) return null;
  if (part === 'display-name') return valueOf(address.displayName);
  if (part !== undefined) return valueOf(resolution.addresses.part(address.uri, part));
  return valueOf(resolution.addresses.text(address.uri));
}

function readResolved(text: string, part: ResolvedPart, resolution: Resolution): Value {
  const address = nameAddrOf(text, resolution);
  return address === undefined ? null : resolution.uri(address.uri, part, address.parameters);
}

/**
 * The name-addr in a text. Some HTTP headers put a whole URI in quotes (3GPP TS 24.109); the quotes
 * are dropped.
 */
function nameAddrOf(text: string, resolution: Resolution): NameAddr | undefined {
  const isQuoted =
    text.length > 2 && text.startsWith('"') && text.indexOf('"', 1) === text.length - 1;
  return resolution.addresses.address(isQuoted ? text.slice(1, -1) : text);
}
