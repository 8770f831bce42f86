import type { NameAddr, SipSubject, UriParts, UriReader } from './subject.ts';

/** The IMS session cases, which say whether a request is served for the caller or the callee. */
export const sessionCases = [
  'EXTERNAL',
  'ORIGINATING',
  'TERMINATING',
  'TERMINATING_UNREGISTERED',
] as const;

export type SessionCase = (typeof sessionCases)[number];

/** The headers from which the session case is read. */
export const sessionCaseHeaders: readonly string[] = ['Route', 'P-Served-User'];

const casesOfCall: ReadonlyMap<string, SessionCase> = new Map([
  ['orig', 'ORIGINATING'],
  ['term_registered', 'TERMINATING'],
  ['term_unregistered', 'TERMINATING_UNREGISTERED'],
]);

/**
 * Returns the session case from the first source present: `call` in the top Route, P-Served-User (RFC 5502), or `orig`
 * in the top Route (3GPP TS 24.229). An unknown `call` value gives undefined.
 */
export function servedCase(subject: SipSubject, uris: UriReader): SessionCase | undefined {
  const route = topRoute(subject, uris);
  const call = route && (valueIn(route.ofUri, 'call') ?? valueIn(route.ofHeader, 'call'));
  if (call !== undefined) return casesOfCall.get(call);
  const served = subject.header('P-Served-User');
  const ofUser = served === undefined ? undefined : caseOfUser(uris.nameAddr(served));
  if (ofUser !== undefined) return ofUser;
  const isFromUser = route && (valueIn(route.ofUri, 'orig') ?? valueIn(route.ofHeader, 'orig'));
  return isFromUser === undefined ? 'EXTERNAL' : 'ORIGINATING';
}

/** Returns the session case in P-Served-User, or undefined if the header names only the user. */
function caseOfUser(user: NameAddr | undefined): SessionCase | undefined {
  if (user === undefined) return undefined;
  const { parameters } = user;
  // The served user diverted the call, which counts as originating (RFC 8498).
  if (valueIn(parameters, 'orig-cdiv') !== undefined) return 'ORIGINATING';
  const served = valueIn(parameters, 'sescase');
  if (served?.startsWith('orig') === true) return 'ORIGINATING';
  if (served !== 'term') return undefined;
  return valueIn(parameters, 'regstate') === 'unreg' ? 'TERMINATING_UNREGISTERED' : 'TERMINATING';
}

interface TopRoute {
  readonly ofUri: UriParts['parameters'];
  readonly ofHeader: UriParts['parameters'];
}

function topRoute(subject: SipSubject, uris: UriReader): TopRoute | undefined {
  const route = subject.header('Route');
  const address = route === undefined ? undefined : uris.nameAddr(route);
  if (address === undefined) return undefined;
  return { ofUri: uris.uri(address.uri)?.parameters ?? [], ofHeader: address.parameters };
}

/** Returns a parameter's value in lower case. These names and values are case-insensitive (RFC 3261 section 7.3.1). */
function valueIn(parameters: UriParts['parameters'], wanted: string): string | undefined {
  for (const [name, value] of parameters) {
    if (name.toLowerCase() === wanted) return value.toLowerCase();
  }
  return undefined;
}
