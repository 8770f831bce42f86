import type { ReceivedRequest } from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import type { PendingKey } from '../../../cluster/routing/routing-key.ts';
import type { PendingIssuer } from '../choice.ts';
import type { HttpRemote } from '../forward.ts';
import type { DecidingStage, StageVerdict } from '../stage.ts';
import type { BodyKeySearch, KeyedRequest } from './body-key-search.ts';
import type { ExchangeHost } from './ports.ts';

/** The exchange whose routing decision is deferred. */
export interface RoutingOwner {
  decide(): void;
  stageDecided(verdict: StageVerdict): void;
  bodySearched(request: KeyedRequest, body: Buffer): void;
  fail(status: number): void;
  guard(step: () => void): void;
}

/**
 * Obtains what the pipeline lacks to route a request, and then lets the exchange decide again: the verdict of a deciding
 * stage, the result of an ENUM lookup, the instance that issued a session ID, or the routing key in the body.
 * Only such requests have this object.
 */
export class DeferredRouting {
  /** Whether the other peers were already queried for the instance that issued the request's session ID. */
  hasQueriedIssuer = false;
  /** Whether the request body must go to {@link searchChunk} instead of a server. */
  isSearching = false;
  readonly #owner: RoutingOwner;
  readonly #host: ExchangeHost;
  readonly #clientAddress: string;
  #lookups = 0;
  #search: BodyKeySearch | undefined;
  #abandonStage: (() => void) | undefined;

  constructor(owner: RoutingOwner, host: ExchangeHost, clientAddress: string) {
    this.#owner = owner;
    this.#host = host;
    this.#clientAddress = clientAddress;
  }

  /** The connection reads no body before the request is routed, so the client gets back-pressure during the wait. */
  consult(stage: DecidingStage, request: ReceivedRequest, remote: HttpRemote): void {
    const client = this.#host.context.pipeline.clientOf(request, remote);
    this.#abandonStage = stage.start(request, remote, client, (verdict) => {
      this.#abandonStage = undefined;
      this.#owner.guard(() => this.#owner.stageDecided(verdict));
    });
  }

  /**
   * Routes the request again after an ENUM lookup or a query to other peers, even if that fails. The failure is
   * recorded, so the next routing decision does not wait a second time.
   */
  lookUp(pending: PendingKey | PendingIssuer): void {
    if (++this.#lookups > httpLimits.pendingRoundsMax) return this.#owner.fail(503);
    const { context } = this.#host;
    const again = (): void => this.#owner.guard(() => this.#owner.decide());
    if (pending.kind === 'pending') {
      void context.whenNumberKnown(pending.number).then(again, again);
    } else {
      this.hasQueriedIssuer = true;
      context.whenIssuerAsked(pending.question, pending.client, again, pending.activeAt);
    }
  }

  beginSearch(search: BodyKeySearch): void {
    this.#search = search;
    this.isSearching = true;
  }

  searchChunk(chunk: Buffer): void {
    if (!this.#search!.add(chunk)) this.endSearch();
  }

  endSearch(): void {
    const { request, body, limit } = this.#search!.finish();
    this.isSearching = false;
    if (limit !== undefined)
      this.#host.context.log.warn(
        { limit, client: this.#clientAddress },
        'The search for jsonKey in a request body reached a limit, so the request is routed without it; send the member earlier in the body, or in the URL',
      );
    this.#owner.bodySearched(request, body);
  }

  /** Ends the wait for a stage, and returns the memory of the searched body to its quota. No retry may follow. */
  release(): void {
    this.#abandonStage?.();
    this.#abandonStage = undefined;
    this.#search?.release();
  }
}
