import type { KeyLookups } from '../affinity/key-lookups.ts';
import type { HttpAlgorithm } from '../base/algorithm.ts';
import type { Counters } from '../base/counters.ts';
import { noDigest, type KeyDigest } from '../base/key-digest.ts';
import { networkKey, NetworkSet, parseAddress } from '../base/network.ts';
import type { HttpSubject } from '../dcr/index.ts';
import { clientAddress, type ReceivedRequest } from '../http/index.ts';
import type { ClusterView } from '../cluster/view/index.ts';
import { type KeyOverrides, ownerOf } from '../affinity/key-overrides.ts';
import { digestInPool } from '../ring/index.ts';
import type { RoutingReason } from '../routing/envelope.ts';
import { digestOf, type KeyDeriver, type PendingKey } from '../routing/routing-key.ts';
import { queryParameter } from '../routing/query-string.ts';
import { httpSubject } from '../routing/rule-subjects.ts';
import { Candidates, servesItsSessions, type Turn } from '../routing/candidates.ts';
import type { ContextRoot } from './context-root.ts';
import { withinBound } from './bounded-load.ts';
import type { KeyedRequest } from './exchange/body-key-search.ts';
import { bodyKeyLimits } from './limits.ts';
import { type ConnectionLogin, hopOf, type HttpRemote } from './forward.ts';
import { isSessionName } from './issuers/id-rules.ts';
import type { IssuedIds } from './issuers/issued-ids.ts';
import { leastConnected } from './least-connections.ts';
import type { HttpWindows } from '../overload/http-windows.ts';
import { asksForConnection, type ConnectionPlace } from './long-connection.ts';
import { followsHolds } from '../affinity/holds.ts';
import type { HttpRouting } from './routing.ts';
import { type SessionId, SessionIds } from './session-id.ts';
import type { HeldStamps } from './stamp-cookies.ts';
import { featureLevels } from '../cluster/features.ts';

/** The reason for the choice of an instance, which is the label of the `http_routed` metric. */
export type HttpBasis =
  /** A session ID ends in the jvmRoute of a living instance. */
  | 'jvm-route'
  /** The request carries a session ID that the chosen instance issued. */
  | 'issuer'
  /** The routing key is the value of a URL parameter that is listed in `http.affinityKeys`, or of a `jsonKey`. */
  | 'affinity-key'
  /** The routing key only keeps a cache warm, and the instance is the first on the ring that is below its bound. */
  | 'bounded-load'
  | 'rule'
  | 'plugin'
  /** An affinity lease or a pin holds the routing key at an instance other than its owner. */
  | 'claim'
  /** The `BEROUTE` cookie names a living instance. */
  | 'stamp'
  /** The instance named in the `BEROUTE` cookie is gone, so the routing key digest in the `BEKEY` cookie was hashed. */
  | 'stamp-key'
  /** The request's session ID names no live instance, so the ID itself was hashed as the routing key. */
  | 'session-id'
  /** The request has no other routing key, so the client's address, with or without its port, was hashed. */
  | 'fallback'
  /** The client's connection has logged in at the instance with NTLM or Negotiate. */
  | 'login'
  /** The request has no affinity, and the instance has the fewest open requests for its weight. */
  | 'least-connections'
  /** The request has no affinity. */
  | 'round-robin';

/**
 * Converts the reason for choosing an HTTP instance to a `RoutingReason`, the type that envelopes use for both SIP and
 * HTTP.
 */
export function routingReasonOf(basis: HttpBasis): RoutingReason {
  switch (basis) {
    case 'jvm-route':
    case 'issuer':
    case 'login':
      return 'addressed';
    case 'affinity-key':
    case 'bounded-load':
      return 'rule';
    case 'least-connections':
      return 'least-calls';
    case 'session-id':
      return 'fallback';
    default:
      return basis;
  }
}

/** Returns whether a request shows no sign of an existing session, so that overload control may reject it. */
export function startsSession({ basis, home, isRestamped }: HttpChoice): boolean {
  return home === undefined && !isRestamped && basis !== 'login';
}

/** A living instance that has the client's session. */
export interface SessionHome {
  readonly instance: string;
  /**
   * How the session's instance was found: by the jvmRoute of a session ID, as the issuer of a session ID, or by the
   * `BEROUTE` cookie. A session ID takes precedence if it names an instance.
   */
  readonly by: 'jvm-route' | 'issuer' | 'stamp';
}

