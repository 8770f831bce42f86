import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { networkKey, NetworkSet, parseAddress } from '../../base/network.ts';
import type { HttpSubject } from '../../protocol/dcr/index.ts';
import { clientAddress, type ReceivedRequest } from '../../protocol/http/index.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import type { RoutingReason } from '../../cluster/routing/envelope.ts';
import type { KeyDeriver, PendingKey } from '../../cluster/routing/routing-key.ts';
import { queryParameter } from '../../cluster/routing/query-string.ts';
import { httpSubject } from '../../cluster/routing/rule-subjects.ts';
import type { ContextRoot } from './context-root.ts';
import type { KeyedRequest } from './exchange/body-key-search.ts';
import { bodyKeyLimits } from './limits.ts';
import { hopOf, type HttpRemote } from './forward.ts';
import { isSessionName } from './issuers/id-rules.ts';
import type { ConnectionPlace } from './long-connection.ts';
import { requestForModule, type Ambiguity } from './module-keys/module-request.ts';
import type { HttpBalancing, HttpChoice, HttpChooserParts } from './choice.ts';

/** A routing key derived from the request itself instead of from a stamp. */
export interface OwnKey {
  readonly basis: 'affinity-key' | 'rule' | 'plugin' | 'fallback';
  readonly digest: KeyDigest;
  /** The text that was hashed, unless it is a fallback key. */
  readonly text?: string | undefined;
}

/** Derives the routing key of an HTTP request, and decides whether a long-lived connection holds that key. */
export class RequestKeys {
  readonly #pool: string;
  readonly #keys: () => KeyDeriver;
  readonly #balancing: HttpBalancing;
  /** The names of the URL parameters whose value is a routing key. */
  readonly #affinityKeys: readonly string[];
  readonly #sessionNames: readonly string[];
  readonly #proxies: NetworkSet;
  /** Whether a `BEKEY` cookie may be the hash of an address, which unrelated clients share. */
  readonly #hasAddressKeys: boolean;
  readonly #hashBalanceFactor: number;
  /** The result of {@link forModule}, which spares the choice of an instance further evaluations of the rules. */
  #latest: { readonly request: KeyedRequest; readonly key: OwnKey } | undefined;

  constructor({ pool, routing, keys, balancing }: HttpChooserParts) {
    this.#pool = pool;
    this.#keys = keys;
    this.#balancing = balancing;
    this.#affinityKeys = routing.affinityKeys.filter((name) => !isSessionName(name));
    this.#sessionNames = routing.affinityKeys.filter(isSessionName);
    this.#proxies = new NetworkSet(routing.trustedProxies);
    this.#hasAddressKeys = routing.contextRoots.some(({ balance }) => balance === 'client-address');
    this.#hashBalanceFactor = routing.hashBalanceFactor;
  }

