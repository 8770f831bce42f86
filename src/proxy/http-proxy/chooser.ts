import type { Counters } from '../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import type { ReceivedRequest } from '../../protocol/http/index.ts';
import { acceptsNewSessions, sessionKeeperIn, type ClusterView } from '../../cluster/view/index.ts';
import { type KeyOverrides, ownerOf } from '../../cluster/affinity/key-overrides.ts';
import { keyNameOf } from '../../cluster/routing/key-text.ts';
import { digestOf, type PendingKey } from '../../cluster/routing/routing-key.ts';
import { Candidates, servesItsSessions, type Turn } from '../../cluster/routing/candidates.ts';
import type { ContextRoot } from './context-root.ts';
import { withinBound } from './bounded-load.ts';
import type { ConnectionLogin, HttpRemote } from './forward.ts';
import type { IssuedIds } from './issuers/issued-ids.ts';
import { leastConnected } from './least-connections.ts';
import { asksForConnection } from './long-connection.ts';
import type {
  HttpBalancing,
  HttpBasis,
  HttpChoice,
  HttpChooserParts,
  PendingIssuer,
  SessionHome,
} from './choice.ts';
import {
  moduleCookieName,
  moduleCookiesIn,
  moduleSecretIn,
  moduleSessionOf,
} from './module-cookie.ts';
import { stampsForCookie, visitorFor, withModuleSession } from './session-selection.ts';
import type { HttpRouting } from './routing.ts';
import { sharedTextOf } from './unstamped-sessions.ts';
import { digestInPool } from '../../protocol/ring/index.ts';
import { RequestKeys, type OwnKey } from './request-keys.ts';
import {
  RequestSessions,
  noIds,
  noSession,
  type RequestCookies,
  type RequestSession,
} from './request-sessions.ts';

