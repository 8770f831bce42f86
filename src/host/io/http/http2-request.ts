import { httpLimits } from '../../../protocol/http/limits.ts';
import {
  type BodyFraming,
  chunkedBody,
  encodedTarget,
  HeaderBlock,
  type HeaderList,
  type HttpFault,
  expectationOf,
  httpFault,
  isAuthority,
  isFault,
  isHeaderValue,
  isServed,
  isToken,
  noBody,
  type ReceivedRequest,
  isBlank,
} from '../../../protocol/http/index.ts';

const colon = 0x3a;

/** The connection-specific fields that HTTP/2 forbids (RFC 9113 section 8.2.2). `te` is checked separately. */
const connectionSpecific: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
]);

/** Collects and validates the fields of a request, one at a time. */
class FieldSection {
  method: string | undefined;
  scheme: string | undefined;
  authority: string | undefined;
  path: string | undefined;
  /** The ordinary fields as header lines with CRLF, without Host, Cookie, Content-Length and TE. */
  lines = '';
  /** The values of all cookie fields, joined into one (RFC 9113 section 8.2.3). */
  cookie: string | undefined;
  host: string | undefined;
  length: string | undefined;
  expectation: string | undefined;
  acceptsTrailers = false;
  #count = 0;
  #bytes = 0;
  #hasFields = false;

  /** Adds one field. Returns an error if the field is invalid or exceeds a limit. */
  add(name: string, value: string): HttpFault | undefined {
    this.#bytes += name.length + value.length + 4;
    if (this.#bytes > httpLimits.headBytesMax) return httpFault('HTTP_HEAD_TOO_LARGE');
    if (name.charCodeAt(0) === colon) return this.#addPseudo(name, value);
    this.#hasFields = true;
    if (!isFieldName(name) || !isFieldValue(value)) return httpFault('HTTP_HEADER_INVALID');
    // All cookie fields together count as one header.
    const isCrumb = name === 'cookie' && this.cookie !== undefined;
    if (!isCrumb && ++this.#count > httpLimits.headerCountMax) {
      return httpFault('HTTP_HEADERS_TOO_MANY');
    }
    return this.#addField(name, value);
  }

  #addField(name: string, value: string): HttpFault | undefined {
    switch (name) {
      case 'host':
        if (this.host !== undefined) return httpFault('HTTP_HOST_INVALID');
        this.host = value;
        return undefined;
      case 'cookie':
        this.cookie = this.cookie === undefined ? value : `${this.cookie}; ${value}`;
        return undefined;
      case 'content-length':
        if (this.length !== undefined) return httpFault('HTTP_LENGTH_INVALID');
        this.length = value;
        return undefined;
      case 'expect':
        this.expectation = value;
        break;
      case 'te':
        if (value.toLowerCase() !== 'trailers') return httpFault('HTTP_HEADER_INVALID');
        this.acceptsTrailers = true;
        return undefined;
      default:
        if (connectionSpecific.has(name)) return httpFault('HTTP_HEADER_INVALID');
    }
    this.lines += `${name}: ${value}\r\n`;
    return undefined;
  }

  /** Adds a pseudo-header. Each may occur once, before all ordinary fields (RFC 9113 section 8.3). */
  #addPseudo(name: string, value: string): HttpFault | undefined {
    const known = pseudoFields.get(name);
    if (this.#hasFields || known === undefined || this[known] !== undefined) {
      return httpFault('HTTP_START_LINE_INVALID');
    }
    this[known] = value;
    return undefined;
  }
}

const pseudoFields: ReadonlyMap<string, 'method' | 'scheme' | 'authority' | 'path'> = new Map([
  [':method', 'method'],
  [':scheme', 'scheme'],
  [':authority', 'authority'],
  [':path', 'path'],
]);

/**
 * Parses the headers of an HTTP/2 request (RFC 9113 section 8.3.1). An error with status 400 means that the request is
 * malformed and its stream must be reset.
 *
 * @param raw alternating names and values, in latin1
 * @param endsHere whether the headers end the stream, with no body and no trailers
 */
export function receivedHttp2Request(
  raw: readonly string[],
  endsHere: boolean,
): ReceivedRequest | HttpFault {
  const section = new FieldSection();
  for (let at = 0; at + 1 < raw.length; at += 2) {
    const fault = section.add(raw[at]!, raw[at + 1]!);
    if (fault !== undefined) return fault;
  }
  return section.method === 'CONNECT'
    ? httpFault('HTTP_METHOD_UNSUPPORTED')
    : requestOf(section, endsHere);
}

