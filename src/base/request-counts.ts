import { BoundedCache } from './bounded-cache.ts';
import { InstanceStats, type ResponseStats, type CountedProtocol } from './response-stats.ts';
import { OpenRequests, transactionName, type ClientVia } from './open-requests.ts';

/** The number of recent rejections whose retransmissions are recognised. An older one only counts again. */
const recentRejections = 2_048;

/**
 * Counts requests by the path that they take to their instance. A relayed request is counted twice: by the peer that
 * relays it and by the peer that receives it.
 */
export class PathCounts {
  /** Requests from a client of this peer to the local application. */
  here = 0;
  /** Requests from a client of this peer that were relayed to another peer. */
  toPeer = 0;
  /** Requests that another peer relayed to the local application. */
  fromPeer = 0;
  /** Requests from a client of this peer to a remote server. */
  toServer = 0;
}

/** Request counts and response times by instance, method and status class. */
export class RequestCounts {
  readonly paths: Readonly<Record<CountedProtocol, PathCounts>> = {
    sip: new PathCounts(),
    http: new PathCounts(),
  };
  /** The number of SIP requests that were not tracked because the table of pending requests was full. */
  uncounted = 0;
  readonly #instances = new Map<string, InstanceStats>();
  #open: OpenRequests | undefined;
  #ofTrunks: RequestCounts | undefined;
  /** The peer rejects statelessly, so it rejects each retransmission again (RFC 3261 section 8.2.7). */
  readonly #rejected = new BoundedCache<true>(recentRejections);

  /** The counts of the calls that servers send to trunks, with each trunk in the place of an instance. */
  get ofTrunks(): RequestCounts {
    return (this.#ofTrunks ??= new RequestCounts());
  }

  /**
   * Returns the response statistics of an instance, creating them on first use.
   *
   * @param instance the instance's name, or `none` for requests that the peer responded to itself
   */
  of(instance: string): InstanceStats {
    let answers = this.#instances.get(instance);
    if (answers === undefined) {
      answers = new InstanceStats();
      this.#instances.set(instance, answers);
    }
    return answers;
  }

  answers(protocol: CountedProtocol, instance: string, method: string): ResponseStats {
    return this.of(instance).of(protocol, method);
  }

  /** Records a SIP request to an instance. Call it before delivery, because the instance may respond synchronously. */
  delivering(
    request: { topVia: ClientVia | undefined; callId: string; method: string },
    instance: string,
    nowMs: number,
  ): void {
    const { topVia, method } = request;
    if (topVia === undefined || method === 'ACK') return;
    this.#open ??= new OpenRequests();
    const name = transactionName(topVia, request.callId, method);
    if (!this.#open.begin(name, this.answers('sip', instance, method), nowMs)) this.uncounted++;
  }

  /**
   * Records a final SIP response that is sent to a client.
   *
   * @param client the top Via of the response as it is sent
   * @param ownCause see {@link ResponseStats.count}
   * @returns false if no pending request matches
   */
  answered(
    client: ClientVia,
    response: { callId: string; cseqMethod: string; status: number },
    nowMs: number,
    ownCause?: string,
  ): boolean {
    const name = transactionName(client, response.callId, response.cseqMethod);
    return this.#open?.end(name, response.status, nowMs, ownCause) === true;
  }

  /**
   * Returns whether a SIP request that was sent to an instance at or after `sinceMs` still awaits its final response.
   */
  isAwaited(sinceMs: number): boolean {
    return this.#open?.isAwaited(sinceMs) === true;
  }

  /**
   * Records a SIP response that this peer generates itself, because it found no instance for the request or no instance
   * accepted the request.
   */
  rejected(
    request: { topVia: ClientVia | undefined; callId: string; method: string },
    status: number,
    cause: string,
    nowMs: number,
  ): void {
    const { topVia, callId, method } = request;
    const response = { callId, cseqMethod: method, status };
    if (topVia !== undefined) {
      const rejection = `${transactionName(topVia, callId, method)} ${status}`;
      const isRepeated = this.#rejected.peek(rejection) === true;
      this.#rejected.set(rejection, true);
      if (this.answered(topVia, response, nowMs, cause) || isRepeated) return;
    }
    this.answers('sip', 'none', method).count(status, undefined, cause);
  }

  /** Returns the statistics of all instances, after counting the requests that have timed out. */
  all(nowMs: number): ReadonlyMap<string, InstanceStats> {
    this.#open?.sweep(nowMs);
    return this.#instances;
  }

  /**
   * Returns the statistics to expose, with an entry for each given instance even before its first request. Entries of
   * all other instances are deleted, so an instance that leaves and returns starts at zero.
   *
   * @param ifUsed further instances, which have an entry only from their first request on because they can be many
   */
  shown(
    instances: readonly string[],
    nowMs: number,
    ifUsed: ReadonlySet<string> = new Set(),
  ): ReadonlyMap<string, InstanceStats> {
    this.#open?.sweep(nowMs);
    const kept = new Set([...instances, 'none']);
    for (const name of this.#instances.keys())
      if (!kept.has(name) && !ifUsed.has(name)) this.#instances.delete(name);
    for (const name of kept) this.of(name);
    return this.#instances;
  }
}
