import type { KeyDigest } from '../base/key-digest.ts';
import { uniformTarget } from '../dcr/index.ts';
import type { PendingKey } from '../routing/routing-key.ts';
import { withUnnamedPath } from './request-path.ts';

/*
 * The rules give many spellings of a path one routing key, whereas a module's guard may know only one of them. If the
 * path selects the session, the module therefore gets the path as the rules have read it.
 */

/** The characters that a URL parser escapes in a path (WHATWG URL Standard, section 1.3), and the backslash. */
const escaped = /[^!$-;=@-[\]_a-z|~]/gu;

/** Matches a path that may have another spelling. */
const unusual = /^[^?]*?(?:\/\/|\/\.|[^!$&-:=?-[\]_a-z|~])/;

/** Whether a URL parser would resolve a dot segment or a backslash in a path, which not all rules do. */
export function hasAmbiguousPath(target: string): boolean {
  return /^[^?]*(?:\\|\/(?:\.|%2e){1,2}(?:[/?#]|$))/iu.test(target);
}

/**
 * Returns a request as a module must get it, or undefined if its path is ambiguous and must be rejected.
 * @param digestOf returns the digest of a request's own routing key
 */
export function withPathOfSession<Request extends { readonly target: string }>(
  request: Request,
  digestOf: (request: Request) => KeyDigest | PendingKey,
): Request | undefined {
  if (!unusual.test(request.target)) return request;
  const digest = digestOf(request);
  if (typeof digest !== 'string' || digest === '' || digest === digestOf(withUnnamedPath(request)))
    return request;
  const uniformPath = (path: string): string =>
    uniformTarget(path).replace(escaped, encodeURIComponent);
  const uniform = { ...request, target: request.target.replace(/^[^?]*/, uniformPath) };
  if (hasAmbiguousPath(request.target) || hasAmbiguousPath(uniform.target)) return undefined;
  // A plug-in reads the path as it is written, and may give each spelling a session of its own.
  return digestOf(uniform) === digest ? uniform : request;
}
