import type { AddressReader } from './address-reader.ts';
import { hostOf, pathOf, withoutDotSegments } from './http-target.ts';
import { parameterOf } from './parameter.ts';
import type { Pattern } from './pattern.ts';
import { servedCase, type SessionCase } from './session-case.ts';
import type { HttpSubject, SipSubject } from './subject.ts';
import {
  uniformAddressText,
  uniformCookie,
  uniformHost,
  uniformParameter,
  uniformTarget,
  uniformUriText,
} from './uniform-text.ts';
import { valueOf, type Read } from './value.ts';
import type { TargetPart } from './variable.ts';

type Text<Subject> = (subject: Subject) => string | undefined;

/** A text that an expression searches: first in its normalized form, and then as it was received. */
export type Spellings = readonly [uniform: string, written: string];

/** The accessors through which variables read a request of one protocol. */
export interface Sources<Subject> {
  readonly hasCookies: boolean;
  readonly requestUri: Read<Subject>;
  readonly method: Read<Subject>;
  readonly client: Read<Subject>;
  readonly listener: Read<Subject>;
  readonly body: Text<Subject>;
  target(part: TargetPart): Read<Subject>;
  /** Reads the Request-URI or HTTP request target for an expression that is only a condition. */
  readonly uriSpellings: (subject: Subject) => Spellings;
  /** Reads all values of a header or pseudo-header for an expression. */
  headerSpellings(name: string): (subject: Subject) => readonly Spellings[];
  header(name: string): Text<Subject>;
  /** Reads a header's values after the first, which are tried if the first yields no address. */
  otherHeaders(name: string): ((subject: Subject) => readonly string[]) | undefined;
  parameter(name: string): Text<Subject>;
  cookie(name: string): Text<Subject>;
  /** Matches an expression against the Request-URI or HTTP request target. */
  match(pattern: Pattern): Read<Subject>;
  /** Matches an expression against the text of a header. */
  matchText(pattern: Pattern, text: string): string | null;
  /**
   * Returns the request's IMS session case (originating or terminating, registered or not), or undefined if it has
   * none.
   */
  sessionCase(subject: Subject): SessionCase | undefined;
}

/** Returns the SIP accessors that normalize equivalent spellings to one form. */
export function uniformSipSources(addresses: AddressReader): Sources<SipSubject> {
  return {
    hasCookies: false,
    requestUri: (subject) => valueOf(subject.requestUri),
    method: (subject) => valueOf(subject.method),
    client: clientOf,
    listener: listenerOf,
    body: (subject) => subject.body,
    target: () => () => null,
    uriSpellings: ({ requestUri }) => [uniformUriText(requestUri), requestUri],
    headerSpellings: (name) =>
      pseudoSpellings.get(name) ??
      ((subject) => subject.headers(name).map((text) => [uniformAddressText(text), text])),
    header: (name) => (subject) => subject.header(name),
    parameter: (name) => (subject) =>
      parameterOf(addresses.uri(subject.requestUri)?.parameters ?? [], name),
    cookie: () => () => undefined,
    otherHeaders: (name) => (subject) => subject.headers(name).slice(1),
    match:
      (pattern) =>
      ({ requestUri }) =>
        pattern.value(uniformUriText(requestUri), requestUri),
    matchText: (pattern, text) => pattern.value(uniformAddressText(text), text),
    sessionCase: (subject) => servedCase(subject, addresses),
  };
}

const targetParts: Readonly<Record<TargetPart, Read<HttpSubject>>> = {
  host: (subject) => valueOf(hostOf(subject.header('host') ?? '')),
  path: ({ target }) => valueOf(pathOf(target)),
  'path-and-query': ({ target }) => valueOf(uniformTarget(withoutDotSegments(target))),
};

/** The HTTP accessors that normalize equivalent spellings to one form. */
export const uniformHttpSources: Sources<HttpSubject> = {
  hasCookies: true,
  requestUri: (subject) => valueOf(subject.target),
  method: (subject) => valueOf(subject.method),
  client: clientOf,
  listener: listenerOf,
  body: () => undefined,
  target: (part) => targetParts[part],
  uriSpellings: ({ target }) => targetSpellings(target),
  headerSpellings: httpHeaderSpellings,
  matchText: () => null,
  // HTTP has no session case, so a `session-case` rule never matches.
  sessionCase: () => undefined,
  header: (name) =>
    name.toLowerCase() === 'host'
      ? changed((subject) => subject.header(name), uniformHost)
      : (subject) => subject.header(name),
  otherHeaders: (name) => (subject) => subject.headers(name).slice(1),
  parameter: (name) => changed((subject) => subject.parameter(name), uniformParameter),
  cookie: (name) => changed((subject) => subject.cookie(name), uniformCookie),
  match:
    (pattern) =>
    ({ target }) =>
      pattern.value(uniformTarget(target), target),
};

/**
 * The HTTP accessors of `http-pools`. They ignore the port in Host and resolve dot segments. `http-rules` cannot do the
 * same, because released peers would derive other routing keys from the same file.
 */
export const poolHttpSources: Sources<HttpSubject> = {
  ...uniformHttpSources,
  header: (name) =>
    name.toLowerCase() === 'host'
      ? changed((subject) => subject.header(name), hostOf)
      : uniformHttpSources.header(name),
  match:
    (pattern) =>
    ({ target }) =>
      pattern.value(...targetSpellings(target)),
};

function targetSpellings(target: string): Spellings {
  const resolved = withoutDotSegments(target);
  return [uniformTarget(resolved), resolved];
}

/** Reads the pseudo-headers that both protocols have. */
const pseudoSpellings = new Map<
  string,
  (subject: SipSubject | HttpSubject) => readonly Spellings[]
>([
  [':method', ({ method }) => [[method, method]]],
  [':listener', ({ listener }) => (listener === undefined ? [] : [[listener, listener]])],
]);

function httpHeaderSpellings(name: string): (subject: HttpSubject) => readonly Spellings[] {
  const pseudo = pseudoSpellings.get(name);
  if (pseudo !== undefined) return pseudo;
  if (name === ':path')
    return ({ target }) => [[pathOf(target), withoutDotSegments(target).replace(/\?.*/s, '')]];
  if (name.toLowerCase() === 'host')
    return (subject) => subject.headers(name).map((text) => [hostOf(text), uniformHost(text)]);
  return (subject) => subject.headers(name).map((text) => [text, text]);
}

/** Returns the client's IP address, without the IPv4-mapped prefix that dual-stack sockets add. */
function clientOf({ clientHost = '' }: SipSubject | HttpSubject): string | null {
  const isMapped = clientHost.startsWith('::ffff:') && clientHost.includes('.');
  return valueOf(isMapped ? clientHost.slice('::ffff:'.length) : clientHost);
}

function listenerOf({ listener }: SipSubject | HttpSubject): string | null {
  return valueOf(listener);
}

function changed<Subject>(read: Text<Subject>, change: (text: string) => string): Text<Subject> {
  return (subject) => {
    const text = read(subject);
    return text === undefined ? undefined : change(text);
  };
}