const freeBases: ReadonlySet<HttpBasis> = new Set([
  'round-robin',
  'least-connections',
  'bounded-load',
  'hint',
]);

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
  readonly keys: RequestKeys;
  readonly #sessions: RequestSessions;
  readonly #pool: string;
  readonly #routing: HttpRouting;
  readonly #turn: Turn;
  readonly #balancing: HttpBalancing;
  readonly #candidates: Candidates;
  readonly #issuedIds: IssuedIds;
  readonly #keyOverrides: KeyOverrides;
  readonly #keyLookups: HttpChooserParts['keyLookups'];
  readonly #counters: Counters;
  readonly #newVisitor: HttpChooserParts['newVisitor'];

  constructor(parts: HttpChooserParts) {
    const { pool, routing, balancing, counters, keyOverrides, keyLookups, issuedIds } = parts;
    this.keys = new RequestKeys(parts);
    this.#sessions = new RequestSessions(parts);
    this.#keyLookups = keyLookups;
    this.#newVisitor = parts.newVisitor;
    this.#pool = pool;
    this.#routing = routing;
    this.#counters = counters;
    this.#keyOverrides = keyOverrides;
    this.#issuedIds = issuedIds;
    this.#turn = balancing.turn;
    this.#balancing = balancing;
    this.#candidates = new Candidates(routing.attemptsMax);
  }

  /**
   * Chooses the instances to try for a request, and its session there (session-selection.ts).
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
    const keeper = sessionKeeperIn(view);
    if (keeper === 'none')
      return this.#chooseInstance(request, remote, root, brought, view, hasAsked);
    const own = this.keys.bindingKeyOf(request, remote, root);
    if (own !== undefined && 'kind' in own) return own;
    const secret =
      keeper === 'module' && own === undefined
        ? moduleSecretIn(brought.cookies, moduleCookieName(this.#pool, view.level))
        : undefined;
    const ofCookie = moduleSessionOf(secret, this.#pool);
    const held = stampsForCookie(brought.held, ofCookie);
    const choice = this.#chooseInstance(
      request,
      remote,
      root,
      { ...brought, held },
      view,
      hasAsked,
    );
    if ('kind' in choice) return choice;
    if (keeper === 'server') return this.#withVisitor(choice, own, held);
    return own === undefined
      ? withModuleSession(choice, ofCookie)
      : this.#withName(choice, own, brought.cookies);
  }

  #withVisitor(
    choice: HttpChoice,
    own: OwnKey | undefined,
    held: RequestCookies['held'],
  ): HttpChoice {
    if (own?.digest === choice.keyDigest) return choice;
    return { ...choice, visitor: visitorFor(choice.keyDigest, held, this.#newVisitor) };
  }

  /** Gives a request to a module the session of its own routing key, whatever has selected the instance. */
  #withName(
    choice: HttpChoice,
    { digest, text = '' }: OwnKey,
    cookies: readonly string[],
  ): HttpChoice {
    const secrets = moduleCookiesIn(cookies).map(({ secret }) => secret);
    return {
      ...choice,
      keyDigest: digest,
      keyName: keyNameOf(text, digest, this.#counters, secrets),
    };
  }

  #chooseInstance(
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ContextRoot,
    brought: RequestCookies,
    view: ClusterView,
    hasAsked: boolean,
  ): HttpChoice | PendingKey | PendingIssuer {
    const session = this.#sessions.sessionOf(request, brought, view);
    const issued = this.#issuedIds.digestIn(request, this.#pool);
    const mayAsk = !hasAsked && (issued !== undefined || session.id !== undefined);
    const question = mayAsk ? this.#sessions.questionOf(issued, session, view) : undefined;
    if (question !== undefined)
      return { kind: 'asking', question, client: this.keys.clientOf(request, remote) };
    if (issued !== undefined)
      return this.#withIssuedId(issued, request, remote, root, session, view);
    const choice = this.#decide(request, remote, root, session, view);
    if ('kind' in choice || !choice.isStampForOwnKey || hasAsked) return choice;
    const activeAt = this.#keyLookups?.dueFor(choice.keyDigest, session.stamped!, view);
    if (activeAt === undefined) return choice;
    return { kind: 'asking', question: choice.keyDigest, activeAt, client: '' };
  }

  /** Chooses the instances for a given routing key, whatever session the request names. */
  chooseFor(
    routingKey: string,
    request: ReceivedRequest,
    view: ClusterView,
  ): HttpChoice | PendingKey {
    const key = this.keys.named(routingKey);
    if ('kind' in key) return key;
    const choice = this.#withBindingKey(key, request, noSession, view);
    return sessionKeeperIn(view) === 'module'
      ? this.#withName(choice, key, request.headers.all('cookie'))
      : choice;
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
    if (basis === 'fallback') return this.keys.overridden(root.balance) !== 'client-address';
    return freeBases.has(basis);
  }

  #decide(
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ContextRoot,
    session: RequestSession,
    view: ClusterView,
  ): HttpChoice | PendingKey {
    const isKeyFirst = root.prefer !== 'cookie';
    const mayDecide = isKeyFirst || (session.stamped ?? session.bekey) === undefined;
    const key = mayDecide ? this.keys.keyOf(request, remote, root) : undefined;
    if (key !== undefined && 'kind' in key) return key;
    if (key !== undefined && key.basis !== 'fallback') {
      const factor = this.keys.factorOf(root);
      return factor === 0
        ? this.#withBindingKey(key, request, session, view)
        : this.#withBoundedLoad(key, factor, remote, session, view);
    }
    const existing = this.#existingOrHeld(session, view, isKeyFirst);
    if (existing !== undefined) return existing;
    const balance = this.keys.overridden(root.balance);
    const fallback = balance === undefined ? key : this.keys.balancedBy(balance, request, remote);
    const hinted = this.#withImpliedHint(request, remote, session, view);
    return this.#withoutSession(fallback, remote, hinted, view, balance);
  }

  /** Derives a hint for a WebSocket from its client's cookies. The address spreads clients that all have the same cookies. */
  #withImpliedHint(
    request: ReceivedRequest,
    remote: HttpRemote,
    session: RequestSession,
    view: ClusterView,
  ): RequestSession {
    const text = sharedTextOf(request, this.#routing);
    if (text === undefined || (session.hint !== undefined && takesHint(session.hint, view)))
      return session;
    const digest = digestInPool(
      digestOf(`${this.keys.clientOf(request, remote)}\n${text}`),
      this.#pool,
    );
    return { ...session, hint: this.#candidates.byKey(view, digest)[0] };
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
    if (!asksForConnection(request)) return session;
    return { ...session, stamped: undefined, home: undefined };
  }

  #heldAt(digest: KeyDigest, view: ClusterView): string | undefined {
    const keyOverrides = this.#keyOverrides;
    return keyOverrides.holds.size === 0 ? undefined : keyOverrides.heldAt(digest, view);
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
      const [id] = this.#sessions.hasIdParameters
        ? this.#sessions.sessionIds.of(request.target, [])
        : noIds;
      if (id === undefined || this.#issuedIds.use(this.#sessions.digestOfId(id)) !== instance)
        return undefined;
    }
    const key = this.keys.holdsKeys(root) ? this.keys.keyOf(request, remote, root) : undefined;
    return key === undefined || 'kind' in key || key.basis === 'fallback' ? undefined : key.digest;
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
      return this.#sticky(home.by, view, home, bekey ?? this.#sessions.digestOfId(id!), isStamped);
    }
    return bekey === undefined ? undefined : this.#sticky('stamp-key', view, home, bekey, true);
  }

  /**
   * Routes a request for which no instance is known to have a session. It uses the first of these that applies: the
   * hash of the request's session ID, the hash of the client's address, the instance at which the connection
   * authenticated with NTLM or Negotiate, and the load-balancing algorithm.
   */
  #withoutSession(
    fallback: OwnKey | undefined,
    { login }: HttpRemote,
    { id, hint, isStamped: isRestamped }: RequestSession,
    view: ClusterView,
    balance: ContextRoot['balance'],
  ): HttpChoice {
    if (id !== undefined) {
      return this.#sticky('session-id', view, undefined, this.#sessions.digestOfId(id), true);
    }
    const home = undefined;
    const isFree = login?.instance === undefined && balance !== 'client-address';
    if (hint !== undefined && isFree && takesHint(hint, view)) {
      const candidates = this.#candidates.sticky(view, hint, noDigest, this.#turn.next);
      return { basis: 'hint', keyDigest: noDigest, candidates, isRestamped, home };
    }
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

/** A hint binds no session, so it does not keep a client at an instance that drains or fails. */
function takesHint(instance: string, view: ClusterView): boolean {
  const isReady = view.instances.get(instance)?.status === 'ready';
  return isReady && servesItsSessions(view, instance) && acceptsNewSessions(view, instance);
}

/** Returns the instance of the view at which a client connection has authenticated most recently. */
function loggedInAt(
  { instance, instances = [] }: ConnectionLogin,
  view: ClusterView,
): string | undefined {
  return [...instances, instance].findLast((it) => it !== undefined && servesItsSessions(view, it));
}
