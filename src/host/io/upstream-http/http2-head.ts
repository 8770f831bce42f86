import {
  announcedFraming,
  type BodyFraming,
  chunkedBody,
  endToEndResponseHeaders,
  endToEndTrailers,
  HeaderBlock,
  type HeaderList,
  type HttpFault,
  type HttpFaultCode,
  isFault,
  isToken,
  mayHaveBody,
  noBody,
  type ResponseHead,
} from '../../../protocol/http/index.ts';
import type { UpstreamExchange } from './exchange.ts';

/**
 * Returns the HTTP/2 fields of a request as alternating names and values (RFC 9113 section 8.3.1). HTTP/2 has no
 * upgrades, so the Upgrade header is removed and the server treats the request as an ordinary one.
 *
 * Throws a TypeError if the method or target cannot be written unchanged. That never happens for a parsed request.
 *
 * @param authority the server's authority, used if the request has no Host
 */
export function requestFields(
  exchange: UpstreamExchange,
  authority: string,
  scheme: 'http' | 'https',
): readonly string[] {
  const { method, target, headers, framing } = exchange.request;
  if (!isToken(method) || !/^[!-~]+$/.test(target)) {
    throw new TypeError('Request cannot be written');
  }
  const host = headers.get('host');
  const named = host === undefined || host === '' ? authority : host;
  const fields = [':method', method, ':scheme', scheme, ':authority', named, ':path', target];
  for (const [name, value] of headers.followedBy(exchange.routingHeaders).list()) {
    const lower = name.toLowerCase();
    if (lower !== 'host' && lower !== 'upgrade') fields.push(lower, value);
  }
  if (framing.kind === 'length') fields.push('content-length', String(framing.bytes));
  return fields;
}

/** Converts request trailers to the form that `node:http2` accepts. */
export function trailerFields(trailers: HeaderList): Record<string, string | string[]> {
  // The object has no prototype, so that `__proto__` is an ordinary field name.
  const fields = Object.create(null) as Record<string, string | string[]>;
  // `HeaderBlock.of` also validates the trailers.
  for (const [name, value] of HeaderBlock.of(trailers).list()) {
    const lower = name.toLowerCase();
    const others = fields[lower];
    fields[lower] = others === undefined ? value : [others, value].flat();
  }
  return fields;
}

/**
 * Parses the headers of a final or 1xx response.
 *
 * @param fields alternating names and values, as received
 * @param method the method of the request
 * @param isWhole whether the headers end the stream, with no body and no trailers
 * @returns the parsed headers, or an error code if they are invalid
 */
export function responseHead(
  fields: readonly string[],
  method: string,
  isWhole: boolean,
): ResponseHead | HttpFaultCode {
  const lengths: string[] = [];
  const list: [string, string][] = [];
  let status = 0;
  for (let at = 0; at < fields.length; at += 2) {
    const name = fields[at]!;
    const value = fields[at + 1]!;
    if (name === ':status') status = Number(value);
    else if (name === 'content-length') lengths.push(value);
    else list.push([name, value]);
  }
  const received = checked(list);
  if (received === undefined) return 'HTTP_HEADER_INVALID';
  const framing = status < 200 ? noBody : framingOf(lengths, mayHaveBody(status, method), isWhole);
  if (isFault(framing)) return framing.code;
  return { status, reason: '', headers: endToEndResponseHeaders(received, []), framing };
}

/** Parses response trailers. Returns undefined if they are invalid. */
export function responseTrailers(fields: readonly string[]): HeaderList | undefined {
  const list: [string, string][] = [];
  for (let at = 0; at < fields.length; at += 2) list.push([fields[at]!, fields[at + 1]!]);
  const received = checked(list);
  return received && endToEndTrailers(received.list());
}

function checked(list: HeaderList): HeaderBlock | undefined {
  try {
    return HeaderBlock.of(list);
  } catch {
    return undefined;
  }
}

function framingOf(
  lengths: readonly string[],
  hasBody: boolean,
  isWhole: boolean,
): BodyFraming | HttpFault {
  const announced = announcedFraming({ minorVersion: 1, lengths, codings: [] });
  // Without Content-Length, the end of the stream delimits the body.
  if (announced.kind === 'close') return isWhole || !hasBody ? noBody : chunkedBody;
  // A gRPC "Trailers-Only" response stays a single HEADERS frame only if the next hop expects no body.
  const isEmpty = announced.kind === 'length' && announced.bytes === 0;
  return isEmpty && isWhole && hasBody ? noBody : announced;
}
