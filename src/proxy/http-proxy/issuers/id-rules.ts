import { RE2JS } from 're2js';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { percentDecoded } from '../../../base/unicode.ts';
import type { HeaderBlock, ReceivedRequest } from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { queryParameter } from '../../../cluster/routing/query-string.ts';
import { digestOf } from '../../../cluster/routing/routing-key.ts';
import { parseSessionId } from '../session-id.ts';
import type { BodySearch } from './body-reader.ts';
import { findParameters, type FoundId, ParameterScanner } from './body-scanner.ts';
import { JsonScanner } from './json-scanner.ts';

/** One entry of `http.sessionIds`. The configuration guarantees that each side names exactly one place. */
export interface SessionIdSetting {
  readonly response: { readonly header?: string; readonly json?: string; readonly match?: string };
  readonly request: {
    readonly header?: string;
    readonly path?: string;
    readonly parameter?: string;
  };
}

/** Describes where responses issue one kind of session ID, and where requests carry it. */
export interface IdRule {
  /** The lower-case name of the response header that holds the ID, if only that header can. */
  readonly header?: string;
  /** Returns the digest under which an ID is stored, or undefined if the text is no valid ID. */
  readonly digestOf: (text: string) => KeyDigest | undefined;
  readonly inRequest?: (request: ReceivedRequest) => string | undefined;
  readonly inHeaders?: (headers: HeaderBlock, found: FoundId) => void;
  readonly inBody?: (found: FoundId) => BodySearch;
}

/** The Streamable HTTP transport of the Model Context Protocol. */
const mcp: SessionIdSetting = {
  response: { header: 'Mcp-Session-Id' },
  request: { header: 'Mcp-Session-Id' },
};

/** Matches `sid`, `session`, and names that end like `jsessionid`, `PHPSESSID` or `session_id`. */
const sessionName = /^(?:session|(?:.*[._-])?sid|.*sess(?:ion)?_?id)$/i;

/**
 * Whether a URL parameter of this name holds a server-generated session ID, as opposed to a routing key that clients
 * share.
 */
export function isSessionName(parameter: string): boolean {
  return sessionName.test(parameter);
}

/**
 * Returns the configured rules between the two built-in ones.
 * @param parameters the session ID parameters among `http.affinityKeys`
 */
export function idRulesOf(
  settings: readonly SessionIdSetting[],
  parameters: readonly string[],
): readonly IdRule[] {
  const rules = [mcp, ...settings].map(configuredRule);
  return parameters.length === 0 ? rules : [...rules, parameterRule(parameters)];
}

/**
 * The built-in rule for parameters such as `sid`, whose value may be anywhere in a response. It has no `inRequest`,
 * because `SessionIds` reads these parameters together with the jvmRoute. Released peers query for the same digests.
 */
function parameterRule(names: readonly string[]): IdRule {
  return {
    digestOf(text) {
      const id = parseSessionId(text)?.id;
      return id === undefined ? undefined : digestOf(id);
    },
    inHeaders: ({ text }, found) => findParameters(text, names, found),
    inBody: (found) => ({
      bytesMax: httpLimits.issuedIdsBytesMax,
      needsWholeBody: false,
      newScanner: () => new ParameterScanner(names, found),
    }),
  };
}

function configuredRule({ request, response }: SessionIdSetting): IdRule {
  // Each place in a request has its own IDs, so that upload 7 and connection 7 are different sessions.
  const place = [request.header?.toLowerCase(), request.path, request.parameter].join('\n');
  return {
    digestOf(text) {
      if (text === '' || text.length > httpLimits.issuedIdCharactersMax) return undefined;
      // A client may percent-encode the ID, and a `+` that it does not encode in a query is read as a space.
      return digestOf(`${place}\n${percentDecoded(text).replaceAll(' ', '+')}`);
    },
    inRequest: requestReader(request),
    ...responseReaders(response),
  };
}

function requestReader({
  header,
  path,
  parameter = '',
}: SessionIdSetting['request']): NonNullable<IdRule['inRequest']> {
  if (header !== undefined) {
    const name = header.toLowerCase();
    return ({ headers }) => headers.get(name);
  }
  if (path === undefined) return ({ target }) => queryParameter(target, parameter);
  const pattern = RE2JS.compile(path);
  return ({ target }) => idIn(target.split('?', 1)[0]!, pattern);
}

function responseReaders({
  header,
  json = '',
  match,
}: SessionIdSetting['response']): Pick<IdRule, 'header' | 'inHeaders' | 'inBody'> {
  const pattern = match === undefined ? undefined : RE2JS.compile(match);
  const report = (value: string, found: FoundId): void => {
    const id = pattern === undefined ? value : idIn(value, pattern);
    if (id !== undefined) found(id);
  };
  if (header !== undefined) {
    const name = header.toLowerCase();
    return {
      header: name,
      inHeaders(headers, found) {
        for (const value of headers.all(name)) report(value, found);
      },
    };
  }
  return {
    // Servers often mislabel JSON, so the scanner judges an uncompressed body by its first character.
    inBody: (found) => ({
      bytesMax: httpLimits.issuedIdJsonBytesMax,
      needsWholeBody: true,
      newScanner: () => new JsonScanner(json, (value) => report(value, found)),
    }),
  };
}

/** Returns the first capturing group of the first match. */
function idIn(text: string, pattern: RE2JS): string | undefined {
  const matcher = pattern.matcher(text);
  return matcher.find() ? (matcher.group(1) ?? undefined) : undefined;
}

/** Returns a function that replaces the session IDs in a path with `*`, or undefined if no path can hold one. */
export function pathRedactor(
  settings: readonly SessionIdSetting[],
): ((path: string) => string) | undefined {
  const patterns = settings.flatMap(({ request: { path } }) =>
    path === undefined ? [] : [RE2JS.compile(path)],
  );
  if (patterns.length === 0) return undefined;
  return (path) =>
    patterns
      .map((pattern) => idIn(path, pattern) ?? '')
      .reduce((shown, id) => (id === '' ? shown : shown.replaceAll(id, '*')), path);
}
