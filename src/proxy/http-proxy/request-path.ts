import { Buffer } from 'node:buffer';
import { unnamedPath } from '../../protocol/dcr/index.ts';

/*
 * Reads the path of a request for everything that guards a path: access lists, pools, prefixes and header rules.
 *
 * The peer forwards a path as it is written, and selects its context root by that spelling. Servers differ: some decode
 * `%2F`, merge slashes, ignore case or drop path parameters. A guard must therefore cover every reading, or reject the request.
 */

/** URL parsers read `//x/admin` as `/admin` at the host x. The WHATWG URL Standard and RFC 3986 delimit that host differently. */
const authorities = [/^[/\\]{2,}[^/\\]*/, /^\/\/[^/]*/];

/** Everything that some server may take a path for. */
export class RequestPath {
  /** Whether any reading has a `..` segment, and so may lead anywhere. */
  readonly climbs: boolean;
  /** Whether the readings differ by more than their spelling, so that no single path can stand for them. */
  readonly isAmbiguous: boolean;
  /** The path decoded, in lower case, and without path parameters, padding, empty segments, `.` segments and a final slash. */
  readonly #lenient: string;
  /** Whether only the beginning of the path is certain. */
  readonly #isOpenEnded: boolean;
  readonly #withoutAuthority: readonly RequestPath[];

  constructor(target: string, patterns: readonly RegExp[] = authorities) {
    const path = target.replace(/\?.*/s, '');
    const segments = segmentsOf(path);
    // Tomcat drops a path parameter before it decodes the path, so an encoded slash in one hides the segment's end.
    const parameterAt = path.search(/;|%3b/i);
    this.#isOpenEnded = parameterAt >= 0 && /%2f|%5c|\\/i.test(path.slice(parameterAt));
    this.climbs = segments.includes('..');
    const certain = this.#isOpenEnded ? segmentsOf(path.slice(0, parameterAt)) : segments;
    this.#lenient = ['', ...certain].join('/');
    this.#withoutAuthority = patterns
      .filter((it) => it.test(path))
      .map((it) => new RequestPath(path.replace(it, ''), []));
    this.isAmbiguous = this.climbs || this.#isOpenEnded || this.#withoutAuthority.length > 0;
  }

  /** Whether some server reads this path as the prefix, or as a path below it. */
  mayBeWithin(prefix: RequestPath): boolean {
    if (this.climbs || hasPrefix(this.#lenient, prefix.#lenient)) return true;
    if (this.#withoutAuthority.some((it) => it.mayBeWithin(prefix))) return true;
    return this.#isOpenEnded && hasPrefix(prefix.#lenient, this.#lenient);
  }
}

function segmentsOf(path: string): string[] {
  return lenientSegments(bytesOf(path)).filter((segment) => segment !== '');
}

/** Decodes the escapes of a path to one character for each byte. */
function bytesOf(path: string): string {
  return path.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** A segment that some server ignores is empty in the result. */
function lenientSegments(decoded: string): string[] {
  return decoded
    .toLowerCase()
    .split(/[/\\]/)
    .map((segment) => segment.replace(/[;\0].*/s, '').trim())
    .map((segment) => (segment === '.' ? '' : segment));
}

/** Matches whatever may give a path a second spelling, apart from its case. */
const respellable = /[%;\\]|\/[/.]/;

/**
 * Returns one path for all spellings that some server takes as equal, or undefined if the target is ambiguous. `%`, `?`,
 * `#` and control characters stay escaped, so that the result is not decoded twice if it becomes part of another target.
 */
export function normalPath(target: string): string | undefined {
  const path = target.split('?', 1)[0]!;
  if (!respellable.test(path)) return path.toLowerCase();
  const segments = lenientSegments(Buffer.from(bytesOf(path), 'latin1').toString());
  if (segments.includes('..') || new RequestPath(path).isAmbiguous) return undefined;
  return segments
    .join('/')
    .replace(/\/{2,}/g, '/')
    .replace(/[%?#\p{Cc}]/gu, (character) => encodeURIComponent(character).toLowerCase());
}

/** Whether a path has a `..` segment that servers resolve to different paths. The rules resolve it in only one way. */
export function climbsAmbiguously(target: string): boolean {
  return /^[^?]*(?:%2f|%5c|%3b|[\\;]|\/\/)/i.test(target) && new RequestPath(target).climbs;
}

/**
 * Whether a target begins with the whole segments of a prefix that has no final slash. `;` ends a segment, because it
 * starts a path parameter such as `;jsessionid=`.
 */
export function hasPrefix(target: string, prefix: string): boolean {
  if (prefix !== '' && !target.startsWith(prefix)) return false;
  // A slash is the usual case, and comparing its code is much cheaper than comparing strings.
  if (target.charCodeAt(prefix.length) === 0x2f) return true;
  return target.length === prefix.length || '?;#'.includes(target[prefix.length]!);
}

export function withoutFinalSlash(path: string): string {
  return path.replace(/\/+$/, '');
}

/** The result begins with exactly one slash, because `//` and `/\` would introduce a host (RFC 3986 section 4.2). */
export function replacePrefix(target: string, from: string, to: string): string {
  return (to + target.slice(from.length)).replace(/^[/\\]*/, '/');
}

/** Returns a request with a path that no rule names. If the rules give it the same result, they do not depend on the path. */
export function withUnnamedPath<Request extends { readonly target: string }>(
  request: Request,
): Request {
  return { ...request, target: request.target.replace(/^[^?]*/, unnamedPath) };
}