function requestOf(section: FieldSection, endsHere: boolean): ReceivedRequest | HttpFault {
  const { method = '', path = '', authority, host: header = '', length } = section;
  const host = authority ?? header;
  const target = targetOf(method, path);
  const fault =
    methodFault(method) ??
    targetFault(target, section.scheme) ??
    hostFault(host, section.host) ??
    expectationFault(section.expectation);
  if (fault !== undefined) return fault;
  const framing = framingOf(method, length, endsHere);
  if (isFault(framing)) return framing;
  const { cookie } = section;
  const crumbs = cookie === undefined ? '' : `cookie: ${cookie}\r\n`;
  return {
    kind: 'request',
    method,
    target,
    version: '2',
    headers: HeaderBlock.checked(`Host: ${host}\r\n${section.lines}${crumbs}`),
    framing,
    host,
    isPersistent: true,
    expectation: expectationOf(section.expectation !== undefined, !endsHere),
    connectionOptions: [],
    acceptsTrailers: section.acceptsTrailers,
  };
}

/**
 * Parses request trailers (RFC 9113 section 8.1). Returns undefined if they are invalid or too large.
 * @param raw alternating names and values, in latin1
 */
export function receivedHttp2Trailers(raw: readonly string[]): HeaderList | undefined {
  const trailers: [string, string][] = [];
  let bytes = 0;
  for (let at = 0; at + 1 < raw.length; at += 2) {
    const name = raw[at]!;
    const value = raw[at + 1]!;
    bytes += name.length + value.length + 4;
    if (!isFieldName(name) || !isFieldValue(value)) return undefined;
    trailers.push([name, value]);
  }
  const isTooMuch =
    bytes > httpLimits.trailerBytesMax || trailers.length > httpLimits.trailerCountMax;
  return isTooMuch ? undefined : trailers;
}

/** A field name must be a token without upper-case letters (RFC 9113 section 8.2.1). */
function isFieldName(name: string): boolean {
  return isToken(name) && !/[A-Z]/.test(name);
}

/** A field value must have no control characters and no leading or trailing whitespace (RFC 9113 section 8.2.1). */
function isFieldValue(value: string): boolean {
  return (
    isHeaderValue(value) &&
    !isBlank(value.charCodeAt(0)) &&
    !isBlank(value.charCodeAt(value.length - 1))
  );
}

function methodFault(method: string): HttpFault | undefined {
  if (!isToken(method)) return httpFault('HTTP_START_LINE_INVALID');
  return isServed(method) ? undefined : httpFault('HTTP_METHOD_UNSUPPORTED');
}

function expectationFault(expectation: string | undefined): HttpFault | undefined {
  return expectation === undefined || expectation.toLowerCase() === '100-continue'
    ? undefined
    : httpFault('HTTP_EXPECTATION_UNSUPPORTED');
}

/** Matches a slash followed by visible ASCII characters, without a fragment. */
const plainTarget = /^\/[!"$-~]*$/;

/** Returns the target to forward, with non-ASCII characters percent-encoded, or an empty string if it is invalid. */
function targetOf(method: string, path: string): string {
  if (plainTarget.test(path) || (method === 'OPTIONS' && path === '*')) return path;
  const target = encodedTarget(path) ?? '';
  return plainTarget.test(target) ? target : '';
}

function targetFault(target: string, scheme: string | undefined): HttpFault | undefined {
  if (target.length > httpLimits.targetBytesMax) return httpFault('HTTP_TARGET_TOO_LONG');
  const isWhole = target !== '' && (scheme === 'https' || scheme === 'http');
  return isWhole ? undefined : httpFault('HTTP_TARGET_INVALID');
}

/** Validates the authority. A Host header must agree with `:authority` (RFC 9113 section 8.3.1). */
function hostFault(host: string, header: string | undefined): HttpFault | undefined {
  const agrees = header === undefined || header.toLowerCase() === host.toLowerCase();
  return host !== '' && agrees && isAuthority(host) ? undefined : httpFault('HTTP_HOST_INVALID');
}

/** The methods that normally have a body. Without one, they get `Content-Length: 0` (RFC 9110 section 8.6). */
const bodyMethods: ReadonlySet<string> = new Set(['POST', 'PUT', 'PATCH']);
const emptyBody: BodyFraming = { kind: 'length', bytes: 0 };

function framingOf(
  method: string,
  length: string | undefined,
  endsHere: boolean,
): BodyFraming | HttpFault {
  if (length === undefined) {
    if (!endsHere) return chunkedBody;
    return bodyMethods.has(method) ? emptyBody : noBody;
  }
  if (!/^[0-9]{1,16}$/.test(length)) return httpFault('HTTP_LENGTH_INVALID');
  const bytes = Number(length);
  if (bytes > Number.MAX_SAFE_INTEGER || (endsHere && bytes > 0)) {
    return httpFault('HTTP_LENGTH_INVALID');
  }
  return bytes > httpLimits.requestBodyBytesMax
    ? httpFault('HTTP_BODY_TOO_LARGE')
    : { kind: 'length', bytes };
}
