/** Header fields that a proxy itself reads or writes, as small integers. */
export const HeaderId = {
  other: 0,
  via: 1,
  from: 2,
  to: 3,
  callId: 4,
  cseq: 5,
  maxForwards: 6,
  route: 7,
  recordRoute: 8,
  contact: 9,
  contentLength: 10,
  clientCertificate: 11,
  path: 12,
  contentType: 13,
  supported: 14,
  require: 15,
  userAgent: 16,
  event: 17,
  subject: 18,
  proxyKeep: 19,
  trunk: 20,
  authorization: 21,
  proxyAuthorization: 22,
  recovered: 23,
  resume: 24,
  unverified: 25,
} as const;

export type HeaderId = (typeof HeaderId)[keyof typeof HeaderId];

const known: readonly (readonly [name: string, id: HeaderId])[] = [
  ['via', HeaderId.via],
  ['from', HeaderId.from],
  ['to', HeaderId.to],
  ['call-id', HeaderId.callId],
  ['cseq', HeaderId.cseq],
  ['max-forwards', HeaderId.maxForwards],
  ['route', HeaderId.route],
  ['record-route', HeaderId.recordRoute],
  ['contact', HeaderId.contact],
  ['content-length', HeaderId.contentLength],
  ['path', HeaderId.path],
  ['content-type', HeaderId.contentType],
  ['supported', HeaderId.supported],
  ['require', HeaderId.require],
  ['user-agent', HeaderId.userAgent],
  ['event', HeaderId.event],
  ['subject', HeaderId.subject],
  ['authorization', HeaderId.authorization],
  ['proxy-authorization', HeaderId.proxyAuthorization],
  ['x-client-certificate', HeaderId.clientCertificate],
  ['proxy-keep', HeaderId.proxyKeep],
  // Recognize `Proxy_Keep` as `Proxy-Keep`, because some applications treat `_` and `-` in a header name as equal.
  ['proxy_keep', HeaderId.proxyKeep],
  ['x-sailring-trunk', HeaderId.trunk],
  ['x_sailring-trunk', HeaderId.trunk],
  ['x-sailring_trunk', HeaderId.trunk],
  ['x_sailring_trunk', HeaderId.trunk],
  ['x-sailring-recovered', HeaderId.recovered],
  ['x_sailring-recovered', HeaderId.recovered],
  ['x-sailring_recovered', HeaderId.recovered],
  ['x_sailring_recovered', HeaderId.recovered],
  ['x-sailring-resume', HeaderId.resume],
  ['x_sailring-resume', HeaderId.resume],
  ['x-sailring_resume', HeaderId.resume],
  ['x_sailring_resume', HeaderId.resume],
  ['x-sailring-unverified', HeaderId.unverified],
];

/** Compact forms of RFC 3261 section 7.3.3 and of the extensions that registered one. */
export const compactForms: ReadonlyMap<string, string> = new Map([
  ['a', 'accept-contact'],
  ['b', 'referred-by'],
  ['c', 'content-type'],
  ['d', 'request-disposition'],
  ['e', 'content-encoding'],
  ['f', 'from'],
  ['i', 'call-id'],
  ['j', 'reject-contact'],
  ['k', 'supported'],
  ['l', 'content-length'],
  ['m', 'contact'],
  ['n', 'identity-info'],
  ['o', 'event'],
  ['r', 'refer-to'],
  ['s', 'subject'],
  ['t', 'to'],
  ['u', 'allow-events'],
  ['v', 'via'],
  ['x', 'session-expires'],
  ['y', 'identity'],
]);

/** Fields whose grammar is a comma list (RFC 3261 section 7.3.1, RFC 3325, 3327, 3608, 7044). */
const lists: ReadonlySet<string> = new Set([
  'accept',
  'accept-encoding',
  'accept-language',
  'alert-info',
  'allow',
  'allow-events',
  'call-info',
  'contact',
  'content-encoding',
  'content-language',
  'error-info',
  'history-info',
  'in-reply-to',
  'p-asserted-identity',
  'p-preferred-identity',
  'path',
  'proxy-require',
  'record-route',
  'require',
  'route',
  'service-route',
  'supported',
  'unsupported',
  'via',
  'warning',
]);