/**
 * A routing decision that must wait, because another peer may know which instance issued the request's session ID. The
 * caller queries the peers and then decides again.
 */
export interface PendingIssuer {
  readonly kind: 'asking';
  readonly question: KeyDigest;
  /** Set if the question is instead whether the routing key with that digest is active at this instance. */
  readonly activeAt?: string;
  /** The client's IP address, whose share of the rate limit the queries use. */
  readonly client: string;
}

export interface HttpChoice {
  /** Set if the request follows a stamp that was issued for the routing key which the request itself carries. */
  readonly isStampForOwnKey?: true;
  readonly basis: HttpBasis;
  /** The digest of the routing key; empty if the request needed none. */
  readonly keyDigest: KeyDigest;
  /** The instances to try, the chosen one first. The list may be empty. */
  readonly candidates: readonly string[];
  /**
   * Whether an existing session needs new stamp cookies. It does if the client's stamps are missing or incomplete, or
   * if they name an instance that is gone.
   */
  readonly isRestamped: boolean;
  /** The instance that has the client's session, if known. A routing key may still send the request elsewhere. */
  readonly home: SessionHome | undefined;
}

/** The evidence of an existing session in a request. */
interface RequestSession {
  /** The instance named in the `BEROUTE` cookie, if that instance still serves its sessions. */
  readonly stamped: string | undefined;
  readonly bekey: KeyDigest | undefined;
  /** Whether the request has any valid stamp, even one of an instance that is gone. */
  readonly isStamped: boolean;
  /**
   * The session ID from which the session's instance (`home`) was found. If no ID identifies an instance, this is the
   * first session ID in the request.
   */
  readonly id: SessionId | undefined;
  readonly home: SessionHome | undefined;
}

const noIds: readonly SessionId[] = [];

/** A routing key derived from the request itself instead of from a stamp. */
interface OwnKey {
  readonly basis: 'affinity-key' | 'rule' | 'plugin' | 'fallback';
  readonly digest: KeyDigest;
}

/** The inputs of the load-balancing algorithms. */
export interface HttpBalancing {
  readonly turn: Turn;
  readonly windows: HttpWindows;
  /** Returns the runtime override of the algorithm, if there is one. */
  readonly algorithm?: () => HttpAlgorithm | undefined;
  /** Returns the configured algorithm of a pool, if it has one. */
  readonly poolAlgorithm?: (pool: string) => ContextRoot['balance'];
}

export interface HttpChooserParts {
  /** The pool whose requests the chooser routes. Every view that it receives must be narrowed to that pool. */
  readonly pool: string;
  readonly routing: HttpRouting;
  readonly keys: () => KeyDeriver;
  readonly balancing: HttpBalancing;
  readonly counters: Counters;
  /** The routing keys that are held at an instance other than their owner. */
  readonly keyOverrides: KeyOverrides;
  readonly keyLookups?: Pick<KeyLookups, 'dueFor'> | undefined;
  readonly issuedIds: IssuedIds;
}

/** The cookies of a request, and the valid stamps among them. */
export interface RequestCookies {
  /** The values of the Cookie headers. */
  readonly cookies: readonly string[];
  readonly held: HeldStamps;
}

/**
 * Chooses the candidate instances for an HTTP request. All peers with the same view make the same choice, except when
 * they use round robin or least connections, or fall back to their own instance. The precedence is:
 *
 * - The instance that issued an ID of `http.sessionIds` wins, because one client may have sessions at several instances.
 * - A request joins the calls and connections that are active with its routing key, whatever its cookies say.
 * - A jvmRoute (the server name at the end of a session ID) that contradicts the stamp cookies wins, because the
 *   application has moved the session since the cookies were set.
 * - A routing key in the request wins if the stamp cookies were issued for a different routing key, because the request
 *   then does not belong to the stamped session. A context root can reverse this with `prefer: cookie`.
 * - The `BEROUTE` cookie names the session's instance. The `BEKEY` cookie alone only selects a failover target.
 * - The Data Centric Rules take precedence over a session ID that names no live instance, because SIP requests follow
 *   those rules too. The ID may also belong to another application on the same host, since cookies ignore ports.
 * - With bounded load, a routing key is only a preference, so any session takes precedence over it.
 * - Any other request is hashed by the client's address, goes to the instance at which its connection authenticated
 *   with NTLM or Negotiate, or uses round robin or least connections.
 */
