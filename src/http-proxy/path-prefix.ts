import { HeaderBlock, type ResponseHead } from '../http/index.ts';
import { type ContextRoot, hasPrefix, longestFirst, withoutFinalSlash } from './context-root.ts';

/** A public path prefix and the prefix that the backend receives instead. Neither has a final slash. */
export interface PrefixRule {
  readonly path: string;
  readonly to: string;
}

/** A rule that was applied to a request. */
export interface ReplacedPrefix extends PrefixRule {
  /** The request target as the client sent it. */
  readonly target: string;
}

/** Returns the rules for the requests of a pool, in the order in which to try them. */
export function prefixRulesOf(
  roots: readonly ContextRoot[],
  ofPool: Readonly<Record<string, string>> = {},
): readonly PrefixRule[] {
  return [
    Object.entries(ofPool).map(([path, to]) => ({ path, to })),
    roots.flatMap(({ path, replacePrefix: to }) => (to === undefined ? [] : { path, to })),
  ]
    .flatMap(longestFirst)
    .map(({ path, to }) => ({ path, to: withoutFinalSlash(to) }));
}

export function findPrefix(
  rules: readonly PrefixRule[],
  target: string,
): ReplacedPrefix | undefined {
  const rule = rules.find(({ path }) => hasPrefix(target, path));
  return rule && { path: rule.path, to: rule.to, target };
}

/** Returns the request target that the backend receives. */
export function forwardedTarget({ target, path, to }: ReplacedPrefix): string {
  return replacePrefix(target, path, to);
}

/** The result begins with exactly one slash, because `//` and `/\` would introduce a host (RFC 3986 section 4.2). */
function replacePrefix(target: string, from: string, to: string): string {
  return (to + target.slice(from.length)).replace(/^[/\\]*/, '/');
}

/**
 * Changes the backend's paths in Location, Content-Location and Set-Cookie back to public ones.
 * @param sent the request headers that the backend received
 * @param keepsLocation whether a rule of the listener has already written the public Location
 */
export function withPublicPaths(
  head: ResponseHead,
  prefix: ReplacedPrefix,
  sent: HeaderBlock,
  keepsLocation = false,
): ResponseHead {
  const { headers } = head;
  if (!['location', 'content-location', 'set-cookie'].some((name) => headers.has(name)))
    return head;
  const changed = headers.list().map(([name, value]): [string, string] => {
    if (/^set-cookie$/i.test(name)) return [name, publicCookie(value, prefix)];
    const isUrl = /^content-location$/i.test(name) || (/^location$/i.test(name) && !keepsLocation);
    return [name, isUrl ? publicUrl(value, prefix, sent) : value];
  });
  return {
    ...head,
    headers: HeaderBlock.checked(changed.map(([name, value]) => `${name}: ${value}\r\n`).join('')),
  };
}

/** Leaves relative references and the URLs of other hosts or ports unchanged. */
function publicUrl(url: string, prefix: ReplacedPrefix, sent: HeaderBlock): string {
  const absolute = /^(?:(?:http|ws)s?:)?\/\/([^/?#]*)/i.exec(url);
  if (absolute === null) return url.startsWith('/') ? publicPath(url, prefix) : url;
  const [origin, authority = ''] = absolute;
  const [host, ...own] = [authority, sent.get('host'), sent.get('x-forwarded-host')].map((it) =>
    it?.toLowerCase().replace(/:(?:80|443)$/, ''),
  );
  if (!own.includes(host)) return url;
  return origin + publicPath(url.slice(origin.length), prefix);
}

function publicCookie(cookie: string, prefix: ReplacedPrefix): string {
  // Browsers reject such a cookie unless its path is `/` (RFC 6265bis section 4.1.3.2).
  if (/^__host-/i.test(cookie)) return cookie;
  return cookie.replace(
    /(;[ \t]*path[ \t]*=[ \t]*)(\/[^;\s]*)/gi,
    (_, name: string, path: string) => {
      // The path `/app/` would not match a request for `/app` (RFC 6265 section 5.1.4).
      const changed = publicPath(path === `${prefix.to}/` ? prefix.to : path, prefix);
      return name + (changed || '/');
    },
  );
}

function publicPath(path: string, prefix: ReplacedPrefix): string {
  const { path: from, to } = prefix;
  // An application that is configured with its public URL writes the public prefix itself.
  const isPublic = hasPrefix(path, from) && !hasPrefix(forwardedTarget(prefix), from);
  return isPublic || !hasPrefix(path, to) ? path : replacePrefix(path, to, from);
}
