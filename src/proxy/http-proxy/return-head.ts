import {
  elementNames,
  HeaderBlock,
  type ReceivedRequest,
  type ResponseHead,
} from '../../protocol/http/index.ts';
import type { HttpRemote, ResponseRules } from './forward.ts';
import { withPublicPaths } from './path-prefix.ts';
import type { HttpRoute } from './route.ts';
import { hostOf, isHttps, originOf } from './redirect.ts';

/** Applies the listener's rules and the route's path prefix to an application's response before the client receives it. */
export function returnHead(
  head: ResponseHead,
  request: ReceivedRequest,
  remote: HttpRemote,
  route?: HttpRoute,
): ResponseHead {
  const returned = withListenerRules(head, request, remote);
  if (route?.prefix === undefined) return returned;
  const rules = remote.responseRules;
  const isMoved =
    rules !== undefined && movedBy(rules, head.headers.get('location') ?? '') !== undefined;
  return withPublicPaths(returned, route.prefix, route.head.headers, isMoved);
}

function withListenerRules(
  head: ResponseHead,
  request: ReceivedRequest,
  remote: HttpRemote,
): ResponseHead {
  const { certificateField, responseRules } = remote;
  if (certificateField === undefined && responseRules === undefined) return head;
  let { headers } = head;
  if (certificateField !== undefined) headers = withoutCertificateChoice(headers);
  if (responseRules !== undefined) headers = changed(headers, responseRules, request, remote);
  return { ...head, headers };
}

/** A complete response that the peer generates itself. */
export interface OwnResponse {
  readonly head: ResponseHead;
  readonly body: Buffer;
}

/** Matches the headers that are meant for the application's content. With them, an error could be cached or misread. */
const contentHeader =
  /^(?:content-(?!security-policy).*|.*cache-control|surrogate-control|expires|etag|last-modified|location|retry-after|set-cookie)$/;

/** Adds the listener's response headers, such as Strict-Transport-Security, to a response that the peer generates, unless it has them. */
export function ownHead(head: ResponseHead, { responseRules }: HttpRemote): ResponseHead {
  const added = responseRules?.changes
    ?.applyTo(HeaderBlock.empty)
    .filtered((lower) => !contentHeader.test(lower) && !head.headers.has(lower));
  return added === undefined ? head : { ...head, headers: head.headers.followedBy(added.text) };
}

/**
 * Replaces `Vary: Client-Cert` with `Vary: *`, because a downstream cache never sees that header (RFC 9440 section
 * 2.4).
 */
function withoutCertificateChoice(headers: HeaderBlock): HeaderBlock {
  const isChosen = elementNames(...headers.all('vary')).some((it) => it.startsWith('client-cert'));
  return isChosen ? replaced(headers, 'vary', 'Vary: *\r\n') : headers;
}

function changed(
  headers: HeaderBlock,
  rules: ResponseRules,
  request: ReceivedRequest,
  remote: HttpRemote,
): HeaderBlock {
  let result = headers;
  const isForHttps = rules.isForHttps && isHttps(request, remote);
  const location = headers.get('location');
  if (location !== undefined) {
    const moved =
      movedBy(rules, location) ?? (isForHttps ? secured(location, request, remote) : location);
    if (moved !== location) result = replaced(result, 'location', `Location: ${moved}\r\n`);
  }
  if (isForHttps) result = withSecureCookies(result);
  return rules.changes === undefined ? result : rules.changes.applyTo(result);
}

function movedBy({ locations }: ResponseRules, location: string): string | undefined {
  const found = locations.find(([from]) => beginsWith(location, from));
  return found === undefined ? undefined : found[1] + location.slice(found[0].length);
}

/** Matches a prefix only at a segment boundary, so that `http://a` does not match `http://a.example`. */
function beginsWith(location: string, from: string): boolean {
  if (!location.startsWith(from)) return false;
  return (
    from.endsWith('/') || from.length === location.length || '/?#'.includes(location[from.length]!)
  );
}

/**
 * Upgrades a redirect to HTTPS. An application that is unaware of TLS termination redirects to `http://` on the
 * requested host, often with its own port.
 */
function secured(location: string, request: ReceivedRequest, remote: HttpRemote): string {
  const url = /^http:\/\/([^/?#]*)(.*)$/i.exec(location);
  if (url === null) return location;
  const [, authority = '', rest = ''] = url;
  const asked = originOf(request, remote).authority;
  const host = hostOf(asked)?.toLowerCase();
  const isSame = host !== undefined && host === hostOf(authority)?.toLowerCase();
  return isSame ? `https://${asked}${rest}` : location;
}

function withSecureCookies(headers: HeaderBlock): HeaderBlock {
  const cookies = headers.all('set-cookie');
  if (cookies.every(isSecure)) return headers;
  const lines = cookies.map(
    (cookie) => `Set-Cookie: ${cookie}${isSecure(cookie) ? '' : '; Secure'}\r\n`,
  );
  return replaced(headers, 'set-cookie', lines.join(''));
}

function isSecure(cookie: string): boolean {
  return /;[ \t]*secure[ \t]*(?:;|$)/i.test(cookie);
}

/** Replaces all headers of one name, given in lower case, with `lines`. */
function replaced(headers: HeaderBlock, name: string, lines: string): HeaderBlock {
  return headers.filtered((lower) => lower !== name).followedBy(lines);
}
