import { own } from '../../base/own-text.ts';
import { httpLimits } from './limits.ts';
import { isAuthority } from './characters.ts';
import type { BodyFraming } from './exchange.ts';
import { type HttpFault, httpFault } from './fault.ts';
import {
  type DecodedLines,
  type Directives,
  type LineSet,
  noDirectives,
  readFields,
} from './field-lines.ts';
import { type FramingHeaders, requestFraming } from './framing.ts';
import { HeaderBlock } from './header-block.ts';
import type { RequestLine, StatusLine } from './start-line.ts';
import { tunnelBody, tunnelProtocol } from './upgrade.ts';

/** A validated request line and headers as the client sent them, including hop-by-hop headers. */
export interface ReceivedRequest {
  readonly kind: 'request';
  readonly method: string;
  /** The target in origin form, or `*`. An absolute-form target is reduced to origin form. */
  readonly target: string;
  /** The protocol version to write in Via (RFC 9110 section 7.6.3). */
  readonly version: '1.0' | '1.1' | '2';
  /** All headers as received, except that the authority of an absolute-form target replaces Host. */
  readonly headers: HeaderBlock;
  readonly framing: BodyFraming;
  /** The host, which is empty if an HTTP/1.0 request has none. */
  readonly host: string;
  /** Whether the client wants to keep the connection alive. */
  readonly isPersistent: boolean;
  readonly expectation: Expectation;
  /** The names listed in Connection, in lower case. */
  readonly connectionOptions: readonly string[];
  /** Whether the client accepts trailers (RFC 9110 section 10.1.4). */
  readonly acceptsTrailers: boolean;
}

/**
 * The effect of the Expect header. With `continue`, the client waits for a 100 before it sends the body. With `vain`,
 * the header is present but has no effect, because the request is HTTP/1.0 or has no body.
 */
export type Expectation = 'none' | 'continue' | 'vain';

/**
 * Returns the effect of a request's Expect header.
 * @param applies whether the request has a body and a protocol version that supports Expect
 */
export function expectationOf(isPresent: boolean, applies: boolean): Expectation {
  if (!isPresent) return 'none';
  return applies ? 'continue' : 'vain';
}

/** A validated status line and headers as the server sent them. */
export interface ReceivedResponse {
  readonly kind: 'response';
  readonly status: number;
  readonly reason: string;
  readonly headers: HeaderBlock;
  /** See {@link Directives.hopByHopLines}. */
  readonly hopByHopLines: LineSet;
  readonly framingHeaders: FramingHeaders;
  readonly isPersistent: boolean;
  readonly connectionOptions: readonly string[];
}

function isPersistent(minorVersion: 0 | 1, options: readonly string[]): boolean {
  // HTTP/1.1 is persistent by default, and HTTP/1.0 only with `keep-alive` (RFC 9112 section 9.3).
  if (options.length === 0) return minorVersion === 1;
  if (options.includes('close')) return false;
  return minorVersion === 1 || options.includes('keep-alive');
}

/**
 * Parses and validates a request's headers (RFC 9112 sections 3.2 and 6).
 *
 * @param lines the start line and header lines
 * @param from the offset of the first header line
 */
export function receivedRequest(
  line: RequestLine,
  lines: DecodedLines,
  from: number,
): ReceivedRequest | HttpFault {
  const found = noDirectives();
  const index = readFields(lines, from, found);
  if ('kind' in index) return index;
  const host = validHost(found.hosts, line.minorVersion);
  if (host === undefined) return httpFault('HTTP_HOST_INVALID');
  const framing = framingOf(found, line);
  if (framing.kind === 'fault') return framing;
  if (line.minorVersion === 1 && !found.expectations.every(isContinue)) {
    return httpFault('HTTP_EXPECTATION_UNSUPPORTED');
  }
  const hasBody = framing.kind === 'length' || framing.kind === 'chunked';
  const applies = hasBody && line.minorVersion === 1;
  const headers = HeaderBlock.checked(lines.text.slice(from), index, found.initials);
  return {
    kind: 'request',
    method: line.method,
    target: line.target,
    version: line.minorVersion === 1 ? '1.1' : '1.0',
    headers: withHost(headers, found.hosts.length, line.authority),
    framing,
    host: line.authority ?? host,
    isPersistent: isPersistent(line.minorVersion, found.connectionOptions),
    expectation: expectationOf(found.expectations.length > 0, applies),
    connectionOptions: found.connectionOptions,
    acceptsTrailers: found.acceptsTrailers,
  };
}

