import type { AccessSettings } from './access-rule.ts';

/**
 * The kind of an application: `web` uses only HTTP, while `converged` shares sessions with SIP and is routed by the
 * rules.
 */
export type ContextKind = 'web' | 'converged';

/** The timeouts in ms that a context root overrides, on both the client side and the server side. 0 means no limit. */
export interface RootTimeouts {
  readonly responseMs?: number;
  readonly bodyMs?: number;
  readonly tunnelIdleMs?: number;
  readonly requestMs?: number;
}

/** The path prefix of an application, with its routing settings. */
export interface ContextRoot {
  /** The URL path prefix of the application. It starts with `/` and matches itself and every path below it. */
  readonly path: string;
  readonly kind: ContextKind;
  /**
   * Decides whether the routing key or the stamp cookie selects the instance, when a request contains one routing key
   * but its cookie was issued for another. The default is `key`.
   */
  readonly prefer?: 'key' | 'cookie';
  /**
   * The load-balancing algorithm for requests with neither a session nor a routing key. The default depends on
   * {@link kind}.
   */
  readonly balance?: 'round-robin' | 'least-connections' | 'client-address';
  readonly timeouts?: RootTimeouts;
  /** The bound on an instance's load, as a multiple of the average. 0 means that routing keys are binding. */
  readonly hashBalanceFactor?: number;
  /** The member of a JSON request body that holds the routing key, or empty for none. */
  readonly jsonKey?: string;
  /** The prefix that the backend receives instead of `path`. */
  readonly replacePrefix?: string;
  readonly access?: AccessSettings;
}

const noRoot: ContextRoot = { path: '', kind: 'web' };

/** Finds the context root of a request target. The longest match wins, and an unmatched target counts as `web`. */
export class ContextRoots {
  readonly #longestFirst: readonly ContextRoot[];

  constructor(roots: readonly ContextRoot[]) {
    this.#longestFirst = longestFirst(roots).map((root, at, all) =>
      all
        .slice(at + 1)
        .filter(({ path }) => hasPrefix(root.path, path))
        .reduce(inherit, root),
    );
  }

  /** @param target the request target in origin-form, including the query */
  of(target: string): ContextRoot {
    for (const root of this.#longestFirst) {
      if (hasPrefix(target, root.path)) return root;
    }
    return noRoot;
  }
}

/** Gives a context root the settings for routing keys that only an enclosing one has. */
function inherit(root: ContextRoot, { hashBalanceFactor, jsonKey }: ContextRoot): ContextRoot {
  return {
    ...(hashBalanceFactor !== undefined && { hashBalanceFactor }),
    ...(jsonKey !== undefined && { jsonKey }),
    ...root,
  };
}

/** Prepares entries for a search with {@link hasPrefix}, in which the first match is the longest. */
export function longestFirst<Entry extends { readonly path: string }>(
  entries: readonly Entry[],
): Entry[] {
  return entries
    .map((entry) => ({ ...entry, path: withoutFinalSlash(entry.path) }))
    .sort((a, b) => b.path.length - a.path.length);
}

export function withoutFinalSlash(path: string): string {
  return path.replace(/\/+$/, '');
}

/**
 * Whether a target begins with the whole segments of a prefix that has no final slash. `;` ends a segment, because it
 * starts a path parameter such as `;jsessionid=`.
 */
export function hasPrefix(target: string, prefix: string): boolean {
  if (!target.startsWith(prefix)) return false;
  const next = target[prefix.length];
  return next === undefined || next === '/' || next === '?' || next === ';' || next === '#';
}

/**
 * Returns a path as the most lenient server reads it: decoded, in lower case, with backslashes as slashes, and without
 * path parameters, empty segments and `.` segments. Returns undefined if it has a `..` segment, because servers resolve
 * those in too many ways.
 */
export function lenientPath(target: string): string | undefined {
  const path = target
    .replace(/\?.*/s, '')
    .replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    .toLowerCase();
  const segments = path.split(/[/\\]/).map((segment) => segment.replace(/;.*/s, ''));
  // Tomcat drops a path parameter before it decodes the path, so an encoded slash in one hides the segment's end.
  if (segments.includes('..') || /^[^?;]*;[^?]*(?:%2f|%5c|\\)/i.test(target)) return undefined;
  return `/${segments.filter((segment) => segment !== '' && segment !== '.').join('/')}`;
}