export class HttpChooser {
  readonly #pool: string;
  readonly #keys: () => KeyDeriver;
  readonly #turn: Turn;
  readonly #balancing: HttpBalancing;
  readonly #candidates: Candidates;
  readonly #sessionIds: SessionIds;
  /** The names of the URL parameters whose value is a routing key. */
  readonly #affinityKeys: readonly string[];
  readonly #issuedIds: IssuedIds;
  /** Whether `http.affinityKeys` lists a session ID parameter such as `sid`. */
  readonly #hasIdParameters: boolean;
  readonly #proxies: NetworkSet;
  readonly #keyOverrides: KeyOverrides;
  readonly #keyLookups: HttpChooserParts['keyLookups'];
  /** Whether a `BEKEY` cookie may be the hash of an address, which unrelated clients share. */
  readonly #hasAddressKeys: boolean;
  readonly #hashBalanceFactor: number;
  readonly #counters: Counters;

  constructor({
    pool,
    routing,
    keys,
    balancing,
    counters,
    keyOverrides,
    keyLookups,
    issuedIds,
  }: HttpChooserParts) {
    this.#keyLookups = keyLookups;
    this.#pool = pool;
    this.#hashBalanceFactor = routing.hashBalanceFactor;
    this.#counters = counters;
    this.#keyOverrides = keyOverrides;
    this.#hasAddressKeys = routing.contextRoots.some(({ balance }) => balance === 'client-address');
    const sessionNames = routing.affinityKeys.filter(isSessionName);
    this.#affinityKeys = routing.affinityKeys.filter((name) => !isSessionName(name));
    this.#issuedIds = issuedIds;
    this.#hasIdParameters = sessionNames.length > 0;
    this.#keys = keys;
    this.#turn = balancing.turn;
    this.#balancing = balancing;
    this.#candidates = new Candidates(routing.attemptsMax);
    this.#sessionIds = new SessionIds(counters, sessionNames);
    this.#proxies = new NetworkSet(routing.trustedProxies);
  }

  /**
   * Chooses the instances to try for a request.
   * @param hasAsked other peers have already been queried for the instance that issued the request's session ID, and
   *   `issuedIds` has their result
   */
  choose(
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ContextRoot,
    brought: RequestCookies,
    view: ClusterView,
    hasAsked: boolean,
  ): HttpChoice | PendingKey | PendingIssuer {
    const session = this.#sessionOf(request, brought, view);
    const issued = this.#issuedIds.digestIn(request, this.#pool);
    const mayAsk = !hasAsked && (issued !== undefined || session.id !== undefined);
    const question = mayAsk ? this.#questionOf(issued, session, view) : undefined;
    if (question !== undefined)
      return { kind: 'asking', question, client: this.clientOf(request, remote) };
    if (issued !== undefined)
      return this.#withIssuedId(issued, request, remote, root, session, view);
    const choice = this.#decide(request, remote, root, session, view);
    if ('kind' in choice || !choice.isStampForOwnKey || hasAsked) return choice;
    const activeAt = this.#keyLookups?.dueFor(choice.keyDigest, session.stamped!, view);
    if (activeAt === undefined) return choice;
    return { kind: 'asking', question: choice.keyDigest, activeAt, client: '' };
  }

