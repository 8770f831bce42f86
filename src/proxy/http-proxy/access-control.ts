import { NetworkSet } from '../../base/network.ts';
import type { ReceivedRequest } from '../../protocol/http/index.ts';
import { AccessRule, type AccessSettings } from './access-rule.ts';
import { type ContextRoot, ContextRoots, rankOf } from './context-root.ts';
import { type HttpRemote, trustedClientAddress } from './forward.ts';
import { RequestPath } from './request-path.ts';
import type { HttpRouting } from './routing.ts';

/*
 * Decides whether a request may enter, before it is routed.
 *
 * The listener's rule always applies. Among the context roots around the path, the innermost one with a setting decides,
 * so that adding `/admin/reports` does not open it to the clients that `/admin` excludes.
 *
 * Servers accept many spellings of a path, such as `//Admin` and `/%61dmin`. If the spelling changes which context roots
 * match, the peer cannot know which one the server will serve, so the request must satisfy each of them.
 */

/** The status and the explanation that the client gets for each reason for a rejection. */
export const denials = {
  address: { status: 403, cause: 'the client address is not allowed' },
  rate: { status: 429, cause: 'the client address is above its rate limit' },
  'body-size': { status: 413, cause: 'the request body is above the size limit' },
  path: {
    status: 400,
    cause:
      'servers read this path in different ways; avoid .. segments, and spell its prefix as it is configured',
  },
  'routing-key': {
    status: 400,
    cause:
      'the request can be read as two routing keys; its path, parameters, headers and body must name the same one, in full, and a JSON member must occur once, as a string or an integer outside any array',
  },
} as const;

export interface HttpDenial {
  readonly kind: 'denied';
  readonly reason: keyof typeof denials;
  readonly retryAfterSeconds?: number;
}

/** Nested rules, the innermost first. */
type Chain = readonly AccessRule[];
type NestedRoots = readonly ContextRoot[];

/** The rules that apply to one request. */
interface RequestRules {
  readonly ofListener: Chain;
  readonly ofRoots: readonly Chain[];
  readonly ofHosts: readonly Chain[];
  /** All of these. */
  readonly chains: readonly Chain[];
}

export class AccessControl {
  readonly #roots: ContextRoots;
  readonly #rules: ReadonlyMap<AccessSettings | undefined, AccessRule>;
  readonly #proxies: NetworkSet;
  readonly #now: () => number;

  constructor({ contextRoots, trustedProxies }: HttpRouting, now: () => number) {
    // Without `pool` and `redirect`, no context root hides the rule of another.
    const roots = contextRoots.flatMap(({ host = '', path, kind, access }) =>
      access ? { host, path, kind, access: { ...access } } : [],
    );
    this.#roots = new ContextRoots(roots);
    this.#rules = new Map(roots.map(({ access }) => [access, new AccessRule(access)]));
    this.#proxies = new NetworkSet(trustedProxies);
    this.#now = now;
  }

  /**
   * Counts a request towards the rate limits. Returns a rejection, or else the size limit of its body if it has one.
   * @param admitted the same request with its former target, whose rate limits have counted it already
   */
  admit(
    request: ReceivedRequest,
    remote: HttpRemote,
    admitted?: ReceivedRequest,
  ): HttpDenial | number | undefined {
    return this.#rules.size === 0 && remote.access === undefined
      ? undefined
      : this.#check(request, remote, admitted);
  }

  #check(
    request: ReceivedRequest,
    remote: HttpRemote,
    admitted: ReceivedRequest | undefined,
  ): HttpDenial | number {
    const rules = this.#chainsOf(request, remote);
    if (rules === undefined) return { kind: 'denied', reason: 'path' };
    const { ofListener, ofRoots, ofHosts, chains } = rules;
    const client = trustedClientAddress(request, remote, this.#proxies);
    if (chains.some((chain) => innermost(chain, (rule) => rule.allows(client)) === false))
      return { kind: 'denied', reason: 'address' };
    const counted = admitted && limitersOf(this.#chainsOf(admitted, remote)?.chains ?? []);
    const exceeded = [...limitersOf(chains)].find(
      (rule) =>
        counted?.has(rule) !== true && !rule.take(client, this.#now(), isPreflight(request)),
    );
    if (exceeded !== undefined) {
      const retryAfterSeconds = Math.ceil(1 / exceeded.requestsPerSecond!);
      return { kind: 'denied', reason: 'rate', retryAfterSeconds };
    }
    const bytesMax = Math.min(
      ...[...ofRoots.map((chain) => [...chain, ...ofListener]), ...ofHosts].map(
        (chain) => innermost(chain, (it) => it.bodyBytesMax) ?? Infinity,
      ),
    );
    const { framing } = request;
    const isTooLarge = framing.kind === 'length' && framing.bytes > bytesMax;
    return isTooLarge ? { kind: 'denied', reason: 'body-size' } : bytesMax;
  }

  /** Returns undefined if the path is ambiguous. */
  #chainsOf(request: ReceivedRequest, { access }: HttpRemote): RequestRules | undefined {
    const roots = this.#rootsOf(request);
    if (roots === undefined) return undefined;
    const ofRoots = roots.map(this.#rulesOf);
    const ofHosts = roots.flatMap(byHost).map(this.#rulesOf);
    const ofListener = access === undefined ? [] : [access];
    return { ofListener, ofRoots, ofHosts, chains: [ofListener, ...ofRoots, ...ofHosts] };
  }

  readonly #rulesOf = (roots: NestedRoots): Chain =>
    roots.flatMap((it) => this.#rules.get(it.access) ?? []);

  /** Returns each context root that a server may find in a target with those around it, or undefined if that could be any. */
  #rootsOf({ host, target }: ReceivedRequest): readonly NestedRoots[] | undefined {
    const written = this.#roots.of({ host, target: target === '*' ? '/' : target });
    const below = this.#roots.at(host).filter(({ path }) => path !== '');
    const path = below.length === 0 ? undefined : new RequestPath(target);
    if (path?.climbs === true) return undefined;
    const others = below.filter(
      (it) => path!.mayBeWithin(it.readings) && !written.chain.includes(it.chain[0]!),
    );
    return [written, ...others].map(({ chain }) => chain);
  }
}

function limitersOf(chains: readonly Chain[]): Set<AccessRule> {
  return new Set(
    chains.flatMap((chain) => chain.find((it) => it.requestsPerSecond !== undefined) ?? []),
  );
}

/** Lists the nested roots again for each `host` among them, without the more general ones, which must not open what it closes. */
function byHost(roots: NestedRoots): NestedRoots[] {
  const ranks = new Set(roots.map(rankOf).filter((rank) => rank > 0));
  return Array.from(ranks, (rank) => roots.filter((it) => rankOf(it) >= rank));
}

/** A CORS preflight must not use up the rate of its request. Any client can imitate one, so preflights have a limit of their own. */
function isPreflight({ method, headers, framing }: ReceivedRequest): boolean {
  const isEmpty = framing.kind === 'none' || (framing.kind === 'length' && framing.bytes === 0);
  return (
    method === 'OPTIONS' &&
    isEmpty &&
    !headers.has('authorization') &&
    !headers.has('cookie') &&
    headers.has('origin') &&
    headers.has('access-control-request-method')
  );
}

function innermost<Value>(
  chain: Chain,
  read: (rule: AccessRule) => Value | undefined,
): Value | undefined {
  return chain.map(read).find((value) => value !== undefined);
}
