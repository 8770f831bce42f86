import { defaultPool } from '../../base/pool.ts';
import { hostOf } from '../../protocol/dcr/index.ts';
import type { HeaderChangeList, ReceivedRequest } from '../../protocol/http/index.ts';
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

/** A context root with what it inherits at one configured host, or at all others if that is empty. Its path has no final slash. */
export interface ResolvedRoot extends ContextRoot {
  readonly host: string;
  readonly readings: RequestPath;
  /** This context root and those around it as they are configured, the innermost first. */
  readonly chain: readonly ContextRoot[];
  readonly prefix: PrefixRule | undefined;
  /** Whether the pool or the request headers apply to a path that a `..` segment could leave. */
  readonly isConfined: boolean;
}

/** The parts of a request that select its context root. */
export type Addressed = Pick<ReceivedRequest, 'host' | 'target'>;

/** The settings of a request that no context root matches. */
export const noRoot: ResolvedRoot = resolved('', [{ path: '', kind: 'web' }]);

/** Finds the context root of a request among those of its host. The longest path wins, and any other request counts as `web`. */
export class ContextRoots {
  readonly configured: readonly ContextRoot[];
  /** A context root appears once for each configured host to which it applies. */
  readonly all: readonly ResolvedRoot[];
  readonly #general: readonly ResolvedRoot[];
  readonly #byHost = new Map<string, readonly ResolvedRoot[]>();
  /** The most specific wildcard comes first. */
  readonly #wildcards: readonly string[];

  constructor(configured: readonly ContextRoot[]) {
    const roots = configured
      .map((root) => ({ ...root, host: hostOf(root.host ?? '') }))
      .sort((one, other) => rankOf(other) - rankOf(one));
    const hosts = new Set(roots.map(({ host }) => host).filter((host) => host !== ''));
    this.configured = configured;
    this.#general = rootsOfHost('', roots);
    this.#wildcards = [...hosts].filter((host) => host.startsWith('*'));
    for (const host of hosts) this.#byHost.set(host, rootsOfHost(host, roots));
    this.all = [this.#general, ...this.#byHost.values()].flat();
  }

  of({ host, target }: Addressed): ResolvedRoot {
    for (const root of this.at(host)) {
      if (hasPrefix(target, root.path)) return root;
    }
    return noRoot;
  }

  /** Returns the context roots that apply to the value of a Host header, the longest first. */
  at(authority: string): readonly ResolvedRoot[] {
    return this.#byHost.size === 0 ? this.#general : this.#ofHost(hostOf(authority));
  }

  /** Whether a URL parser finds another configured host in a request, as in the Host `%61.example` or the target `//a.example/`. */
  hidesHost({ host, target }: Addressed): boolean {
    if (this.#byHost.size === 0) return false;
    const isOther = (url: string): boolean =>
      ![this.#general, this.at(host)].includes(this.at(URL.parse(url)?.host ?? ''));
    // Only escapes and IP addresses have other spellings, so the usual request needs no parser.
    if (/%|^[\d[]/.test(host) && isOther(`http://${hostOf(host)}`)) return true;
    return /^\/[/\\]/.test(target) && isOther(`http:${target}`);
  }

  #ofHost(host: string): readonly ResolvedRoot[] {
    const name = this.#byHost.has(host) ? host : this.#wildcards.find((it) => coversHost(it, host));
    return this.#byHost.get(name ?? '') ?? this.#general;
  }
}

/** A host's own pool or redirect takes all paths below it, so the more general context roots do not apply there. */
function rootsOfHost(host: string, all: readonly ContextRoot[]): ResolvedRoot[] {
  const matching = longestFirst(all.filter((it) => coversHost(it.host ?? '', host)));
  const around = (root: ContextRoot): ContextRoot[] =>
    matching.filter((it) => rankOf(it) > rankOf(root) && hasPrefix(root.path, it.path));
  const isHidden = (root: ContextRoot): boolean => {
    const route = around(root).find(
      (it, at) => it.pool !== undefined || (at === 0 && it.redirect !== undefined),
    );
    return route !== undefined && route.path !== root.path;
  };
  const isOverruled = (root: ContextRoot): boolean =>
    root.pool !== undefined && around(root).some((it) => it.pool !== undefined);
  const roots = matching
    .filter((it) => !isHidden(it))
    .map((it) => (isOverruled(it) ? withHeadersOnly(it) : it));
  return roots.map(({ path }, at) =>
    resolved(
      host,
      roots.slice(at).filter((it) => hasPrefix(path, it.path)),
    ),
  );
}

/** Returns a context root without the settings that select or describe its servers. */
export function withHeadersOnly(root: ContextRoot): ContextRoot {
  const { host = '', path, kind, requestHeaders, responseHeaders } = root;
  return {
    ...{ host, path, kind },
    ...(requestHeaders && { requestHeaders }),
    ...(responseHeaders && { responseHeaders }),
  };
}

/** An exact host is more specific than a wildcard, and a longer wildcard than a shorter one. */
export function rankOf({ host = '' }: ContextRoot): number {
  return /^[^*]/.test(host) ? Number.MAX_SAFE_INTEGER : host.length;
}

function coversHost(pattern: string, host: string): boolean {
  return pattern.startsWith('*')
    ? host.endsWith(pattern.slice(1))
    : pattern === '' || pattern === host;
}

function resolved(host: string, chain: readonly ContextRoot[]): ResolvedRoot {
  const root = chain.reduce(inherit);
  // The servers of another pool do not have the paths of the enclosing application.
  const changesPool = (at: number): boolean =>
    chain[at]!.pool !== undefined &&
    chain[at]!.pool !== (chain.slice(at + 1).find((it) => it.pool)?.pool ?? defaultPool);
  const { path = '', replacePrefix: to } =
    chain.find((it, at) => it.replacePrefix !== undefined || changesPool(at)) ?? {};
  return {
    ...root,
    host,
    readings: new RequestPath(root.path),
    chain,
    prefix: to === undefined ? undefined : { path, to: withoutFinalSlash(to) },
    isConfined: chain.some((it) => it.path !== '' && (it.pool ?? it.requestHeaders) !== undefined),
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
