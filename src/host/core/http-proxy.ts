import { defaultPool } from '../../base/pool.ts';
import { answerOf } from '../../cluster/messages/index.ts';
import { HttpWorkerChooser, processesOf, type InstanceView } from '../../cluster/view/index.ts';
import { poolSettings } from '../config/index.ts';
import { HttpAccessLog } from '../../observability/diagnostics/logs/http-access-log.ts';
import { HttpTraceBuffer } from '../../observability/diagnostics/trace/index.ts';
import {
  discardBody,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../protocol/http/index.ts';
import { httpTimeouts } from '../../protocol/http/limits.ts';
import type {
  ClientGone,
  ExchangeContext,
  ServeHttp,
} from '../../proxy/http-proxy/exchange/ports.ts';
import { pathRedactor } from '../../proxy/http-proxy/issuers/id-rules.ts';
import type { IssuedIds } from '../../proxy/http-proxy/issuers/issued-ids.ts';
import { IssuerSearch } from '../../proxy/http-proxy/issuers/issuer-search.ts';
import { SharedIssuers } from '../../proxy/http-proxy/issuers/shared-issuers.ts';
import { LinkWaits } from '../../proxy/http-proxy/link-waits.ts';
import { HttpPipeline, type HttpPipelineParts } from '../../proxy/http-proxy/pipeline.ts';
import { PolledRooms } from '../../proxy/http-proxy/polled-rooms.ts';
import { RetryBudget } from '../../proxy/http-proxy/retry.ts';
import { httpRoutingOf } from '../../proxy/http-proxy/routing.ts';
import type { HttpStages } from '../../proxy/http-proxy/stage.ts';
import { HttpWindows } from '../../proxy/overload/http-windows.ts';
import type { ListenerContext } from '../io/http/listener-context.ts';
import { StoredValuePages } from '../../sessions/replication/stored-value-pages.ts';
import { tagOfPool } from '../../protocol/ring/index.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import type { ClusterNode } from './cluster-node.ts';

/** Connects the HTTP pipeline to the rest of the peer, and sends each routed request to a pool, over a link or on a detour. */
export class HttpProxy {
  options: HttpPipelineParts;
  readonly pipeline: HttpPipeline;
  /** The part of a listener's context that all listeners of the peer share. */
  readonly forListeners: Pick<
    ListenerContext,
    'pipeline' | 'serve' | 'clientGone' | 'retries' | 'whenNumberKnown' | 'whenIssuerAsked'
  >;
  readonly #node: ClusterNode;
  /**
   * Handles the session values that an HTTP application stores in its peer; undefined if the application stores none.
   */
  readonly #stored: StoredValuePages | undefined;
  readonly #workers = new HttpWorkerChooser();

  constructor(node: ClusterNode, stages: HttpStages) {
    const { config, world, view, messenger, dispatcher, stamper, sessions } = node;
    const { counters, clock, newTraceIds } = world;
    const { http, trace, stamps } = config;
    const write = world.records?.access;
    this.#node = node;
    const linkWaits = new LinkWaits({
      clock,
      counters,
      view,
      presence: node.presence,
      heldAt: ({ keyDigest }) => node.affinity.keyOverrides.heldAt(keyDigest, view()),
    });
    node.detours.onSearched = () => linkWaits.checkNow();
    this.options = {
      linkWaits,
      polledRooms: new PolledRooms({ connections: node.affinity.connections, clock, counters }),
      view,
      stamper,
      counters,
      newTraceIds,
      keyOverrides: node.affinity.keyOverrides,
      keyLookups: node.affinity.lookups,
      connections: node.affinity.connections,
      keys: () => node.keySelector.keys,
      routing: httpRoutingOf(http, stamps.onInvalid),
      turn: { next: 0 },
      algorithm: () => node.state.policy.httpAlgorithm,
      poolAlgorithm: (pool) => poolSettings(node.config, pool)?.http?.algorithm,
      poolHttp: (pool) => poolSettings(node.config, pool)?.http,
      ...stages,
      isOverloaded: () => world.sip.load.isOverloaded,
      windows: new HttpWindows(clock.now, view, {
        isSteering: http.overload.enabled,
        limitOf: (instance) => world.httpServers.poolOf(instance)?.limit,
      }),
      traceBuffer: trace
        ? new HttpTraceBuffer(
            clock.unixMs,
            http.trustedProxies,
            undefined,
            pathRedactor(http.sessionIds),
          )
        : undefined,
      accessLog:
        write &&
        new HttpAccessLog({
          peer: config.name,
          write,
          unixMs: clock.unixMs,
          proxies: http.trustedProxies,
          redact: pathRedactor(http.sessionIds),
        }),
      epochSeconds: () => Math.floor(clock.unixMs() / 1_000),
    };
    const pipeline = (this.pipeline = new HttpPipeline(this.options));
    const values = sessions?.values;
    this.#stored =
      values && new StoredValuePages(values, (head, pool) => pipeline.keyBegunBy(head, pool));
    const { issuedIds } = pipeline;
    const issuers = new IssuerSearch({ issuedIds, messenger, view, counters, now: clock.now });
    shareIssuers(node, issuedIds);
    dispatcher.answer('find-issuer', ({ digest }) => answerOf(issuedIds.issuerOf(digest)));
    this.forListeners = {
      pipeline,
      serve: this.#serve,
      clientGone: this.#clientGone,
      retries: new RetryBudget(http.retries.budgetPercent),
      whenNumberKnown: (number) => world.rules.numberKnown(number),
      whenIssuerAsked: (digest, client, done, activeAt) =>
        activeAt === undefined
          ? issuers.ask(digest, client, done)
          : node.affinity.lookups.ask(activeAt, digest, done),
    };
  }

  /** Returns the context of a listener without a socket, which writes no Date header. */
  memoryContext(): ExchangeContext {
    const { counters, clock, log } = this.#node.world;
    return {
      ...this.forListeners,
      counters,
      serveElsewhere: undefined,
      passed: () => undefined,
      timeouts: httpTimeouts,
      rules: undefined,
      log,
      isDraining: false,
      get nowMs() {
        return clock.now();
      },
      date: '',
    };
  }

  /** Applies reloaded routing settings to new requests. */
  configChanged(): void {
    const { http } = this.#node.config;
    this.options = {
      ...this.options,
      routing: httpRoutingOf(http, this.options.routing.onInvalidStamp),
    };
    this.pipeline.configure(this.options.routing);
    this.forListeners.retries.percent = http.retries.budgetPercent;
  }

  stop(): void {
    this.options.linkWaits?.stop();
    this.options.polledRooms?.stop();
  }

  /** Receives a request that another peer has routed, for the local instance or on a detour to another one. */
  receiveRelayed(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver {
    const { world, view, instance: own } = this.#node;
    if (envelope.hop < 2 || envelope.instance === own)
      return this.serveLocally(request, envelope, response);
    const target = view().instances.get(envelope.instance);
    // The request arrives as if it had come directly, so it takes no second detour and may still go to its session's primary.
    const receiver = target && this.#overLink(target, request, { ...envelope, hop: 1 }, response);
    if (receiver === undefined) response.reset('unrelayed');
    else world.counters.count('http_slow_links', 'passed-on');
    return receiver ?? discardBody;
  }

  /** Sends a request to the local application, unless another instance is the primary of its session. */
  serveLocally(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver {
    const { config, world, sessions } = this.#node;
    const { counters } = world;
    if (envelope.pool !== config.pool && !this.#mayServe(envelope.pool)) {
      counters.count('http_upstream', 'wrong-pool');
      response.reset('refused');
      return discardBody;
    }
    if (sessions === undefined) return this.#toApplication(request, envelope, response);
    const here = (): RequestReceiver => this.#toApplication(request, envelope, response);
    return sessions.http(request, envelope, response, here);
  }

  #toApplication(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver {
    const { config, world, instance, affinity } = this.#node;
    const { application, counters, clock } = world;
    const paths = counters.requests.paths.http;
    if (envelope.ingressPeer === config.name) paths.here++;
    else paths.fromPeer++;
    const counted = affinity.keysOf(instance).httpRequest(envelope, response, clock.now);
    if (this.#stored === undefined) return application.serveHttp(request, envelope, counted);
    return this.#stored.serve(request, envelope, counted, (head, receiver) =>
      application.serveHttp(head, envelope, receiver),
    );
  }

  /**
   * Whether the local application belongs to a pool or to one of its fallbacks. This peer may have restarted in another
   * pool, and gossip may not yet have brought that change to the ingress peer.
   */
  #mayServe(pool = defaultPool): boolean {
    const own = this.#node.config.pool ?? defaultPool;
    const fallbacks = this.#node.view().pools?.get(tagOfPool(pool))?.fallbacks ?? [];
    return own === pool || fallbacks.includes(own);
  }

  readonly #serve: ServeHttp = (instance, request, envelope, response, isBound, movable) => {
    const { world, membership, affinity, presence } = this.#node;
    const { view } = membership;
    if (instance === view.instance) return this.serveLocally(request, envelope, response);
    const paths = world.counters.requests.paths.http;
    const target = view.instances.get(instance);
    if (target === undefined) return undefined;
    const pool = target.isServer === true ? world.httpServers.poolOf(instance) : undefined;
    if (pool !== undefined) {
      const counted = affinity.keysOf(instance).httpRequest(envelope, response, world.clock.now);
      paths.toServer++;
      return pool.serve(request, envelope, counted, movable);
    }
    if (
      target.isServer === true &&
      (isBound !== true || presence.webProcessesOf(instance).length === 0)
    )
      return undefined;
    const receiver =
      this.#overLink(target, request, envelope, response) ??
      (isBound === true ? this.#onDetour(request, envelope, response) : undefined);
    if (receiver !== undefined) paths.toPeer++;
    return receiver;
  };

  #overLink(
    target: InstanceView,
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    for (const { peer = target.name } of this.#workers.workersFor(target, envelope)) {
      const receiver = this.#node.world.links.openHttp(peer, request, envelope, response);
      if (receiver !== undefined) return receiver;
    }
    return undefined;
  }

  #onDetour(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    const { links, counters } = this.#node.world;
    for (const peer of this.#node.presence.webProcessesOf(envelope.instance)) {
      const via = links.isUp(peer) ? undefined : this.#node.detours.viaForHttp(peer);
      if (via === undefined) continue;
      const receiver = links.openHttp(via, request, { ...envelope, hop: 2 }, response);
      if (receiver === undefined) continue;
      counters.count('http_slow_links', 'detour');
      return receiver;
    }
    return undefined;
  }

  readonly #clientGone: ClientGone = (instance, client) => {
    const { world, view } = this.#node;
    const pool = world.httpServers.poolOf(instance);
    if (pool !== undefined || instance === view().instance) return pool?.clientGone(client);
    for (const peer of processesOf(view(), instance)) world.links.clientGone(peer, client);
  };
}

/** Copies session IDs through the shared tables. */
function shareIssuers(node: ClusterNode, issuedIds: IssuedIds): void {
  const { tables } = node;
  const { clock, counters } = node.world;
  const { table } = issuedIds;
  const shared = new SharedIssuers({ cache: table, tables, clock, counters });
  table.shared = shared;
  issuedIds.onChange = (record, hasMoved) => {
    if (!record.isUsed) shared.issued(record, hasMoved);
  };
}
