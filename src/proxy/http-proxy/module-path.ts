import type { KeyDigest } from '../../base/key-digest.ts';
import { percentDecoded } from '../../base/unicode.ts';
import { normalSpelling, uniformTarget } from '../../protocol/dcr/index.ts';
import { httpLimits } from '../../protocol/http/limits.ts';
import type { PendingKey } from '../../cluster/routing/routing-key.ts';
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

/** Matches a path that may contain a number, an address or a domain name that has another spelling. */
const normalizable = /^[^?]*?[+@:.]/;

interface Targeted {
  readonly target: string;
}

/** Returns the digest of a request's own routing key. */
type DigestOf<Request> = (request: Request) => KeyDigest | PendingKey;

/** Returns a request as a module must get it, or undefined if its path is ambiguous and must be rejected. */
export function withPathOfSession<Request extends Targeted>(
  request: Request,
  digestOf: DigestOf<Request>,
): Request | undefined {
  const uniform = unusual.test(request.target) ? withUniformPath(request, digestOf) : request;
  return uniform && normalizable.test(uniform.target) ? withNormalKey(uniform, digestOf) : uniform;
}

function withUniformPath<Request extends Targeted>(
  request: Request,
  digestOf: DigestOf<Request>,
): Request | undefined {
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

/** Respells each segment that is part of the routing key, if both spellings give the same key, as `+49-30` and `+4930` can. */
function withNormalKey<Request extends Targeted>(
  request: Request,
  digestOf: DigestOf<Request>,
): Request {
  const [path = ''] = request.target.split('?', 1);
  const query = request.target.slice(path.length);
  const segments = path.split('/');
  const withSegments = (all: readonly string[]): Request => ({
    ...request,
    target: all.join('/') + query,
  });
  // Each candidate costs three evaluations of the rules, so their number is limited.
  const candidates = [...segments.map(normalSegment).entries()].filter(
    ([at, it]) => it !== segments[at],
  );
  for (const [at, normal] of candidates.slice(0, httpLimits.respelledSegmentsMax)) {
    const [digest, respelled, other] = [segments[at]!, normal, otherName(normal)].map((segment) =>
      digestOf(withSegments(segments.with(at, segment))),
    );
    if (digest !== '' && digest === respelled && digest !== other) segments[at] = normal;
  }
  return withSegments(segments);
}

function normalSegment(segment: string): string {
  const text = percentDecoded(segment);
  const normal = normalSpelling(text);
  return normal === text
    ? segment
    : normal.replace(/[%/]/gu, encodeURIComponent).replace(escaped, encodeURIComponent);
}

/** Changes only the first letter or digit, so that a rule which merely tests a file extension still matches. */
function otherName(segment: string): string {
  return segment.replace(/[a-z\d]/iu, (first) => (first === '1' ? '2' : '1'));
}
