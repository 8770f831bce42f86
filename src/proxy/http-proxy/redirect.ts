import { httpLimits } from '../../protocol/http/limits.ts';
import {
  clientOrigin,
  type ClientOrigin,
  type ReceivedRequest,
} from '../../protocol/http/index.ts';
import type { ResolvedRoot } from './context-root.ts';
import { hopOf, type HttpRemote } from './forward.ts';
import { replacePrefix, withoutFinalSlash } from './request-path.ts';

/** A decision to redirect the client to another URL. */
export interface HttpRedirect {
  readonly kind: 'redirect';
  /** 301 and 308 are permanent and 307 is temporary. 307 and 308 preserve the method (RFC 9110 section 15.4). */
  readonly status: 301 | 307 | 308;
  /** A URL or an absolute path of visible ASCII characters only, which is safe to put into a header. */
  readonly location: string;
}

/**
 * Redirects a clear-text request permanently to the same URL over HTTPS. Returns undefined if the request names no valid host.
 */
export function toHttps(
  request: ReceivedRequest,
  remote: HttpRemote,
  port: number,
): HttpRedirect | undefined {
  const host = hostOf(originOf(request, remote).authority);
  if (host === undefined) return undefined;
  const at = port === 443 ? host : `${host}:${port}`;
  return permanent(request, `https://${at}${locationTarget(request.target)}`);
}

/** GET and HEAD get 301, which old clients understand. Other methods get 308, which preserves them. */
function permanent({ method }: ReceivedRequest, location: string): HttpRedirect {
  return { kind: 'redirect', status: method === 'GET' || method === 'HEAD' ? 301 : 308, location };
}

/** Applies the `redirect` or `redirectToSlash` of a context root. The rest of the path and the query are kept. */
export function redirectOfRoot(
  request: ReceivedRequest,
  root: ResolvedRoot,
): HttpRedirect | undefined {
  if (root.redirect === undefined && root.redirectToSlash !== true) return undefined;
  const { path, redirect = `${path}/` } = root;
  const isBelow = request.target[path.length] === '/';
  // WebSocket clients do not follow redirects.
  if (root.redirect === undefined && (isBelow || request.framing.kind === 'tunnel'))
    return undefined;
  const origin = /^https?:\/\/[^/]*/i.exec(redirect)?.[0] ?? '';
  const to = redirect.slice(origin.length);
  const target = replacePrefix(request.target, path, isBelow ? withoutFinalSlash(to) : to);
  return permanent(request, origin + locationTarget(target));
}

/**
 * Redirects a request temporarily to another server. Unlike 302, status 307 preserves the method and body, and it is
 * not cached beyond the outage (RFC 9110 section 15.4.8).
 *
 * @param hostPort the server; port 80 selects HTTP, port 443 HTTPS, and any other port keeps the request's scheme
 */
export function toOtherHost(
  request: ReceivedRequest,
  remote: HttpRemote,
  hostPort: string,
): HttpRedirect {
  const location = `${urlOrigin(hostPort, isHttps(request, remote))}${locationTarget(request.target)}`;
  return { kind: 'redirect', status: 307, location };
}

function urlOrigin(hostPort: string, isTls: boolean): string {
  const host = hostPort.slice(0, hostPort.lastIndexOf(':'));
  if (hostPort.endsWith(':443')) return `https://${host}`;
  if (hostPort.endsWith(':80')) return `http://${host}`;
  return `${isTls ? 'https' : 'http'}://${hostPort}`;
}

/** Whether the client uses HTTPS, either to this peer or to a trusted proxy in front of it. */
export function isHttps(request: ReceivedRequest, remote: HttpRemote): boolean {
  const { scheme } = originOf(request, remote);
  return scheme === 'https' || scheme === 'wss';
}

/** Returns the scheme and authority that the client used, which may be those of a trusted proxy. */
export function originOf(request: ReceivedRequest, remote: HttpRemote): ClientOrigin {
  return clientOrigin(request.headers, hopOf(request, remote));
}

/**
 * Returns the host of an authority without its port, or undefined if it is not safe in a URL. The check is stricter
 * than that for forwarding: it allows only letters, digits, `.`, `-`, `_` and `~`, or an IPv6 address in brackets.
 */
export function hostOf(authority: string): string | undefined {
  if (authority.length > httpLimits.locationHostBytesMax) return undefined;
  const match = /^([A-Za-z0-9._~-]+|\[[0-9A-Fa-f:.]+\])(?::[0-9]{0,5})?$/.exec(authority);
  return match?.[1];
}

/**
 * Converts a request target for use in a URL. `*` becomes `/`. Characters outside visible ASCII are percent-encoded, in
 * case a listener ever accepts them.
 */
function locationTarget(target: string): string {
  if (target === '*') return '/';
  return target.replace(/[^\x21-\x7e]/gu, (character) => encodeURIComponent(wellFormed(character)));
}

function wellFormed(character: string): string {
  return character.isWellFormed() ? character : '\ufffd';
}