interface Candidate {
  readonly text: string;
  /** The header name in its most common capitalization. */
  readonly usual: string;
  readonly id: HeaderId;
}

/** The known names by their {@link slotOf}, so that a name is compared with at most one or two of them. */
const bySlot: (Candidate[] | undefined)[] = Array.from({ length: 32 * 32 }, () => undefined);
const compactIds = new Uint8Array(128);
const ids = new Map<string, HeaderId>();
for (const [name, id] of known) {
  ids.set(name, id);
  (bySlot[slotOf(name.length, name.charCodeAt(0))] ??= []).push({
    text: name,
    usual: usualCase(name),
    id,
  });
}
for (const [letter, name] of compactForms) {
  compactIds[letter.charCodeAt(0)] = ids.get(name) ?? HeaderId.other;
}

/** The lower-case names that have an ID, including the compact forms. */
export const namedIds: readonly (readonly [name: string, id: HeaderId])[] = [
  ...known,
  ...Array.from(
    compactForms.keys(),
    (letter) => [letter, compactId(letter.charCodeAt(0))] as const,
  ),
];

/** Returns the full lower-case name for any spelling: `F` and `FROM` both give `from`. */
export function canonicalName(name: string): string {
  const lower = name.toLowerCase();
  return compactForms.get(lower) ?? lower;
}

/** A header name prepared for lookups. */
export interface FieldName {
  readonly canonical: string;
  readonly id: HeaderId;
  readonly isList: boolean;
}

/**
 * The maximum number of header names that `fieldName` caches. Rules and code normally use few names, so the limit
 * matters only if code generates names dynamically.
 */
const fieldNamesMax = 1_024;
const fieldNames = new Map<string, FieldName>();

/** Prepares a header name, in any spelling, for lookups. The result is cached. */
export function fieldName(name: string): FieldName {
  const known = fieldNames.get(name);
  if (known !== undefined) return known;
  const canonical = canonicalName(name);
  const made = {
    canonical,
    id: ids.get(canonical) ?? HeaderId.other,
    isList: lists.has(canonical),
  };
  if (fieldNames.size < fieldNamesMax) fieldNames.set(name, made);
  return made;
}

function usualCase(name: string): string {
  if (name === 'call-id') return 'Call-ID';
  if (name === 'cseq') return 'CSeq';
  return name.replace(/(^|-)[a-z]/g, (start) => start.toUpperCase());
}

/** Returns the ID of the header whose name is at `start`..`end` of the text. */
export function idAt(header: string, start: number, end: number): HeaderId {
  const length = end - start;
  if (length === 1) return compactId(header.charCodeAt(start));
  const candidates = bySlot[slotOf(length, header.charCodeAt(start))];
  if (candidates === undefined) return HeaderId.other;
  for (const { text, usual, id } of candidates) {
    // Slicing the name and comparing whole strings is faster than comparing its characters.
    if (header.slice(start, end) === usual || equalsIgnoringCase(header, start, text)) return id;
  }
  return HeaderId.other;
}

/** The low five bits of a letter are the same in both cases. */
function slotOf(length: number, firstCode: number): number {
  return length * 32 + (firstCode & 31);
}

function compactId(code: number): HeaderId {
  return code < 0x80 ? (compactIds[code | 0x20] as HeaderId) : HeaderId.other;
}

/** Compares the ASCII text at `start` with the lower-case `wanted`, ignoring the case of letters only. */
export function equalsIgnoringCase(text: string, start: number, wanted: string): boolean {
  for (let at = 0; at < wanted.length; at++) {
    const code = wanted.charCodeAt(at);
    const found = text.charCodeAt(start + at);
    if (found !== code && !(code >= 0x61 && code <= 0x7a && (found | 0x20) === code)) return false;
  }
  return true;
}