  /**
   * Routes a request with an ID of `http.sessionIds` to the instance that issued the ID. If that instance is unknown or
   * gone, the other evidence in the request decides, and without any the ID is hashed so that all peers agree.
   */
  #withIssuedId(
    digest: KeyDigest,
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ContextRoot,
    session: RequestSession,
    view: ClusterView,
  ): HttpChoice | PendingKey {
    const instance = this.#issuedIds.use(digest);
    // This decision must not advance the round robin, or new sessions could all land on one instance.
    const { next } = this.#turn;
    const other = this.#decide(request, remote, root, session, view);
    this.#turn.next = next;
    if ('kind' in other) return other;
    const isFree = this.isMovable(other.basis, root);
    if (instance === undefined || !servesItsSessions(view, instance)) {
      return isFree ? this.#sticky('session-id', view, undefined, digest, false) : other;
    }
    // The routing key is kept only if it leads to the issuer anyway, so that the request cannot move a shared key.
    const keyDigest = !isFree && other.candidates[0] === instance ? other.keyDigest : digest;
    return this.#sticky('issuer', view, { instance, by: 'issuer' }, keyDigest, false);
  }

  /**
   * Returns whether a request that starts a session may go to any instance. With `balance: client-address` it may not,
   * because the address is all that brings the client back to its session.
   */
  isMovable(basis: HttpBasis, root: ContextRoot): boolean {
    if (basis === 'fallback') return this.#overridden(root.balance) !== 'client-address';
    return basis === 'round-robin' || basis === 'least-connections' || basis === 'bounded-load';
  }

  #decide(
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ContextRoot,
    session: RequestSession,
    view: ClusterView,
  ): HttpChoice | PendingKey {
    const isKeyFirst = view.level >= featureLevels.httpSessions && root.prefer !== 'cookie';
    const mayDecide = isKeyFirst || (session.stamped ?? session.bekey) === undefined;
    const key = mayDecide ? this.#keyOf(request, remote, root) : undefined;
    if (key !== undefined && 'kind' in key) return key;
    if (key !== undefined && key.basis !== 'fallback') {
      const factor = this.#factorOf(root);
      return factor === 0
        ? this.#withBindingKey(key, request, session, view)
        : this.#withBoundedLoad(key, factor, remote, session, view);
    }
    const existing = this.#existingOrHeld(session, view, isKeyFirst);
    if (existing !== undefined) return existing;
    const balance = this.#overridden(root.balance);
    const fallback = balance === undefined ? key : this.#balancedBy(balance, request, remote);
    return this.#withoutSession(fallback, remote, session, view, balance);
  }

  #factorOf(root: ContextRoot): number {
    return root.hashBalanceFactor ?? this.#hashBalanceFactor;
  }

  #withBindingKey(
    key: OwnKey,
    request: ReceivedRequest,
    session: RequestSession,
    view: ClusterView,
  ): HttpChoice {
    return (
      this.#joining(key, session, view) ??
      this.#withKey(key, this.#kept(request, session, view), view)
    );
  }

  /** The choice has no digest, so the routing key gets no lease, no hold and no stamp. */
  #withBoundedLoad(
    { digest }: OwnKey,
    factor: number,
    remote: HttpRemote,
    session: RequestSession,
    view: ClusterView,
  ): HttpChoice {
    const existing = this.#existing(session, view);
    if (existing !== undefined) return existing;
    if (remote.login?.instance !== undefined)
      return this.#withoutSession(undefined, remote, session, view, undefined);
    let candidates = this.#candidates.byKey(view, digest, this.#holderOf(digest, view));
    const [preferred] = candidates;
    const chosen =
      preferred && withinBound(preferred, digest, factor, view, this.#balancing.windows);
    if (chosen !== preferred) {
      this.#counters.count('http_spills', 'bounded-load');
      candidates = this.#candidates.byKey(view, digest, chosen);
    }
    return {
      basis: 'bounded-load',
      keyDigest: noDigest,
      candidates,
      isRestamped: session.isStamped,
      home: undefined,
    };
  }

  /** Applies the runtime override or else the pool's algorithm. Both spare `client-address`, whose clients would otherwise lose their sessions. */
  #overridden(configured: ContextRoot['balance']): ContextRoot['balance'] {
    if (configured === 'client-address') return configured;
    const ofPool = this.#balancing.poolAlgorithm?.(this.#pool);
    if (ofPool === 'client-address') return ofPool;
    return this.#balancing.algorithm?.() ?? ofPool ?? configured;
  }

  /**
   * Returns the hashed client address as the routing key if the context root has `balance: client-address`. Otherwise
   * returns undefined, which leaves the choice to the algorithm.
   */
  #balancedBy(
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
    return httpSubject(request, () => this.clientOf(request, remote));
  }

  clientOf(request: ReceivedRequest, remote: HttpRemote): string {
    return clientAddress(request.headers, hopOf(request, remote), this.#proxies);
  }

  #sessionOf(
    { target }: ReceivedRequest,
    { cookies, held: { beroute, bekey } }: RequestCookies,
    view: ClusterView,
  ): RequestSession {
    const stamped = beroute !== undefined && servesItsSessions(view, beroute) ? beroute : undefined;
    const isStamped = beroute !== undefined || bekey !== undefined;
    // If no instance has a jvmRoute, no session ID can override the stamp.
    const ids =
      stamped !== undefined && view.jvmRoutes.size === 0
        ? noIds
        : this.#sessionIds.of(target, cookies);
    const named = ids.length === 0 ? undefined : firstUsable(ids, view);
    const id = named ?? ids[0];
    return { stamped, bekey, isStamped, id, home: this.#homeOf(named, stamped, id, view) };
  }

  #homeOf(
    named: SessionId | undefined,
    stamped: string | undefined,
    id: SessionId | undefined,
    view: ClusterView,
  ): SessionHome | undefined {
    if (named !== undefined) {
      return { instance: view.jvmRoutes.get(named.route)!, by: 'jvm-route' };
    }
    if (stamped !== undefined) return { instance: stamped, by: 'stamp' };
    if (id === undefined || !this.#hasIdParameters) return undefined;
    const issuer = this.#issuedIds.use(this.#digestOfId(id));
    const isThere = issuer !== undefined && servesItsSessions(view, issuer);
    return isThere ? { instance: issuer, by: 'issuer' } : undefined;
  }

  /**
   * Returns the session ID digest with which to query other peers for the instance that issued the ID. Returns
   * undefined if that instance is known or no other peer could know it.
   */
  #questionOf(
    issued: KeyDigest | undefined,
    { id, home }: RequestSession,
    view: ClusterView,
  ): KeyDigest | undefined {
    const needsIssuer = id !== undefined && home === undefined && this.#hasIdParameters;
    const question = issued ?? (needsIssuer ? this.#digestOfId(id) : undefined);
    if (question === undefined) return undefined;
    if (view.level < featureLevels.httpSessions || view.instances.size < 2) return undefined;
    return this.#issuedIds.issuerOf(question) === undefined ? question : undefined;
  }

  /**
   * Routes a request that carries its own routing key. The request goes to its session's instance, unless the session's
   * stamp contains a different routing key.
   */
  #withKey(key: OwnKey, session: RequestSession, view: ClusterView): HttpChoice {
    const { home, stamped, bekey, isStamped } = session;
    const isMovedOn = home !== undefined && home.instance !== stamped;
    if (isMovedOn) return this.#sticky(home.by, view, home, key.digest, isStamped);
    const isOthers = bekey !== undefined && bekey !== key.digest;
    const existing = isOthers ? undefined : this.#existing(session, view);
    if (existing?.basis === 'stamp' && bekey === key.digest)
      return { ...existing, isStampForOwnKey: true };
    if (existing !== undefined) return existing;
    const holder = this.#holderOf(key.digest, view);
    const candidates = this.#candidates.byKey(view, key.digest, holder);
    const isRestamped = isStamped && !isOthers;
    const isOverridden = holder !== undefined && holder !== ownerOf(key.digest, view);
    const basis = isOverridden ? 'claim' : key.basis;
    return { basis, keyDigest: key.digest, candidates, isRestamped, home };
  }

  /** Routes a request to the calls or connections that are active with its routing key, unless its session is there. */
  #joining(key: OwnKey, session: RequestSession, view: ClusterView): HttpChoice | undefined {
    const { digest: keyDigest } = key;
    const holder = this.#heldAt(keyDigest, view);
    if (holder === undefined) return undefined;
    const { home, stamped, bekey, isStamped } = session;
    if (stamped === holder && home?.instance === holder && bekey === keyDigest) return undefined;
    const candidates = this.#candidates.sticky(view, holder, keyDigest, this.#turn.next);
    const basis = holder === ownerOf(keyDigest, view) ? key.basis : 'claim';
    const isRestamped = isStamped && (bekey === undefined || bekey === keyDigest);
    // A stamp for the same routing key is outdated, so the response replaces it.
    return { basis, keyDigest, candidates, isRestamped, home: isRestamped ? undefined : home };
  }

  /** Routes a request without a routing key of its own. Its stamp follows the routing key for which it was issued. */
  #existingOrHeld(
    session: RequestSession,
    view: ClusterView,
    isKeyFirst: boolean,
  ): HttpChoice | undefined {
    const { bekey: digest, home } = session;
    const holder = digest === undefined || !isKeyFirst ? undefined : this.#heldAt(digest, view);
    if (holder === undefined || holder === home?.instance) return this.#existing(session, view);
    return this.#sticky('stamp-key', view, undefined, digest!, true);
  }

  /**
   * Returns the session that counts for a request with its own routing key. A new connection ignores a session at a
   * draining instance, because it would bring its room back there.
   */
  #kept(request: ReceivedRequest, session: RequestSession, view: ClusterView): RequestSession {
    const { home } = session;
    if (home === undefined || view.instances.get(home.instance)?.status !== 'draining')
      return session;
    if (!followsHolds(view) || !asksForConnection(request)) return session;
    return { ...session, stamped: undefined, home: undefined };
  }

  #heldAt(digest: KeyDigest, view: ClusterView): string | undefined {
    const keyOverrides = this.#keyOverrides;
    return keyOverrides.holds.size === 0 ? undefined : keyOverrides.heldAt(digest, view);
  }

  /** Returns which routing key a long-lived connection holds at `instance`, and what binds it there. */
  placeOf(
    route: Pick<HttpChoice, 'keyDigest' | 'candidates'> & {
      readonly reason: RoutingReason;
      readonly head: { readonly target: string };
      readonly root: ContextRoot;
    },
    instance: string,
  ): ConnectionPlace {
    const { reason, keyDigest, candidates, head, root } = route;
    const failedOverFrom = candidates[0] === instance ? undefined : candidates[0];
    const isBySession = reason === 'stamp' || reason === 'stamp-key' || reason === 'addressed';
    const source = isBySession ? this.#keySourceOf(head.target, root) : 'request';
    // A session that has failed over returns to its instance, so its connection must not hold it elsewhere.
    const isHeld = source === 'request' || (source === 'stamp' && failedOverFrom === undefined);
    const digest = isHeld && reason !== 'fallback' ? keyDigest : noDigest;
    return { instance, digest, failedOverFrom, isSessionBound: source !== 'request' };
  }

  /** Returns the routing key of a request that also carries a session ID that `instance` has issued. */
  polledKeyOf(
    request: ReceivedRequest,
    {
      remote,
      home,
      root,
    }: Pick<HttpChoice, 'home'> & { readonly remote: HttpRemote; readonly root: ContextRoot },
    instance: string,
  ): KeyDigest | undefined {
    if (home?.by !== 'issuer' || home.instance !== instance) {
      // A sticky cookie takes precedence over a parameter such as `sid`, so that ID has not been looked up yet.
      const [id] = this.#hasIdParameters ? this.#sessionIds.of(request.target, []) : noIds;
      if (id === undefined || this.#issuedIds.use(this.#digestOfId(id)) !== instance)
        return undefined;
    }
    const key = this.#holdsKeys(root) ? this.#keyOf(request, remote, root) : undefined;
    return key === undefined || 'kind' in key || key.basis === 'fallback' ? undefined : key.digest;
  }

  /** Whether the connections and polls under a context root keep their routing key at their instance. */
  #holdsKeys(root: ContextRoot): boolean {
    return root.prefer !== 'cookie' && this.#factorOf(root) === 0;
  }

  /** Returns where the routing key comes from for a request that was routed by its session. */
  #keySourceOf(target: string, root: ContextRoot): 'request' | 'stamp' | 'none' {
    if (!this.#holdsKeys(root)) return 'none';
    if (affinityKeyOf(target, this.#affinityKeys) !== undefined) return 'request';
    if (root.kind === 'converged' && this.#keys().hasRules) return 'request';
    const isByAddress = this.#overridden(undefined) === 'client-address';
    return this.#hasAddressKeys || isByAddress ? 'none' : 'stamp';
  }

  /** Returns the instance that holds a routing key by lease or pin, or undefined if the ring decides. */
  #holderOf(digest: KeyDigest, view: ClusterView): string | undefined {
    const keyOverrides = this.#keyOverrides;
    return keyOverrides.size === 0 ? undefined : keyOverrides.homeOf(digest, view);
  }

  /** Routes a request of an existing session, or returns undefined if it has none. */
  #existing(session: RequestSession, view: ClusterView): HttpChoice | undefined {
    const { home, stamped, bekey, isStamped, id } = session;
    if (home !== undefined && home.instance === stamped) {
      return this.#sticky('stamp', view, home, bekey ?? noDigest, false);
    }
    if (home !== undefined) {
      return this.#sticky(home.by, view, home, bekey ?? this.#digestOfId(id!), isStamped);
    }
    return bekey === undefined ? undefined : this.#sticky('stamp-key', view, home, bekey, true);
  }

  /** Returns the routing key from a URL parameter, the body or the rules, or undefined if none applies. */
  #keyOf(
    request: KeyedRequest,
    remote: HttpRemote,
    root: ContextRoot,
  ): OwnKey | PendingKey | undefined {
    const keys = this.#keys();
    const affinityKey =
      affinityKeyOf(request.target, this.#affinityKeys) ?? this.#bodyKeyOf(request, root);
    if (affinityKey !== undefined) {
      const key = keys.affinity(affinityKey);
      return key.kind === 'pending'
        ? key
        : { basis: 'affinity-key', digest: digestInPool(key.digest, this.#pool) };
    }
    if (root.kind !== 'converged' || !keys.hasRules) return undefined;
    const key = keys.http(this.subjectOf(request, remote), remote.address, remote.port);
    return key.kind === 'pending'
      ? key
      : { basis: key.reason, digest: digestInPool(key.digest, this.#pool) };
  }

  /** With bounded load, only the start of the value counts, so that prompts with a common prefix share a cache. */
  #bodyKeyOf({ bodyKey }: KeyedRequest, root: ContextRoot): string | undefined {
    if (bodyKey === undefined || bodyKey === '') return undefined;
    return this.#factorOf(root) === 0 ? bodyKey : bodyKey.slice(0, bodyKeyLimits.prefixCharacters);
  }

  /**
   * Routes a request for which no instance is known to have a session. It uses the first of these that applies: the
   * hash of the request's session ID, the hash of the client's address, the instance at which the connection
   * authenticated with NTLM or Negotiate, and the load-balancing algorithm.
   */
  #withoutSession(
    fallback: OwnKey | undefined,
    { login }: HttpRemote,
    { id, isStamped: isRestamped }: RequestSession,
    view: ClusterView,
    balance: ContextRoot['balance'],
  ): HttpChoice {
    if (id !== undefined) {
      return this.#sticky('session-id', view, undefined, this.#digestOfId(id), true);
    }
    const home = undefined;
    if (fallback !== undefined) {
      const { basis, digest: keyDigest } = fallback;
      const candidates = this.#candidates.byKey(view, keyDigest);
      return { basis, keyDigest, candidates, isRestamped, home };
    }
    const at = login?.instance === undefined ? undefined : loggedInAt(login, view);
    if (at !== undefined) {
      const candidates = this.#candidates.sticky(view, at, noDigest, this.#turn.next);
      return { basis: 'login', keyDigest: noDigest, candidates, isRestamped, home };
    }
    if (balance === 'least-connections') {
      const candidates = this.#leastConnected(view);
      return { basis: balance, keyDigest: noDigest, candidates, isRestamped, home };
    }
    const candidates = this.#candidates.next(view, this.#turn);
    return { basis: 'round-robin', keyDigest: noDigest, candidates, isRestamped, home };
  }

  #digestOfId({ id }: SessionId): KeyDigest {
    return digestInPool(digestOf(id), this.#pool);
  }

  #leastConnected(view: ClusterView): readonly string[] {
    const { turn, windows } = this.#balancing;
    return this.#candidates.selected(view, turn, (next) =>
      leastConnected(next, view, windows, turn),
    );
  }

  /**
   * Builds the list of instances to try for a request with session affinity.
   * @param home the session's instance; if undefined, the instance that holds or owns the routing key is tried first
   */
  #sticky(
    basis: HttpBasis,
    view: ClusterView,
    home: SessionHome | undefined,
    keyDigest: KeyDigest,
    isRestamped: boolean,
  ): HttpChoice {
    const { next } = this.#turn;
    const first = home?.instance ?? this.#holderOf(keyDigest, view);
    const candidates = this.#candidates.sticky(view, first, keyDigest, next);
    return { basis, keyDigest, candidates, isRestamped, home };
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

/** Returns the instance of the view at which a client connection has authenticated most recently. */
function loggedInAt(
  { instance, instances = [] }: ConnectionLogin,
  view: ClusterView,
): string | undefined {
  return [...instances, instance].findLast((it) => it !== undefined && servesItsSessions(view, it));
}

/** Returns the first session ID whose jvmRoute names an instance that serves its sessions. */
function firstUsable(ids: readonly SessionId[], view: ClusterView): SessionId | undefined {
  for (const id of ids) if (view.jvmRoutes.has(id.route)) return id;
  return undefined;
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
