import type { HeaderBlock } from '../../../protocol/http/index.ts';

/*
 * The ingress peer has reduced the forwarding headers of a trusted proxy to one scheme, host and port, and has replaced
 * those of any other sender. It cannot know whether the proxy wrote X-Forwarded-Host, or passed on that of a client.
 */

/** Matches an IP address, a name without a dot, and a name that is reserved for private networks. */
const privateHost = /^(?:[\d.]+|[^.]+|.+\.(?:internal|local))$/u;

type OriginHeaders = readonly [host: string, protocol: string, forwardedHost: string, port: string];

/** Most requests have the headers of the previous one, and parsing two URLs would be a large part of their cost. */
let latest: { readonly values: OriginHeaders; readonly origin: string | undefined } | undefined;

/** Returns the origin of the URL that the client requested, or undefined if Host is invalid. */
export function originOf(headers: HeaderBlock): string | undefined {
  const values = [
    headers.get('host') ?? '',
    headers.get('x-forwarded-proto') ?? '',
    headers.get('x-forwarded-host') ?? '',
    headers.get('x-forwarded-port') ?? '',
  ] as const;
  if (latest?.values.every((value, at) => value === values[at]) !== true)
    latest = { values, origin: parsedOrigin(values) };
  return latest.origin;
}

function parsedOrigin([host, protocol, forwardedHost, port]: OriginHeaders): string | undefined {
  const scheme = /^(?:https|wss)\b/iu.test(protocol) ? 'https' : 'http';
  const urlOf = (authority: string): URL | null => URL.parse(`${scheme}://${authority}`);
  const direct = urlOf(host === '' ? 'localhost' : host);
  const forwarded = urlOf(forwardedHost);
  if (direct === null || forwarded === null) return direct?.origin;
  // A public name in Host shows that the proxy keeps that header, so another name may be the client's own invention.
  const isPrivate = privateHost.test(direct.hostname);
  if (forwarded.hostname === direct.hostname ? direct.port !== '' : !isPrivate)
    return direct.origin;
  if (forwarded.port === '' && isPrivate) forwarded.port = port;
  return forwarded.origin;
}
