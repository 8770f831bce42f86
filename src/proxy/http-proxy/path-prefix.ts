import { memoized } from '../../base/memoized.ts';
import { HeaderBlock, type ResponseHead } from '../../protocol/http/index.ts';
import {
  type Addressed,
  ContextRoots,
  longestFirst,
  type PrefixRule,
  type ResolvedRoot,
  withHeadersOnly,
} from './context-root.ts';
import { hasPrefix, replacePrefix, RequestPath, withoutFinalSlash } from './request-path.ts';
import { isModuleCookie } from './module-cookie.ts';

/** A rule that was applied to a request. */
export interface ReplacedPrefix extends PrefixRule {
  /** The request target as the client sent it. */
  readonly target: string;
}

const sharedByPools = memoized(({ configured, all }: ContextRoots) => ({
  /** The roots with `requestHeaders`. They have no `pool` or `redirect` here, so that none hides another. */
  withHeaders: new ContextRoots(configured.filter((it) => it.requestHeaders).map(withHeadersOnly)),
  isPlain: all.every((it) => it.prefix === undefined && !it.isConfined),
}));

/** Finds the prefix to replace in the requests of one pool, and keeps other spellings of a path from evading its settings. */
export class PoolPaths {
  readonly #roots: ContextRoots;
  readonly #ofPool: readonly (PrefixRule & Pick<ResolvedRoot, 'readings'>)[];
  /** Whether no setting depends on the path, so that requests need no check. */
  readonly isPlain: boolean;

  constructor(roots: ContextRoots, replacePrefixes: Readonly<Record<string, string>> = {}) {
    this.#roots = roots;
    this.#ofPool = longestFirst(
      Object.entries(replacePrefixes).map(([path, to]) => ({
        path,
        to: withoutFinalSlash(to),
        readings: new RequestPath(path),
      })),
    );
    this.isPlain = this.#ofPool.length === 0 && sharedByPools(roots).isPlain;
  }

  prefixOf({ target }: Addressed, root: ResolvedRoot): ReplacedPrefix | undefined {
    const rule = this.#ofPool.find(({ path }) => hasPrefix(target, path)) ?? root.prefix;
    return rule && { path: rule.path, to: rule.to, target };
  }

  /** Whether a server could read a path as one outside the prefix that applies to it, or as one with other request headers. */
  evadesRoot(request: Addressed, root: ResolvedRoot): boolean {
    const path = new RequestPath(request.target);
    if (path.climbs && (root.isConfined || this.prefixOf(request, root) !== undefined)) return true;
    // A root that is hidden at this host still protects the servers of a wildcard's pool, or of the general pools.
    const owner = root.chain.find((it) => it.host && it.pool)?.host;
    const roots =
      owner === undefined
        ? sharedByPools(this.#roots).withHeaders.at(request.host)
        : [...this.#roots.at(request.host), ...this.#roots.at(owner)];
    const guards = roots.filter((it) => it.requestHeaders);
    return evades(request, path, guards);
  }

  /** Whether the rules may read a path as one with a prefix to replace, although it is spelled otherwise. */
  evadesPrefix(request: Addressed): boolean {
    const ofRoots = this.#roots.at(request.host).filter((it) => it.replacePrefix);
    return evades(request, new RequestPath(request.target), [...this.#ofPool, ...ofRoots]);
  }
}

function evades(
  { target }: Addressed,
  path: RequestPath,
  guards: readonly Pick<ResolvedRoot, 'path' | 'readings'>[],
): boolean {
  if (target === '*') return false;
  const matched = guards.filter((it) => hasPrefix(target, it.path));
  return guards.some(
    ({ readings }) =>
      path.mayBeWithin(readings) && !matched.some((it) => it.readings.mayBeWithin(readings)),
  );
}

/** Returns the request target that the backend receives. */
export function forwardedTarget({ target, path, to }: ReplacedPrefix): string {
  return replacePrefix(target, path, to);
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
  // A module's visitor has one session on all paths.
  if (isModuleCookie(cookie.split('=', 1)[0]!)) return cookie;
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
