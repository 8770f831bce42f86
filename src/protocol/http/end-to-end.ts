import type { HeaderList } from './field.ts';
import type { LineSet } from './field-lines.ts';
import type { HeaderBlock } from './header-block.ts';
import { NameFilter } from './name-filter.ts';

/** The hop-by-hop headers (RFC 9110 section 7.6.1), and the framing headers, which each hop regenerates. */
export const hopByHopNames: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
  'content-length',
  // HTTP2-Settings belongs to the h2c upgrade, which is never tunnelled.
  'http2-settings',
  // CGI and similar gateways treat header names with underscores as equal to the hyphenated ones.
  'content_length',
  'transfer_encoding',
]);

/**
 * The headers that stay even if a client lists them in Connection, because removing them would change the meaning of
 * the request.
 */
const protectedNames: ReadonlySet<string> = new Set(['host', 'cookie', 'authorization']);

/** The fields that are dropped from trailers because they affect framing, routing or trust (RFC 9110 section 6.5.1). */
const neverTrailers: ReadonlySet<string> = new Set([
  'host',
  'cookie',
  'set-cookie',
  'authorization',
  'proxy-authorization',
  'content-encoding',
  'content-type',
  'content-range',
  'cache-control',
  'expect',
  'max-forwards',
  'forwarded',
  'trailer',
]);

/**
 * Which headers that describe the original client are accepted from the sender of a request. Only trusted proxies may
 * send such headers.
 */
export interface SenderTrust {
  /** Whether the sender is a trusted proxy, whose headers such as `X-Forwarded-User` are forwarded. */
  readonly isTrusted: boolean;
  /** Whether the trusted proxy may also send the client certificate headers. */
  readonly forwardsCertificates?: boolean;
}

const untrusted: SenderTrust = { isTrusted: false };

/**
 * Whether only peers or trusted proxies may set this header. Every name that matches must be in {@link removableNames}.
 *
 * @param lowerCase the header name in lower case
 */
function isInternalRequestHeader(lowerCase: string): boolean {
  // CGI and similar gateways treat an underscore and a hyphen as equal.
  const lower = lowerCase.includes('_') ? lowerCase.replaceAll('_', '-') : lowerCase;
  switch (lower.charCodeAt(0)) {
    case 0x63:
      // Clients must not set the certificate headers (RFC 9440 section 2.4).
      return lower === 'client-cert' || lower === 'client-cert-chain';
    case 0x70:
      // A `Proxy` header becomes HTTP_PROXY in CGI programs (httpoxy).
      return lower.startsWith('proxy-') || lower === 'proxy';
    case 0x78:
      return lower.startsWith('x-forwarded-') || lower === 'x-real-ip';
    case 0x66:
      return lower === 'forwarded';
    default:
      return false;
  }
}

/**
 * The forwarding headers that are removed even if a trusted proxy sent them. The peer generates them again, so that all
 * forwarding headers agree.
 */
const regenerated: ReadonlySet<string> = new Set([
  'x-forwarded-for',
  'x-forwarded-proto',
  'x-forwarded-host',
  'x-forwarded-port',
]);

/**
 * Like {@link isInternalRequestHeader}, for a request from a trusted proxy. A name with an underscore may come from the
 * client, because a proxy that replaces X-Forwarded-User still forwards X_Forwarded_User.
 */
function isInternalFromProxy(lower: string): boolean {
  const isOfProxy =
    lower.startsWith('x-forwarded-') && !regenerated.has(lower) && !lower.includes('_');
  return !isOfProxy && isInternalRequestHeader(lower);
}

function isInternalFromCertifier(lower: string): boolean {
  const isOfProxy = lower === 'client-cert' || lower === 'client-cert-chain';
  return !isOfProxy && isInternalFromProxy(lower);
}

/**
 * Removes a request's hop-by-hop headers and the headers that only peers may set.
 *
 * @param isTunnel whether the request is an upgrade, in which case Upgrade stays
 * @param sender the trust placed in the sender; the default is an untrusted client
 */
export function endToEndRequestHeaders(
  headers: HeaderBlock,
  connectionOptions: readonly string[],
  isTunnel = false,
  { isTrusted, forwardsCertificates = false }: SenderTrust = untrusted,
): HeaderBlock {
  const ofProxy = forwardsCertificates ? isInternalFromCertifier : isInternalFromProxy;
  const isInternal = isTrusted ? ofProxy : isInternalRequestHeader;
  return endToEnd(headers, connectionOptions, isInternal, isTunnel);
}

/**
 * Removes a response's hop-by-hop headers and the internal stamp headers.
 * @param hopByHopLines the lines that the parser has already recognised as hop-by-hop
 */
export function endToEndResponseHeaders(
  headers: HeaderBlock,
  connectionOptions: readonly string[],
  isTunnel = false,
  hopByHopLines: LineSet = 0,
): HeaderBlock {
  return endToEnd(headers, connectionOptions, isStampHeader, isTunnel, hopByHopLines);
}

function isStampHeader(lowerCase: string): boolean {
  return lowerCase === 'proxy-bekey' || lowerCase === 'proxy-beroute';
}

/** The header names that may have to be removed. */
const removableNames = new NameFilter(
  [...hopByHopNames, 'client-cert', 'client-cert-chain', 'forwarded', 'x-real-ip'],
  ['proxy', 'x-forwarded'],
);

function endToEnd(
  headers: HeaderBlock,
  connectionOptions: readonly string[],
  isInternal: (lowerCase: string) => boolean,
  isTunnel: boolean,
  hopByHopLines: LineSet = 0,
): HeaderBlock {
  const isListed = connectionOptions.some((option) => !usualOptions.has(option));
  const isRetained = (lower: string): boolean => {
    const isRemoved = isHopByHop(lower, connectionOptions) || isInternal(lower);
    return !isRemoved || (isTunnel && lower === 'upgrade');
  };
  return headers.filtered(isRetained, isListed ? undefined : removableNames, hopByHopLines);
}

/** The Connection options that name no header, or a header that is removed anyway. */
const usualOptions: ReadonlySet<string> = new Set(['close', 'keep-alive', 'upgrade', 'te']);

/** Returns the trailers that may be forwarded. */
export function endToEndTrailers(trailers: HeaderList): HeaderList {
  if (trailers.length === 0) return trailers;
  return trailers.filter(([name]) => {
    const lower = name.toLowerCase();
    return (
      !hopByHopNames.has(lower) && !neverTrailers.has(lower) && !isInternalRequestHeader(lower)
    );
  });
}

function isHopByHop(lower: string, connectionOptions: readonly string[]): boolean {
  if (hopByHopNames.has(lower)) return true;
  if (connectionOptions.length === 0 || protectedNames.has(lower)) return false;
  return connectionOptions.includes(lower);
}