/**
 * Determines the framing, including upgrades. Upgrade is ignored on a request with a body, as RFC 9110 section 7.8
 * allows. `Content-Length: 0` does not count as a body: Envoy adds it to every handshake, and Go to every POST.
 */
function framingOf(found: Directives, line: RequestLine): BodyFraming | HttpFault {
  const { lengths, codings } = found;
  const framing = requestFraming({ minorVersion: line.minorVersion, lengths, codings });
  if (framing.kind === 'length' && framing.bytes > httpLimits.requestBodyBytesMax) {
    return httpFault('HTTP_BODY_TOO_LARGE');
  }
  const mayTunnel = found.upgrades.length > 0 && line.minorVersion === 1;
  const hasBody = framing.kind === 'length' ? framing.bytes > 0 : framing.kind !== 'none';
  if (!mayTunnel || hasBody) return framing;
  const isUpgrade = found.connectionOptions.includes('upgrade');
  return isUpgrade && tunnelProtocol(found.upgrades) !== undefined ? tunnelBody : framing;
}

function isContinue(expectation: string): boolean {
  return expectation.toLowerCase() === '100-continue';
}

/** Consecutive requests mostly name the same host, which then needs no second validation. */
let lastValidHost = '';

/** Returns the host, or undefined if it is invalid. HTTP/1.1 requires exactly one Host header, and HTTP/1.0 may omit it. */
function validHost(hosts: readonly string[], minorVersion: 0 | 1): string | undefined {
  const host = hosts[0];
  if (host === undefined) return minorVersion === 0 ? '' : undefined;
  if (hosts.length > 1) return undefined;
  if (host === lastValidHost) return lastValidHost;
  return isAuthority(host) ? (lastValidHost = own(host)) : undefined;
}

function withHost(headers: HeaderBlock, hosts: number, authority: string | undefined): HeaderBlock {
  if (hosts > 0 && authority === undefined) return headers;
  const others = headers.filtered((lower) => lower !== 'host');
  return HeaderBlock.checked(`Host: ${authority ?? ''}\r\n${others.text}`);
}

/**
 * Returns a request that named no host with a default authority filled in (RFC 9112 section 3.3).
 *
 * @param authority the value for the Host header
 */
export function addressedTo(request: ReceivedRequest, authority: string): ReceivedRequest {
  return { ...request, host: authority, headers: withHost(request.headers, 0, authority) };
}

/** Parses and validates a response's headers. The parameters are those of {@link receivedRequest}. */
export function receivedResponse(
  line: StatusLine,
  lines: DecodedLines,
  from: number,
): ReceivedResponse | HttpFault {
  const found = noDirectives();
  const index = readFields(lines, from, found);
  if ('kind' in index) return index;
  // The rest of a body with two framings could be mistaken for the next response.
  const isAmbiguous = found.codings.length > 0 && found.lengths.length > 0;
  return {
    kind: 'response',
    status: line.status,
    reason: line.reason,
    headers: HeaderBlock.checked(lines.text.slice(from), index, found.initials),
    hopByHopLines: found.hopByHopLines,
    framingHeaders: {
      minorVersion: line.minorVersion,
      lengths: found.lengths,
      codings: found.codings,
    },
    isPersistent: !isAmbiguous && isPersistent(line.minorVersion, found.connectionOptions),
    connectionOptions: found.connectionOptions,
  };
}
