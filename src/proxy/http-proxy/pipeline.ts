import type { KeyDigest } from '../../base/key-digest.ts';
import type { HttpAccessLog } from '../../observability/diagnostics/logs/http-access-log.ts';
import { defaultPool } from '../../base/pool.ts';
import { httpDefaults } from '../../protocol/http/limits.ts';
import {
  HeaderBlock,
  type ReceivedRequest,
  type RequestHead,
  type ResponseHead,
} from '../../protocol/http/index.ts';
import {
  type ClusterView,
  isOptionalPool,
  sessionKeeperIn,
  viewOfPool,
} from '../../cluster/view/index.ts';
import type { OpenConnections } from '../../cluster/affinity/open-connections.ts';
import type { Poll, PolledRooms } from './polled-rooms.ts';
import {
  asksForConnection,
  endlessAfterMs,
  isGrpc,
  type ConnectionClient,
  type ConnectionKind,
  LongConnection,
} from './long-connection.ts';
import type { LinkWaits } from './link-waits.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { PendingKey } from '../../cluster/routing/routing-key.ts';
import { sha256Of16 } from '../../cluster/routing/sha256.ts';
import { type HttpChoice, type PendingIssuer, routingReasonOf, startsSession } from './choice.ts';
import {
  endsHere,
  forwardHead,
  proxiesOf,
  trustedClientAddress,
  hasPassed,
  type HttpRemote,
} from './forward.ts';
import { type HttpRedirect, isHttps, redirectOfRoot, toHttps, toOtherHost } from './redirect.ts';
import type { IssuedIds } from './issuers/issued-ids.ts';
import { type PoolRouterParts, PoolRouters } from './pool-routers.ts';
import type { HeldStamps } from './stamp-cookies.ts';
import { ExchangeObserver, type ObserverParts } from './exchange/observer.ts';
import { takersFrom } from './takers.ts';
import type { TraceIdSource } from './traceparent.ts';
import { SourceQuota } from '../../base/source-quota.ts';
import { AccessControl, type HttpDenial } from './access-control.ts';
import { noRoot, type ResolvedRoot } from './context-root.ts';
import { climbsAmbiguously, withUnnamedPath } from './request-path.ts';
import { nameOfRoot } from './root-timeouts.ts';
import { BodyKeySearch, type KeyedRequest } from './exchange/body-key-search.ts';
import { bodyKeyLimits } from './limits.ts';
import { forwardedTarget, type ReplacedPrefix } from './path-prefix.ts';
import type { HttpRouting } from './routing.ts';
import type { HttpRoute } from './route.ts';
import type { HttpWindows } from '../overload/http-windows.ts';
import type { DecidingStage, HttpStages, StageResponse } from './stage.ts';

/*
 * Routes HTTP requests at their ingress peer. This code decides, and `exchange/` carries out each decision.
 *
 * 1. A feature's stage may respond (stage.ts). Otherwise `admit` applies the address lists, the rate limits and the body
 *    size limit (access-control.ts). A deciding stage may then respond, or change the request, its pool and its routing key.
 * 2. `decide` selects the context root and the pool, and narrows the cluster view to it, so that no later step can leave the pool. It
 *    verifies the stamp cookies, lists the candidate instances (chooser.ts) and builds the forwarded headers.
 *    A new session avoids a slow or overloaded instance (overload/http-windows.ts).
 * 3. The delivery tries the candidates in order, each with an `envelope`, as far as retry.ts allows. A request with
 *    affinity does not pass over an instance whose peer lives but has no link (link-waits.ts).
 * 4. `responseCookies` stamps the response, so that the client's next request returns to the same instance.
 *
 * The client stores the location of its session, so any peer with the same view routes it alike. If the session's
 * instance is gone, the key digest in the stamp selects the same failover target at every peer. If no instance accepts
 * the request, it is redirected or proxied to `http.unavailableHost`, or else gets 503.
 */