  /** Returns the routing key from a deciding stage, a URL parameter, the body or the rules, or undefined if none applies. */
  keyOf(
    request: KeyedRequest,
    remote: HttpRemote,
    root: ContextRoot,
  ): OwnKey | PendingKey | undefined {
    if (this.#latest?.request === request) return this.#latest.key;
    const keys = this.#keys();
    const affinityKey =
      remote.decided?.key ??
      affinityKeyOf(request.target, this.#affinityKeys) ??
      this.#bodyKeyOf(request, root);
    if (affinityKey !== undefined) return this.named(affinityKey);
    if (root.kind !== 'converged' || !keys.hasRules) return undefined;
    const key = keys.http(this.subjectOf(request, remote), remote.address, remote.port);
    return key.kind === 'pending'
      ? key
      : { basis: key.reason, digest: digestInPool(key.digest, this.#pool), text: key.text };
  }

  /** Returns a request's own routing key, or undefined if it has none or that only keeps a cache warm. */
  bindingKeyOf(
    request: KeyedRequest,
    remote: HttpRemote,
    root: ContextRoot,
  ): OwnKey | PendingKey | undefined {
    const key = this.factorOf(root) === 0 ? this.keyOf(request, remote, root) : undefined;
    return key === undefined || 'kind' in key || key.basis !== 'fallback' ? key : undefined;
  }

  /** Returns a request as a module must get it, so that its handler finds the same routing key; see `module-keys/`. */
  forModule(
    request: KeyedRequest,
    remote: HttpRemote,
    root: ContextRoot,
  ): KeyedRequest | PendingKey | Ambiguity {
    this.#latest = undefined;
    const key = this.bindingKeyOf(request, remote, root);
    if (key === undefined || 'kind' in key) return key ?? request;
    const keys = this.#keys();
    const hasRules = root.kind === 'converged' && keys.hasRules;
    const checked = requestForModule(request, key.text!, {
      keys,
      affinityKeys: this.#affinityKeys,
      subjectOf: (it) => (hasRules ? this.subjectOf(it, remote) : undefined),
    });
    if (typeof checked === 'object') this.#latest = { request: checked, key };
    return checked;
  }

  /** Returns the routing key for a text, normalized as the rules would. */
  named(text: string): OwnKey | PendingKey {
    const key = this.#keys().affinity(text);
    return key.kind === 'pending'
      ? key
      : { basis: 'affinity-key', digest: digestInPool(key.digest, this.#pool), text: key.text };
  }

  /** Whether a `jsonKey` such as `sid` is a session ID, because `http.affinityKeys` has a parameter of its name. */
  isSessionId(jsonKey: string): boolean {
    return this.#sessionNames.includes(jsonKey.split('.').at(-1)!);
  }

  /** Lets such a member lead to the issuer of that session ID, as the URL parameter does. */
  withSessionId(request: KeyedRequest, { jsonKey = '' }: ContextRoot): KeyedRequest {
    const { target, bodyKey } = request;
    if (bodyKey === undefined || !this.isSessionId(jsonKey)) return request;
    const parameter = new URLSearchParams({ [jsonKey.split('.').at(-1)!]: bodyKey }).toString();
    return { ...request, target: target + (target.includes('?') ? '&' : '?') + parameter };
  }

  /** With bounded load, only the start of the value counts, so that prompts with a common prefix share a cache. */
  #bodyKeyOf({ bodyKey }: KeyedRequest, root: ContextRoot): string | undefined {
    if (bodyKey === undefined || bodyKey === '' || this.isSessionId(root.jsonKey ?? ''))
      return undefined;
    return this.factorOf(root) === 0 ? bodyKey : bodyKey.slice(0, bodyKeyLimits.prefixCharacters);
  }

  factorOf(root: ContextRoot): number {
    return root.hashBalanceFactor ?? this.#hashBalanceFactor;
  }

  /** Applies the runtime override or else the pool's algorithm. Both spare `client-address`, whose clients would otherwise lose their sessions. */
  overridden(configured: ContextRoot['balance']): ContextRoot['balance'] {
    if (configured === 'client-address') return configured;
    const ofPool = this.#balancing.poolAlgorithm?.(this.#pool);
    if (ofPool === 'client-address') return ofPool;
    return this.#balancing.algorithm?.() ?? ofPool ?? configured;
  }

  /**
   * Returns the hashed client address as the routing key if the context root has `balance: client-address`. Otherwise
   * returns undefined, which leaves the choice to the algorithm.
   */
  balancedBy(
    balance: ContextRoot['balance'],
    request: ReceivedRequest,
    remote: HttpRemote,
  ): OwnKey | undefined {
    if (balance !== 'client-address') return undefined;
    const source = sourceKey(this.clientOf(request, remote));
    return { basis: 'fallback', digest: digestInPool(this.#keys().digest(source), this.#pool) };
  }

  /** Adapts a request to the interface that the rules read. */
  subjectOf(request: ReceivedRequest, remote: HttpRemote): HttpSubject {
    return httpSubject(request, () => this.clientOf(request, remote), remote.listener);
  }

  clientOf(request: ReceivedRequest, remote: HttpRemote): string {
    return clientAddress(request.headers, hopOf(request, remote), this.#proxies);
  }

  /** Returns which routing key a long-lived connection holds at `instance`, and what binds it there. */
  placeOf(
    route: Pick<HttpChoice, 'keyDigest' | 'candidates'> & {
      readonly reason: RoutingReason;
      readonly head: { readonly target: string };
      readonly root: ContextRoot;
      readonly remote: HttpRemote;
    },
    instance: string,
  ): ConnectionPlace {
    const { reason, keyDigest, candidates, head, root, remote } = route;
    const failedOverFrom = candidates[0] === instance ? undefined : candidates[0];
    const isBySession = reason === 'stamp' || reason === 'stamp-key' || reason === 'addressed';
    const source = isBySession ? this.#keySourceOf(head.target, root, remote) : 'request';
    // A session that has failed over returns to its instance, so its connection must not hold it elsewhere.
    const isHeld = source === 'request' || (source === 'stamp' && failedOverFrom === undefined);
    const digest = isHeld && reason !== 'fallback' ? keyDigest : noDigest;
    return { instance, digest, failedOverFrom, isSessionBound: source !== 'request' };
  }

  /** Whether the connections and polls under a context root keep their routing key at their instance. */
  holdsKeys(root: ContextRoot): boolean {
    return root.prefer !== 'cookie' && this.factorOf(root) === 0;
  }

  /** Returns where the routing key comes from for a request that was routed by its session. */
  #keySourceOf(
    target: string,
    root: ContextRoot,
    { decided }: HttpRemote,
  ): 'request' | 'stamp' | 'none' {
    if (!this.holdsKeys(root)) return 'none';
    if ((decided?.key ?? affinityKeyOf(target, this.#affinityKeys)) !== undefined) return 'request';
    if (root.kind === 'converged' && this.#keys().hasRules) return 'request';
    const isByAddress = this.overridden(undefined) === 'client-address';
    return this.#hasAddressKeys || isByAddress ? 'none' : 'stamp';
  }
}

/**
 * Returns the routing key for a client's IP address. IPv6 clients rotate addresses within their /64, so only that
 * prefix is used.
 */
function sourceKey(address: string): string {
  const groups = parseAddress(address);
  return groups === undefined ? address : networkKey(groups, groups.length === 2 ? 32 : 64);
}

/**
 * Returns the routing key in a URL: the first non-empty value among the named query parameters. It is decoded as in
 * HTML forms, like `HttpSubject.parameter` for the rules. A SIP request with the same routing key goes to the same
 * instance.
 *
 * @param target ASCII, in origin-form
 * @param names case-sensitive names of unreserved characters (RFC 3986 section 2.3)
 */
export function affinityKeyOf(target: string, names: readonly string[]): string | undefined {
  for (const name of names) {
    const value = queryParameter(target, name);
    if (value !== undefined && value !== '') return value;
  }
  return undefined;
}
