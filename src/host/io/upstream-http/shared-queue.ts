import type { UpstreamExchange } from './exchange.ts';

/*
 * Lets a request without affinity take the first free connection to another remote server of its pool.
 *
 * The request keeps its place in the queue of the server that was chosen for it, so that server's `queueMax` and `queueMs`
 * apply. It is also listed here. A server with a free connection takes the oldest request among its own queue and this
 * list, so neither kind can starve the other. Nothing has been sent yet, so a move is safe for any method and any body.
 */

/** The connections to one server, as the shared queue uses them. */
export interface SharingServer {
  /** Returns whether the server is fit to take a request from another server, once it has a free connection. */
  accepts(exchange: UpstreamExchange): boolean;
  /** Sends a request of another server. Returns false if no connection is free. */
  takeOver(exchange: UpstreamExchange): boolean;
  /** Records that another server has taken one of its requests. */
  handedOver(): void;
}

/** The waiting requests of one peer that may move to another server. */
export class SharedQueue {
  readonly serverOf: (instance: string) => SharingServer | undefined;
  /** The requests by pool and server, oldest first, so that the first of a list has the most takers. No list is empty. */
  readonly #lists = new Map<string, Set<UpstreamExchange>>();
  #arrivals = 0;

  constructor(serverOf: (instance: string) => SharingServer | undefined) {
    this.serverOf = serverOf;
  }

  get isEmpty(): boolean {
    return this.#lists.size === 0;
  }

  /** Numbers a request whose own server is full, and sends it to a free one if it may move. Returns false if it must wait. */
  divert(exchange: UpstreamExchange): boolean {
    const arrival = (exchange.arrival ??= ++this.#arrivals);
    const others = this.#othersFor(exchange);
    // The start rotates, so that the overflow is spread over all free servers.
    return others.some((_, at) => others[(arrival + at) % others.length]!.takeOver(exchange));
  }

  /** Lets servers of any weight take a request from now on. Returns whether one has taken it at once. */
  makeUrgent(exchange: UpstreamExchange): boolean {
    if (exchange.isUrgent === true) return false;
    exchange.isUrgent = true;
    return this.divert(exchange);
  }

  add(exchange: UpstreamExchange): void {
    if (exchange.movable === undefined || exchange.wasSent) return;
    const name = `${exchange.movable.pool} ${exchange.envelope.instance}`;
    this.#lists.set(name, (this.#lists.get(name) ?? new Set<UpstreamExchange>()).add(exchange));
  }

  delete(exchange: UpstreamExchange): void {
    for (const [name, waiting] of this.#lists)
      if (waiting.delete(exchange) && waiting.size === 0) this.#lists.delete(name);
  }

  /**
   * Returns the oldest request that a server may take.
   * @param own the server's own queue, oldest first
   * @param isTaking whether the server takes requests of other servers at present
   */
  nextFor(
    instance: string,
    own: Iterable<UpstreamExchange>,
    isTaking: boolean,
  ): UpstreamExchange | undefined {
    if (!isTaking) return this.#oldestOf(own, instance);
    let [next] = own;
    for (const waiting of this.#lists.values()) {
      for (const exchange of waiting) {
        const isNewer = next !== undefined && (exchange.arrival ?? 0) >= (next.arrival ?? 0);
        if (isNewer || !exchange.movable!.takers(exchange.isUrgent).has(instance)) break;
        if (this.#takerOf(exchange, instance) !== undefined) next = exchange;
      }
    }
    return next;
  }

  #oldestOf(own: Iterable<UpstreamExchange>, instance: string): UpstreamExchange | undefined {
    for (const exchange of own) if (!this.#avoids(exchange, instance)) return exchange;
    return undefined;
  }

  /** Returns whether a request waits only for other servers, because its own is unfit and gets no new sessions. */
  #avoids(exchange: UpstreamExchange, own: string): boolean {
    const takers = exchange.movable?.takers(exchange.isUrgent);
    if (takers === undefined || takers.has(own) || exchange.wasSent) return false;
    return [...takers].some((name) => this.#takerOf(exchange, name) !== undefined);
  }

  #othersFor(exchange: UpstreamExchange): SharingServer[] {
    if (exchange.movable === undefined || exchange.wasSent) return [];
    return [...exchange.movable.takers(exchange.isUrgent)].flatMap(
      (name) => this.#takerOf(exchange, name) ?? [],
    );
  }

  #takerOf(exchange: UpstreamExchange, instance: string): SharingServer | undefined {
    const server = exchange.movable!.excludes(instance) ? undefined : this.serverOf(instance);
    return server?.accepts(exchange) === true ? server : undefined;
  }
}