export { defaultHttpRouting, type HttpRouting } from './routing.ts';

/**
 * The dependencies of the HTTP routing pipeline. `view` and `keys` are functions, so that each request gets their
 * current values.
 */
export interface HttpPipelineParts extends PoolRouterParts, ObserverParts, HttpStages {
  /** Whether this peer is overloaded, so that it rejects requests without a session. */
  readonly isOverloaded?: () => boolean;
  /** The table of long-lived connections. If it is undefined, connections hold no routing key and are never closed. */
  readonly connections?: OpenConnections;
  /** The rooms of long-polling clients. If it is undefined, polls keep no routing key active. */
  readonly polledRooms?: PolledRooms;
  /** The requests that wait for a link. If it is undefined, every request fails over at once. */
  readonly linkWaits?: LinkWaits;
  /** Returns whole seconds since 1970. */
  readonly epochSeconds: () => number;
  /** The generator of new trace IDs. If it is undefined, `traceparent` is passed on unchanged. */
  readonly newTraceIds: TraceIdSource | undefined;
}

/**
 * A decision to proxy a request to the `unavailableHost`, because no instance is left. The caller connects to `host`,
 * sends `head` and the body, and forwards the response without {@link HttpPipeline.responseCookies}. That server gets
 * no `proxy-*` headers, and its failure is not retried.
 */
export interface HttpElsewhere {
  readonly kind: 'elsewhere';
  /** The `host:port` (IPv6 in brackets) of a clear-text HTTP/1.1 server. */
  readonly host: string;
  /** The request line and headers to forward. */
  readonly head: RequestHead;
}

export type HttpDecision =
  | HttpRoute
  /** The routing key depends on an ENUM lookup. Decide again when the lookup of `number` has finished. */
  | PendingKey
  /**
   * Another peer may know which instance issued the request's session ID. Query the peers, update
   * {@link HttpPipeline.issuedIds} and decide again.
   */
  | PendingIssuer
  /** The routing key may be in the body. Pass the body to the search, and decide again with its result. */
  | BodyKeySearch
  | HttpDenial
  /** No instance is available for the request, so the response is 503. */
  | { readonly kind: 'unavailable'; readonly retryAfterSeconds: number; readonly isOptional?: true }
  /** The client is redirected: to `http.unavailableHost` because no instance is available, to HTTPS, or by its context root. */
  | HttpRedirect
  | HttpElsewhere
  /** The rules select a pool that does not exist, so the response is 404. */
  | { readonly kind: 'unknown-pool'; readonly pool: string }
  /** The request has a forged stamp and `stamps.onInvalid` is `reject`, so the response is 403. */
  | { readonly kind: 'forbidden' }
  /** The request must be redirected to HTTPS but names no valid host, so the response is 400. */
  | { readonly kind: 'bad-request' }
  /** The request is an OPTIONS with `Max-Forwards: 0`, to which this peer responds. */
  | { readonly kind: 'options' };

/** The length of a visitor's name, which has 72 bits. */
const visitorCharacters = 12;

/** Makes the HTTP routing decisions of one peer. */
export class HttpPipeline {
  #parts: HttpPipelineParts;
  #routers: PoolRouters;
  #access: AccessControl;
  readonly #searchedBodies = new SourceQuota(Infinity, bodyKeyLimits.bufferedBytesMax);
  #visitors = 0;

