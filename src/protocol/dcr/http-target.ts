import { uniformHost, uniformTarget } from './uniform-text.ts';

/** Returns the host of a Host header in lower case, without its port and without a trailing dot. */
export function hostOf(authority: string): string {
  return uniformHost(authority).replace(/:\d*$/, '');
}

/** Returns the normalized path of a request target, without the query. */
export function pathOf(target: string): string {
  return uniformTarget(withoutDotSegments(target)).replace(/\?.*/s, '');
}

/**
 * Resolves the segments `.` and `..` (RFC 3986 section 5.2.4), so that rules see the path that the server will serve.
 * `%2E` is equivalent to a dot (RFC 3986 section 6.2.2.2). Repeated slashes are merged first, as nginx and Tomcat do.
 */
export function withoutDotSegments(target: string): string {
  if (!/\/(?:\.|%2e)/i.test(target)) return target;
  const [, origin = '', path = '', query = ''] = /^([^/]*\/\/[^/?]*)?([^?]*)(.*)$/s.exec(
    target.replace(/^\/+/, '/'),
  )!;
  const [root = '', ...segments] = path.split(/\/+/);
  const kept: string[] = [];
  for (const [at, segment] of segments.entries()) {
    const dots = segment.replace(/%2e/gi, '.');
    if (dots === '..') kept.pop();
    if (dots !== '.' && dots !== '..') kept.push(segment);
    else if (at === segments.length - 1) kept.push('');
  }
  return `${origin}${[root, ...kept].join('/')}${query}`;
}
