import { applicationLimits } from '../limits.ts';
import { canonicalName, isToken, type SipMessage } from '../../../protocol/sip/index.ts';
import type { Content } from '../interface.ts';
import { sdpField } from '../supervision/silent-media.ts';

/** A header as a name and value pair, the form that modules use. */
export type Field = readonly [name: string, value: string];

/**
 * The response headers that the peer writes. A module may not set them, so that a response always matches its request.
 */
export const responseFields: ReadonlySet<string> = new Set([
  'via',
  'from',
  'to',
  'call-id',
  'cseq',
  'record-route',
  'content-length',
]);

/** The request headers that the peer writes. A module may set `Route`. */
export const requestFields: ReadonlySet<string> = new Set([...responseFields, 'max-forwards']);

/** The headers that belong to one leg of a bridged call and are never relayed to the other. */
const perLegFields: ReadonlySet<string> = new Set([
  ...requestFields,
  'contact',
  'route',
  'path',
  'authorization',
  'proxy-authorization',
  'www-authenticate',
  'proxy-authenticate',
  'authentication-info',
  'timestamp',
  'x-sailring-unverified',
  'rseq',
  'rack',
]);

/** The headers that list option tags. `100rel` is removed from them, because each leg negotiates RFC 3262 itself. */
const extensionFields: ReadonlySet<string> = new Set(['supported', 'require', 'unsupported']);

/** @throws {TypeError} if a header is malformed or its name is in `reserved` */
export function checkFields(fields: Iterable<Field>, reserved: ReadonlySet<string>): void {
  if (typeof fields[Symbol.iterator] !== 'function')
    throw new TypeError("headers must be an array of pairs, such as [['Subject', 'Hello']]");
  for (const field of fields) checkField(field, reserved);
}

function checkField([name, value]: Field, reserved: ReadonlySet<string>): void {
  if (!isToken(name))
    throw new TypeError(`The header name ${JSON.stringify(name)} is not a valid SIP token`);
  if (reserved.has(canonicalName(name)))
    throw new TypeError(`${name} is written by the peer; remove it from headers`);
  if (/[\r\n\0]/.test(value))
    throw new TypeError(`The value of ${name} contains a line break or NUL`);
}

/** @throws {RangeError} if the body is larger than `applicationLimits.sipBodyBytesMax` */
export function checkedBody(body: string | Uint8Array = ''): Uint8Array {
  const bytes = typeof body === 'string' ? Buffer.from(body) : body;
  if (bytes.length > applicationLimits.sipBodyBytesMax) {
    throw new RangeError(
      `A body of ${bytes.length} bytes exceeds the SIP body limit of ${applicationLimits.sipBodyBytesMax} bytes`,
    );
  }
  return bytes;
}

/** The validated headers and body that a module adds to a request. */
export interface CheckedContent {
  readonly headers: readonly Field[];
  /** The values of the `Route` headers, which are not included in `headers`. */
  readonly routes: readonly string[];
  readonly body: Uint8Array;
}

/**
 * Validates the content of a request. Throws a `TypeError` for an invalid header and a `RangeError` for too large a
 * body.
 */
export function checkedContent({ headers = [], body }: Content): CheckedContent {
  checkFields(headers, requestFields);
  const isRoute = ([name]: Field): boolean => canonicalName(name) === 'route';
  return {
    headers: headers.filter((field) => !isRoute(field)),
    routes: headers.filter(isRoute).map(([, value]) => value),
    body: checkedBody(body),
  };
}

export function hasField(fields: readonly Field[], name: string): boolean {
  return fields.some(([each]) => canonicalName(each) === name);
}

/** Returns the headers of a message that are relayed to the other leg of a bridged call, in their original order. */
export function relayedFields(message: SipMessage): Field[] {
  const fields: Field[] = [];
  for (let line = 0; line < message.lineCount; line++) {
    const start = message.lineStart(line);
    const name = message.text.slice(start, message.text.indexOf(':', start)).trimEnd();
    const canonical = canonicalName(name);
    if (perLegFields.has(canonical)) continue;
    const value = message.value(line);
    const kept = extensionFields.has(canonical) ? withoutReliability(value) : value;
    if (kept !== '' || value === '') fields.push([name, kept]);
  }
  return fields;
}

function withoutReliability(extensions: string): string {
  return extensions
    .split(',')
    .map((tag) => tag.trim())
    .filter((tag) => tag.toLowerCase() !== '100rel')
    .join(', ');
}

/** Returns the default Content-Type header if there is a body and the module has not set one. */
export function bodyType(
  method: string,
  headers: readonly Field[],
  body: Uint8Array,
): readonly Field[] {
  if (body.length === 0 || hasField(headers, 'content-type')) return [];
  return [method === 'INVITE' ? sdpField : ['Content-Type', 'text/plain;charset=UTF-8']];
}
