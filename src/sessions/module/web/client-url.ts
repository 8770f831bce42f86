import type { HeaderBlock } from '../../../protocol/http/index.ts';

/*
 * The ingress peer has reduced the forwarding headers of a trusted proxy to one scheme, host and port, and has replaced
 * those of any other sender. It cannot know whether the proxy wrote X-Forwarded-Host, or passed on that of a client.
 */

/** Matches an IP address, a name without a dot, and a name that is reserved for private networks. */
const privateHost = /^(?:[\d.]+|[^.]+|.+\.(?:internal|local))$/u;

/** Returns the origin of the URL that the client requested, or undefined if Host is invalid. */
export function originOf(headers: HeaderBlock): string | undefined {
  const isSecure = /^(?:https|wss)\b/iu.test(headers.get('x-forwarded-proto') ?? '');
  const urlOf = (host = ''): URL | null => URL.parse(`http${isSecure ? 's' : ''}://${host}`);
  const host = headers.get('host') ?? '';
  const direct = urlOf(host === '' ? 'localhost' : host);
  const forwarded = urlOf(headers.get('x-forwarded-host'));
  if (direct === null || forwarded === null) return direct?.origin;
  if (forwarded.hostname === direct.hostname)
    return (direct.port === '' ? forwarded : direct).origin;
  // A public name in Host shows that the proxy keeps that header, so another name may be the client's own invention.
  if (!privateHost.test(direct.hostname)) return direct.origin;
  if (forwarded.port === '') forwarded.port = headers.get('x-forwarded-port') ?? '';
  return forwarded.origin;
}
