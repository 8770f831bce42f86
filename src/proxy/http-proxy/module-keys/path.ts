import { percentDecoded } from '../../../base/unicode.ts';
import { uniformTarget } from '../../../protocol/dcr/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import type { KeyedRequest } from '../exchange/body-key-search.ts';
import { withUnnamedPath } from '../request-path.ts';
import { isReadAlike, respelled, type ReadKey } from './read-key.ts';

/*
 * The rules give many spellings of a path one routing key, whereas a module's guard may know only one of them. If the
 * path names the routing key, the module therefore gets the path as the rules have read it.
 */

/** The characters that a URL parser escapes in a path (WHATWG URL Standard, section 1.3), and the backslash. */
const escaped = /[^!$-;=@-[\]_a-z|~]/gu;

/** Matches a path that may have another spelling. */
const unusual = /^[^?]*?(?:\/\/|\/\.|[^!$&-:=?-[\]_a-z|~])/;

/** Matches a path that no normalization changes. */
const plainPath = /^[a-z\d_/]*(?:\?|$)/;

/** Whether a URL parser would resolve a dot segment or a backslash in a path, which not all rules do. */
export function hasAmbiguousPath(target: string): boolean {
  return /^[^?]*(?:\\|\/(?:\.|%2e){1,2}(?:[/?#]|$))/iu.test(target);
}

/** Returns a request with the path that a module must get, or undefined if its path is ambiguous and must be rejected. */
export function withPathAsRead(request: KeyedRequest, key: ReadKey): KeyedRequest | undefined {
  const uniform = unusual.test(request.target) ? withUniformPath(request, key) : request;
  if (uniform === undefined || !key.mayBeInPath) return uniform;
  return !key.mayChangeText && plainPath.test(uniform.target)
    ? uniform
    : withSegmentsAsRead(uniform, key);
}

function withUniformPath(request: KeyedRequest, key: ReadKey): KeyedRequest | undefined {
  if (isReadAlike(request, withUnnamedPath(request), key)) return request;
  const uniformPath = (path: string): string =>
    uniformTarget(path).replace(escaped, encodeURIComponent);
  const uniform = { ...request, target: request.target.replace(/^[^?]*/, uniformPath) };
  if (hasAmbiguousPath(request.target) || hasAmbiguousPath(uniform.target)) return undefined;
  // A plug-in reads the path as it is written, and may give each spelling a session of its own.
  return isReadAlike(uniform, request, key) ? uniform : request;
}

/** Respells each segment that is part of the routing key, such as `+49-30` for `+4930`, or `Lobby` under `lower`. */
function withSegmentsAsRead(request: KeyedRequest, key: ReadKey): KeyedRequest | undefined {
  const [path = ''] = request.target.split('?', 1);
  const segments = path.split('/');
  const texts = segments.map(percentDecoded);
  const candidates = [...texts.entries()].filter(([, text]) => key.spellingsOf(text).length > 0);
  if (candidates.length === 0) return request;
  // Each candidate costs several evaluations of the rules, so their number is limited.
  if (candidates.length > httpLimits.respelledSegmentsMax)
    return isReadAlike(request, withUnnamedPath(request), key) ? request : undefined;
  const withSegments = (all: readonly string[]): KeyedRequest => ({
    ...request,
    target: all.join('/') + request.target.slice(path.length),
  });
  for (const [at, written] of candidates) {
    const encoded = (text: string): string =>
      text === written
        ? segments[at]!
        : text.replace(/[%/]/gu, encodeURIComponent).replace(escaped, encodeURIComponent);
    const withText = (text: string): KeyedRequest => withSegments(segments.with(at, encoded(text)));
    segments[at] = encoded(respelled(written, withText, key));
  }
  return withSegments(segments);
}
