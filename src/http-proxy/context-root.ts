import { hostOf } from '../dcr/index.ts';
import type { HeaderChangeList, ReceivedRequest } from '../http/index.ts';
import type { AccessSettings } from './access-rule.ts';
import { hasPrefix, RequestPath, withoutFinalSlash } from './request-path.ts';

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
  /** A host name, or `*.` and a domain. Without it, the context root applies to all hosts. */
  readonly host?: string;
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
  readonly pool?: string;
  /** The URL or path that replaces `path` in a redirect. */
  readonly redirect?: string;
  readonly redirectToSlash?: boolean;
  readonly requestHeaders?: HeaderChangeList;
  readonly responseHeaders?: HeaderChangeList;
}

/** A public path prefix and the prefix that the backend receives instead. Neither has a final slash. */
export interface PrefixRule {
  readonly path: string;
  readonly to: string;
}

/** A context root with what it inherits. Its path has no final slash, and its host is empty if it has none. */
export interface ResolvedRoot extends ContextRoot {
  readonly host: string;
  readonly readings: RequestPath;
  /** This context root and those around it as they are configured, the innermost first. */
  readonly chain: readonly ContextRoot[];
  readonly prefix: PrefixRule | undefined;
  /** Whether the pool or the header rules apply to a path that a `..` segment could leave. */
  readonly isConfined: boolean;
}

/** The parts of a request that select its context root. */
export type Addressed = Pick<ReceivedRequest, 'host' | 'target'>;

const noRoot = resolved([{ path: '', kind: 'web' }]);

/** Finds the context root of a request. The most specific host wins, and then the longest path. Any other request counts as `web`. */
export class ContextRoots {
  /** The context roots in the order of their precedence. */
  readonly all: readonly ResolvedRoot[];
  readonly #hasHosts: boolean;

  constructor(roots: readonly ContextRoot[]) {
    const rankOf = ({ host = '' }: ContextRoot): number =>
      /^[^*]/.test(host) ? Number.MAX_SAFE_INTEGER : host.length;
    const sorted = longestFirst(roots)
      .map((root) => ({ ...root, host: hostOf(root.host ?? '') }))
      .sort((one, other) => rankOf(other) - rankOf(one));
    this.all = sorted.map(({ host, path }, at) =>
      resolved(
        sorted.slice(at).filter((it) => coversHost(it.host, host) && hasPrefix(path, it.path)),
      ),
    );
    this.#hasHosts = sorted.some(({ host }) => host !== '');
  }

  of({ host, target }: Addressed): ResolvedRoot {
    for (const root of this.at(host)) {
      if (hasPrefix(target, root.path)) return root;
    }
    return noRoot;
  }

  /** Returns the context roots that apply to the value of a Host header. */
  at(authority: string): readonly ResolvedRoot[] {
    return this.#hasHosts ? rootsAt(this.all, hostOf(authority)) : this.all;
  }
}

function rootsAt(roots: readonly ResolvedRoot[], host: string): ResolvedRoot[] {
  return roots.filter((root) => coversHost(root.host, host));
}

function coversHost(pattern: string, host: string): boolean {
  return pattern.startsWith('*')
    ? host.endsWith(pattern.slice(1))
    : pattern === '' || pattern === host;
}

export function hasHeaderRules({ requestHeaders, responseHeaders }: ContextRoot): boolean {
  return (requestHeaders ?? responseHeaders) !== undefined;
}

function resolved(chain: readonly ContextRoot[]): ResolvedRoot {
  const root = chain.reduce(inherit);
  // The servers of another pool do not have the paths of the enclosing application.
  const { path = '', replacePrefix: to } =
    chain.find((it) => (it.replacePrefix ?? it.pool) !== undefined) ?? {};
  return {
    ...root,
    host: root.host ?? '',
    readings: new RequestPath(root.path),
    chain,
    prefix: to === undefined ? undefined : { path, to: withoutFinalSlash(to) },
    isConfined: chain.some((it) => it.path !== '' && (it.pool !== undefined || hasHeaderRules(it))),
  };
}

/** Gives a context root the routing settings that only an enclosing one has. */
function inherit(
  root: ContextRoot,
  { hashBalanceFactor, jsonKey, pool }: ContextRoot,
): ContextRoot {
  return {
    ...(hashBalanceFactor !== undefined && { hashBalanceFactor }),
    ...(jsonKey !== undefined && { jsonKey }),
    ...(pool !== undefined && { pool }),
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