  /** A visitor's name is signed with its cookie, so it must be unique but need not be secret. */
  readonly #newVisitor = (): string => {
    const { self } = this.#parts.view();
    const unique = `${self} ${this.#parts.epochSeconds()} ${this.#visitors++}`;
    return sha256Of16(unique).slice(0, visitorCharacters);
  };

  constructor(parts: HttpPipelineParts) {
    this.#parts = parts;
    this.#routers = new PoolRouters(parts, this.#newVisitor);
    this.#access = new AccessControl(parts.routing, parts.windows.now);
  }

  /** Applies reloaded settings. The known session IDs and the position of the round robin are kept. */
  configure(routing: HttpRouting): void {
    if (routing.contextRoots !== this.#parts.routing.contextRoots)
      this.#access = new AccessControl(routing, this.windows.now);
    this.#parts = { ...this.#parts, routing };
    this.#routers = new PoolRouters(this.#parts, this.#newVisitor, this.issuedIds);
  }

  /** Returns the response of the first stage that does not pass a request on. */
  stageResponse(request: ReceivedRequest): StageResponse | undefined {
    for (const stage of this.#parts.stages ?? []) {
      const response = stage(request);
      if (response !== undefined) return response;
    }
    return undefined;
  }

  /** Call this once for each target of a request, before {@link decide}; see {@link AccessControl.admit}. */
  admit(
    request: ReceivedRequest,
    remote: HttpRemote,
    admitted?: ReceivedRequest,
  ): HttpDenial | number | undefined {
    return remote.internal === undefined
      ? this.#access.admit(request, remote, admitted)
      : undefined;
  }

  /** Returns the stage that must decide about a request before {@link decide}, if there is one. */
  decidingStageFor(request: ReceivedRequest, remote: HttpRemote): DecidingStage | undefined {
    const stage = this.#parts.decidingStage;
    if (stage?.isActive !== true || remote.internal !== undefined) return undefined;
    return needsHttps(request, remote) ? undefined : stage;
  }

  /** Returns the client's IP address, which trusted proxies may have reported. */
  clientOf(request: Pick<ReceivedRequest, 'headers' | 'host'>, remote: HttpRemote): string {
    return trustedClientAddress(request, remote, proxiesOf(this.#parts.routing));
  }

  /** Returns the client's address from the headers that an ingress peer has built, for an envelope that lacks it. */
  clientAddressIn(headers: HeaderBlock): string {
    const ingress = { address: '', port: 0, isTls: false, isTrusted: true };
    return this.clientOf({ headers, host: '' }, ingress);
  }

  /** The number of instances that may receive one request, including the first. */
  get attemptsMax(): number {
    return this.#parts.routing.attemptsMax;
  }

  get retryStatuses(): readonly number[] {
    return this.#parts.routing.retryStatuses;
  }

  /** The Retry-After value of every 503 response. */
  get retryAfterSeconds(): number {
    return this.#parts.routing.retryAfterSeconds;
  }

  /** The access log, to which a listener reports the requests that it cannot read. */
  get accessLog(): HttpAccessLog | undefined {
    return this.#parts.accessLog;
  }

  /** The overload windows of the instances. */
  get windows(): HttpWindows {
    return this.#parts.windows;
  }

  /** The requests that wait for a link or a detour. */
  get linkWaits(): LinkWaits | undefined {
    return this.#parts.linkWaits;
  }

  /** The table of which instance issued each session ID. */
  get issuedIds(): IssuedIds {
    return this.#routers.issuedIds;
  }

  /** Returns the instances that may take a waiting request of a pool; see {@link takersFrom}. */
  takersFrom(instance: string | undefined, pool: string): ReadonlySet<string> {
    const view = viewOfPool(this.#parts.view(), pool);
    return view === undefined ? new Set() : takersFrom(instance, view);
  }

  /** Creates the observer to which an exchange reports the events of its request. */
  observer(request: ReceivedRequest, remote: HttpRemote): ExchangeObserver {
    return new ExchangeObserver(this.#parts, request, remote);
  }

  /**
   * Decides where a request goes and builds its forwarded headers. After a pending result, call this again.
   *
   * @param hasAsked other peers have already been queried for the issuer of the session ID
   */
  decide(request: KeyedRequest, remote: HttpRemote, hasAsked = false): HttpDecision {
    if (needsHttps(request, remote))
      return this.#toHttps(request, remote, remote.redirectToHttpsPort!);
    if (remote.internal !== undefined) return this.#decideInternal(request, remote);
    if (endsHere(request)) return { kind: 'options' };
    const root = this.#routers.roots.of(request);
    const redirect = redirectOfRoot(request, root);
    if (redirect !== undefined) {
      this.#parts.counters.count('http_redirects', 'context-root');
      return redirect;
    }
    const pool = fixedPoolOf(remote, root) ?? this.#poolOf(request, remote);
    if (typeof pool !== 'string') return pool;
    const view = viewOfPool(this.#parts.view(), pool);
    if (view === undefined) return { kind: 'unknown-pool', pool };
    const search =
      request.framing.kind === 'none'
        ? undefined
        : this.#bodySearch(request, remote, root, pool, view);
    return search ?? this.#decideIn(pool, view, request, remote, root, hasAsked);
  }

  /** Routes a module's request by its routing key alone. Context roots and cookies are meant for clients. */
  #decideInternal(request: ReceivedRequest, remote: HttpRemote): HttpDecision {
    const { routingKey, pool } = remote.internal!;
    const view = viewOfPool(this.#parts.view(), pool);
    if (view === undefined) return this.#withoutInstance(request, remote, pool);
    const { chooser, cookies } = this.#routers.of(pool);
    const choice = chooser.chooseFor(routingKey, request, view);
    if ('kind' in choice) return choice;
    if (choice.candidates.length === 0) return this.#withoutInstance(request, remote, pool);
    return this.#route(request, remote, noRoot, choice, cookies.read([]), view, pool);
  }

  #bodySearch(
    request: KeyedRequest,
    remote: HttpRemote,
    root: ResolvedRoot,
    pool: string,
    view: ClusterView,
  ): BodyKeySearch | undefined {
    const { chooser } = this.#routers.of(pool);
    const { jsonKey: member = '' } = root;
    if (member === '' || request.bodyKey !== undefined) return undefined;
    const opensSession =
      sessionKeeperIn(view) === 'module' &&
      chooser.keys.factorOf(root) === 0 &&
      !chooser.keys.isSessionId(member);
    // A WebSocket or gRPC client may wait for the response before it sends anything.
    const mayWait = request.framing.kind !== 'tunnel' && !isGrpc(request);
    if (!mayWait && (!opensSession || request.framing.kind === 'tunnel')) return undefined;
    const client = chooser.keys.clientOf(request, remote);
    return new BodyKeySearch(request, {
      member,
      mayWait,
      spellingOf: opensSession
        ? (it) => this.#parts.keys().rules?.offlineKey?.(it) ?? it
        : undefined,
      client,
      memory: this.#searchedBodies,
      counters: this.#parts.counters,
    });
  }

  #decideIn(
    pool: string,
    view: ClusterView,
    received: KeyedRequest,
    remote: HttpRemote,
    root: ResolvedRoot,
    hasAsked: boolean,
  ): HttpDecision {
    const { routing } = this.#parts;
    const cookies = received.headers.all('cookie');
    const held = this.#stampsIn(cookies, pool, view);
    if (held.isForged && routing.onInvalidStamp === 'reject') return { kind: 'forbidden' };
    const { chooser, paths } = this.#routers.of(pool);
    const request =
      sessionKeeperIn(view) === 'module'
        ? chooser.keys.forModule(received, remote, root)
        : received;
    if (typeof request === 'string') return { kind: 'denied', reason: request };
    if (request.kind === 'pending') return request;
    if (this.#isAmbiguous(received, remote, root, pool)) return { kind: 'denied', reason: 'path' };
    const routed = chooser.keys.withSessionId(request, root);
    const choice = chooser.choose(routed, remote, root, { cookies, held }, view, hasAsked);
    if ('kind' in choice) return choice;
    if (choice.candidates.length === 0) return this.#withoutInstance(request, remote, pool);
    const route = this.#route(request, remote, root, choice, held, view, pool);
    return !paths.isPlain && route.kind === 'route'
      ? withPrefix(route, paths.prefixOf(request, root))
      : route;
  }

  /** Returns the name of the pool that the rules select, whatever the kind of the request's context root is. */
  #poolOf(request: ReceivedRequest, remote: HttpRemote): string | PendingKey {
    const keys = this.#parts.keys();
    if (!keys.hasHttpPools) return defaultPool;
    return keys.httpPool(this.#routers.of(defaultPool).chooser.keys.subjectOf(request, remote));
  }

  #isAmbiguous(
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ResolvedRoot,
    pool: string,
  ): boolean {
    if (this.#routers.roots.hidesHost(request)) return true;
    const { paths } = this.#routers.of(pool);
    if (!paths.isPlain && paths.evadesRoot(request, root)) return true;
    const isOfRules = pool !== defaultPool && fixedPoolOf(remote, root) === undefined;
    return isOfRules && this.#misleadsRules(request, remote, pool);
  }

  /** Whether the rules have selected a pool by a path that its servers or its prefixes may read otherwise. */
  #misleadsRules(request: ReceivedRequest, remote: HttpRemote, pool: string): boolean {
    const { paths } = this.#routers.of(pool);
    if (!climbsAmbiguously(request.target) && (paths.isPlain || !paths.evadesPrefix(request)))
      return false;
    return this.#poolOf(withUnnamedPath(request), remote) !== pool;
  }

  /**
   * Returns the stamps of a request in its pool. A session that began before its instance was moved out of the default
   * pool has only the default pool's cookies. It keeps its instance, and gets the pool's cookies with the response.
   */
  #stampsIn(cookies: readonly string[], pool: string, view: ClusterView): HeldStamps {
    const held = this.#routers.of(pool).cookies.read(cookies, view.instances);
    if (pool === defaultPool || (held.beroute ?? held.bekey) !== undefined) return held;
    const { beroute, reach } = this.#routers.of(defaultPool).cookies.read(cookies);
    const hasMoved = beroute !== undefined && view.instances.get(beroute)?.pool === pool;
    return hasMoved ? { ...held, beroute, reach } : held;
  }

  #route(
    request: ReceivedRequest,
    remote: HttpRemote,
    root: ResolvedRoot,
    choice: HttpChoice,
    held: HeldStamps,
    view: ClusterView,
    pool: string,
  ): HttpDecision {
    const { routing, counters } = this.#parts;
    const { basis, candidates, keyDigest, keyName, visitor, isRestamped, home } = choice;
    if (remote.internal === undefined && this.#sheds(choice))
      return { kind: 'unavailable', retryAfterSeconds: this.retryAfterSeconds };
    const isMovable = this.#routers.of(pool).chooser.isMovable(basis, root);
    const first = isMovable ? this.#spill(choice, view) : undefined;
    counters.count('http_routed', basis);
    return {
      kind: 'route',
      candidates:
        first === undefined ? candidates : [first, ...candidates.filter((it) => it !== first)],
      spilledFrom: first === undefined ? undefined : candidates[0],
      reason: routingReasonOf(basis),
      isBound: !isMovable,
      keyDigest,
      keyName,
      visitor,
      clientAddress:
        sessionKeeperIn(view) === 'module' ? this.clientOf(request, remote) : undefined,
      isRestamped,
      home,
      head: forwardHead(request, remote, routing.viaName, this.#parts),
      prefix: undefined,
      held,
      remote,
      root,
      pool,
      view,
    };
  }

  /**
   * Decides what to do with a request that every candidate instance rejected without processing it. Returns a decision
   * to redirect or proxy it to `http.unavailableHost`, or undefined if the client must get the rejection. To proxy it
   * (`elsewhere`), the caller must still have all body bytes received so far.
   */
  whenAllRejected(
    request: ReceivedRequest,
    route: HttpRoute,
  ): HttpRedirect | HttpElsewhere | undefined {
    return this.#lastResort(request, route.remote);
  }

  /**
   * Builds the envelope for one attempt.
   * @param isLast no further candidate will be tried
   */
  envelope(route: HttpRoute, instance: string, isLast: boolean): Envelope {
    const envelope: Envelope = {
      keyDigest: route.keyDigest,
      instance,
      reason: route.reason,
      ringVersion: route.view.ring.version,
      ingressPeer: route.view.self,
      hop: instance === route.view.instance ? 0 : 1,
      transaction: '',
      isLastAttempt:
        isLast &&
        (this.#parts.routing.unavailableHost === undefined ||
          isOptionalPool(route.view, route.pool)),
    };
    const { remote, visitor, keyName } = route;
    if (visitor !== undefined) return this.#withOptionalMembers({ ...envelope, visitor }, route);
    const isNamed =
      keyName !== undefined && route.view.instances.get(instance)?.sessions === 'module';
    const named = isNamed ? { ...envelope, ...keyName } : envelope;
    const isInternal = remote.internal !== undefined;
    return this.#withOptionalMembers(isInternal ? { ...named, isInternal } : named, route);
  }

  #withOptionalMembers(envelope: Envelope, route: HttpRoute): Envelope {
    const { clientAddress } = route;
    const client = route.remote.login?.client;
    const namesRoot = route.prefix !== undefined || route.root.host !== '';
    if ((client ?? clientAddress) === undefined && route.pool === defaultPool && !namesRoot)
      return envelope;
    return {
      ...envelope,
      ...(client === undefined ? {} : { client }),
      ...(clientAddress === undefined ? {} : { clientAddress }),
      ...(route.pool === defaultPool ? {} : { pool: route.pool }),
      ...(namesRoot && { contextRoot: nameOfRoot(route.root) }),
    };
  }

  /**
   * Returns the Set-Cookie headers for the final response; see {@link SessionStamps}.
   *
   * @param instance the instance that responded
   * @param returned the response after the configured changes of its headers
   */
  responseCookies(
    route: HttpRoute,
    instance: string,
    response: ResponseHead,
    returned: ResponseHead = response,
  ): HeaderBlock {
    if (route.remote.internal !== undefined) return HeaderBlock.empty;
    const { stamps } = this.#routers.of(route.pool);
    return stamps.of(route, instance, response, this.#parts.epochSeconds, returned);
  }

  /** Creates the long-lived connection of a request that was sent to `instance`. The caller must open it. */
  connection(
    kind: ConnectionKind,
    route: HttpRoute,
    instance: string,
    client: ConnectionClient,
  ): LongConnection | undefined {
    const { connections } = this.#parts;
    if (connections === undefined) return undefined;
    const { chooser } = this.#routers.of(route.pool);
    const place = {
      ...chooser.keys.placeOf(route, instance),
      endlessAfterMs: endlessAfterMs(kind, route.head),
    };
    return new LongConnection(kind, place, client, connections);
  }

  /**
   * Returns whether a request must stop waiting for a response, because its server has gone down since it was routed.
   * That applies to handshakes, and to whatever may be a long poll. Any other request may still complete.
   */
  isStranded(
    request: ReceivedRequest,
    route: HttpRoute,
    instance: string,
    isPoll: boolean,
  ): boolean {
    if (this.#parts.connections?.isFailingOver(instance) !== true) return false;
    if (route.view.instances.get(instance)?.isHttpDown === true) return false;
    if (isPoll) return true;
    // A gRPC call counts as a connection once it has lasted, and is then closed as one.
    if (asksForConnection(request)) return !isGrpc(request);
    const { digest, isSessionBound } = this.#routers
      .of(route.pool)
      .chooser.keys.placeOf(route, instance);
    return request.method === 'GET' && digest !== '' && !isSessionBound;
  }

  /** Records a request that was sent to `instance` if it is a poll of a room. The caller must end it. */
  poll(request: ReceivedRequest, route: HttpRoute, instance: string): Poll | undefined {
    if (!route.isBound) return undefined;
    const digest = this.#routers.of(route.pool).chooser.polledKeyOf(request, route, instance);
    if (digest === undefined || asksForConnection(request)) return undefined;
    return this.#parts.polledRooms?.began(instance, digest);
  }

  /** Returns the routing key digest of the session that a response starts; see {@link SessionStamps.keyBegunBy}. */
  keyBegunBy(response: ResponseHead, pool: string): KeyDigest | undefined {
    return this.#routers.of(pool).stamps.keyBegunBy(response, pool, this.#parts.epochSeconds());
  }

  /** Whether a request is rejected because it has no session and this peer is overloaded. */
  #sheds(choice: HttpChoice): boolean {
    if (!startsSession(choice) || this.#parts.isOverloaded?.() !== true) return false;
    this.#parts.counters.count('peer_overload', 'http-rejected');
    return true;
  }

  /** Returns the instance that takes a new session instead of the chosen one, if that one is slow or overloaded. */
  #spill(choice: HttpChoice, view: ClusterView): string | undefined {
    if (!startsSession(choice)) return undefined;
    const spill = this.#parts.windows.spill(choice.candidates[0]!, view);
    if (spill !== undefined) this.#parts.counters.count('http_spills', spill.kind);
    return spill?.instance;
  }

  #toHttps(request: ReceivedRequest, remote: HttpRemote, port: number): HttpDecision {
    const redirect = toHttps(request, remote, port);
    if (redirect === undefined) return { kind: 'bad-request' };
    this.#parts.counters.count('http_redirects', 'https');
    return redirect;
  }

  #withoutInstance(request: ReceivedRequest, remote: HttpRemote, pool: string): HttpDecision {
    if (isOptionalPool(this.#parts.view(), pool))
      return { kind: 'unavailable', retryAfterSeconds: this.retryAfterSeconds, isOptional: true };
    const resort = this.#lastResort(request, remote);
    return resort ?? { kind: 'unavailable', retryAfterSeconds: this.retryAfterSeconds };
  }

  #lastResort(
    request: ReceivedRequest,
    remote: HttpRemote,
  ): HttpRedirect | HttpElsewhere | undefined {
    const { routing, counters } = this.#parts;
    const { unavailableHost, viaName } = routing;
    const pseudonym = viaName === '' ? httpDefaults.via : viaName;
    if (unavailableHost === undefined || remote.internal !== undefined) return undefined;
    const { host, mode } = unavailableHost;
    if (mode === 'redirect') {
      counters.count('http_redirects', 'unavailable');
      return toOtherHost(request, remote, host);
    }
    // The Via header shows that the request has already passed this cluster, or another one with the same Via name, so
    // forwarding it would loop.
    if (hasPassed(request.headers, pseudonym)) {
      counters.count('http_elsewhere', 'loop');
      return undefined;
    }
    counters.count('http_elsewhere', 'sent');
    const head = forwardHead(request, remote, pseudonym, this.#parts);
    return { kind: 'elsewhere', host, head };
  }
}

/** Returns the pool of a deciding stage or of the context root, or undefined if the rules select it. */
function fixedPoolOf({ decided }: HttpRemote, root: ResolvedRoot): string | undefined {
  return decided?.pool ?? root.pool;
}

function needsHttps(request: ReceivedRequest, remote: HttpRemote): boolean {
  return remote.redirectToHttpsPort !== undefined && !isHttps(request, remote);
}

function withPrefix(route: HttpRoute, prefix: ReplacedPrefix | undefined): HttpRoute {
  if (prefix === undefined) return route;
  return { ...route, prefix, head: { ...route.head, target: forwardedTarget(prefix) } };
}
