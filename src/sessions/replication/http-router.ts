import { BoundedCache } from '../../base/bounded-cache.ts';
import { defaultPool } from '../../base/pool.ts';
import { lastingKey, type Envelope } from '../../cluster/routing/envelope.ts';
import {
  discardBody,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../protocol/http/index.ts';
import {
  moduleCookieName,
  moduleSecretIn,
  moduleSessionOf,
} from '../../proxy/http-proxy/module-cookie.ts';
import { DeferredRequest } from './deferred-request.ts';
import type { ForwardedRequests } from './forwarded-requests.ts';
import { passedOn, primaryFor, recordForwarding, type ForwardingParts } from './forwarding.ts';
import { sessionLimits } from './limits.ts';

interface HttpRouterParts extends ForwardingParts {
  readonly forwarded: ForwardedRequests;
}

/** Takes each HTTP request for an embedded module to the primary of its session. */
export class HttpSessionRouter {
  readonly #parts: HttpRouterParts;
  /** The secrets of the session cookies that recent requests have brought back. */
  readonly #returnedCookies = new BoundedCache<true>(sessionLimits.requestsRemembered);

  constructor(parts: HttpRouterParts) {
    this.#parts = parts;
  }

  /**
   * Forwards an HTTP request for the local application to the primary of its session.
   *
   * @param here Delivers the request to the local application.
   */
  route(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    const { search, gate } = this.#parts;
    const key = lastingKey(envelope);
    if (key === '') return here();
    this.#claimSessionOfCookie(request, envelope);
    const toPrimary = (): RequestReceiver =>
      search.mayHaveLost(envelope)
        ? this.#find(request, envelope, response, here)
        : this.#toPrimary(request, envelope, response, here);
    if (gate.isOpen(key, false)) return toPrimary();
    const deferred = new DeferredRequest(response);
    const proceed = (): void => void deferred.deliver(toPrimary);
    if (gate.hold(key, { isInDialog: false, proceed })) return deferred;
    response.reset('limit');
    return discardBody;
  }

  /**
   * A request with a routing key does not open the session of its cookie, which could therefore be dropped as a
   * crawler's. A query tells the primary of that session that its client has come back.
   */
  #claimSessionOfCookie(
    { headers }: RequestHead,
    { keyDigest, pool = defaultPool }: Envelope,
  ): void {
    const { cluster, store, search } = this.#parts;
    const name = moduleCookieName(pool, cluster.view.level);
    const secret = moduleSecretIn(headers.all('cookie'), name);
    if (secret === undefined || this.#returnedCookies.get(secret)) return;
    this.#returnedCookies.set(secret, true);
    const digest = moduleSessionOf(secret, pool);
    if (digest === keyDigest || store.findPrimary({ digest }) === cluster.view.self) return;
    search.ask(
      digest,
      () => true,
      () => undefined,
    );
  }

  #toPrimary(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    const { gate, store } = this.#parts;
    const primary = primaryFor(this.#parts, envelope);
    if (primary !== undefined) {
      const receiver = this.#open(request, passedOn(envelope, primary), response);
      recordForwarding(this.#parts, envelope, receiver !== undefined);
      if (receiver !== undefined) return receiver;
    }
    if (gate.hasShut(envelope.keyDigest, false))
      return this.route(request, envelope, response, here);
    store.admitted(envelope.keyDigest);
    return here();
  }

  #open(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
  ): RequestReceiver | undefined {
    const { detours, counters, forwarded } = this.#parts;
    const links = this.#parts.links();
    const isDirect = links.isUp(envelope.instance);
    const via = isDirect ? undefined : detours.viaForHttp(envelope.instance);
    const receiver = forwarded.track(request, response, (watched) =>
      via === undefined
        ? links.openHttp(envelope.instance, request, envelope, watched)
        : links.openHttp(via, request, { ...envelope, hop: 2 }, watched),
    );
    if (receiver !== undefined) counters.requests.paths.http.toPeer++;
    return receiver;
  }

  /**
   * Queries the other peers for the session of an HTTP request, and forwards the request to the instance that has it.
   * A joining peer may lack the links for that, so if it finds none, it lets the request fail over.
   *
   * @param here Delivers the request to the local application.
   */
  #find(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    here: () => RequestReceiver,
  ): RequestReceiver {
    const { cluster, store, peers, search } = this.#parts;
    const deferred = new DeferredRequest(response);
    // The last hop makes a replica take over, even if it still takes this peer for the primary.
    const forward = (to: string): boolean =>
      deferred.deliver(() => this.#open(request, { ...passedOn(envelope, to), hop: 2 }, response));
    const refuse = (): RequestReceiver => {
      response.reset('refused');
      return discardBody;
    };
    const toPrimary = (): RequestReceiver => this.#toPrimary(request, envelope, response, here);
    // Another request may have begun the session here, and its new replica may have overtaken the query. That replica
    // must not take over from a healthy primary.
    const pass = (to: string): boolean =>
      store.whenMerged(envelope.keyDigest, (isInTime) => {
        if (isInTime || !forward(to)) deferred.deliver(toPrimary);
      }) || forward(to);
    const unknown = (): void =>
      void deferred.deliver(peers.ownStatus === 'joining' ? refuse : toPrimary);
    search.ask(envelope.keyDigest, pass, unknown, cluster.view.self);
    return deferred;
  }
}
