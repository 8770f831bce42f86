import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { Timer } from '../../base/timer.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import type { ResetCode } from '../../protocol/http/index.ts';
import { linkWaitLimits } from './limits.ts';
import type { HttpRoute } from './route.ts';

/*
 * Keeps a request with affinity from failing over while only the link to its instance's peer is down. Another instance
 * would start a new session, whose cookies would replace those of the intact one.
 *
 * The request waits until the link is back, a detour is found, or the peer is known to be dead. If none of these happens
 * in time, the request of a session gets 503, so that the client keeps its cookies for a peer that has a link. Any other
 * request then fails over, as it would in a network partition. A session or a routing key in use also waits for as long
 * as a sidecar peer that has paused or crashed is awaited. If too many requests wait, the next one fails over.
 */

/** What happens to a request that has not reached its instance. */
export type Verdict = 'stay' | 'fail-over' | 'reject';

export interface LinkWaitsParts {
  readonly clock: Clock;
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly presence: Pick<
    Presence,
    'ofWebServer' | 'mayAdoptWebServer' | 'waitsForHttp' | 'doubtLinks'
  >;
  /** Returns the instance at which a route's routing key is known to be in use. */
  readonly heldAt: (route: HttpRoute) => string | undefined;
}

/** A request with affinity whose attempt has failed. */
export interface WaitingRequest {
  readonly route: HttpRoute;
  /** Sends the request to the instance for which it has waited. */
  readonly resume: () => void;
  /** The time at which the request first had to wait. */
  sinceMs?: number;
  resends: number;
}

/** An instance to which a request could not be sent. */
interface Outage {
  readonly sinceMs: number;
  readonly requests: Set<WaitingRequest>;
}

export class LinkWaits {
  readonly #parts: LinkWaitsParts;
  readonly #outages = new Map<string, Outage>();
  readonly #timer: Timer;
  #waiting = 0;

  constructor(parts: LinkWaitsParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#check());
  }

  /** Decides about a request that could not be sent. If it stays, it waits until its `resume` is called. */
  unsent(request: WaitingRequest, instance: string): Verdict {
    const { clock, counters, presence } = this.#parts;
    const isKept = this.#isKept(request.route, instance);
    if (!isKept && presence.ofWebServer(instance) === 'gone') return 'fail-over';
    const nowMs = clock.now();
    const outage = this.#outages.get(instance) ?? { sinceMs: nowMs, requests: new Set() };
    this.#outages.set(instance, outage);
    this.#timer.noLaterThan(nowMs + linkWaitLimits.checkIntervalMs);
    const isLate = !isKept && this.#isOver(Math.min(outage.sinceMs, request.sinceMs ?? nowMs));
    if (isLate || this.#waiting >= linkWaitLimits.requestsMax) {
      counters.count('http_slow_links', isLate ? 'timeout' : 'full');
      return isLate ? lastVerdict(request.route, instance) : 'fail-over';
    }
    if (request.sinceMs === undefined) counters.count('http_slow_links', 'waited');
    request.sinceMs ??= nowMs;
    outage.requests.add(request);
    this.#waiting++;
    return 'stay';
  }

  /**
   * Decides about a request that was reset and may be retried. While a link is down, a reset does not show whether the
   * server or a link has failed. A session therefore fails over only if gossip reports that its server is unhealthy, or
   * if that server refuses it.
   */
  reset(request: WaitingRequest, instance: string, code: ResetCode): Verdict {
    const { presence, view } = this.#parts;
    if (!presence.doubtLinks(instance)) {
      // A peer that has declared this one dead breaks its requests just before it closes the link.
      const mayBeClosing = code === 'broken' && presence.ofWebServer(instance) === 'up';
      return mayBeClosing && request.resends++ === 0 ? 'stay' : 'fail-over';
    }
    if (request.resends++ < linkWaitLimits.resendsMax) return 'stay';
    if (code === 'refused') return 'fail-over';
    const isHealthy = view().instances.get(instance)?.health === undefined;
    return isHealthy ? lastVerdict(request.route, instance) : 'fail-over';
  }

  /** Whether the loss of a link or of the instance explains a reset, so that a retry adds no load to a failing server. */
  explainsReset({ isBound }: HttpRoute, instance: string): boolean {
    const { presence, view } = this.#parts;
    return (isBound && presence.doubtLinks(instance)) || !view().instances.has(instance);
  }

  /** Returns what would happen to a request with affinity that could not be sent now. */
  foresee(route: HttpRoute, instance: string): Verdict {
    if (this.#isKept(route, instance)) return 'stay';
    if (this.#parts.presence.ofWebServer(instance) === 'gone') return 'fail-over';
    const { sinceMs = Infinity } = this.#outages.get(instance) ?? {};
    return this.#isOver(sinceMs) ? lastVerdict(route, instance) : 'stay';
  }

  /** Forgets a request that has ended. */
  cancel(request: WaitingRequest, instance: string): void {
    if (this.#outages.get(instance)?.requests.delete(request) === true) this.#waiting--;
  }

  /** Checks the unreachable instances at once, because the search for a detour has ended. */
  checkNow(): void {
    if (this.#outages.size > 0) this.#timer.set(this.#parts.clock.now());
  }

  stop(): void {
    this.#timer.stop();
  }

  #isKept(route: HttpRoute, instance: string): boolean {
    const { presence, heldAt } = this.#parts;
    if (!presence.waitsForHttp(instance)) return false;
    // Only its instance knows whether a routing key without calls or connections is in use, so any may be.
    if (presence.mayAdoptWebServer(instance)) return true;
    return route.home?.instance === instance || heldAt(route) === instance;
  }

  #isOver(sinceMs: number): boolean {
    return this.#parts.clock.now() - sinceMs >= linkWaitLimits.waitMs;
  }

  #check(): void {
    const { clock, presence } = this.#parts;
    const due: WaitingRequest[][] = [];
    for (const [instance, { sinceMs, requests }] of this.#outages) {
      const state = presence.ofWebServer(instance);
      if (state === 'cut-off' && !this.#isOver(sinceMs)) continue;
      const released = [...requests].filter(
        ({ route }) => state === 'up' || !this.#isKept(route, instance),
      );
      for (const request of released) this.cancel(request, instance);
      due.push(released);
      if (state !== 'cut-off' && requests.size === 0) this.#outages.delete(instance);
    }
    const { checkIntervalMs, idleCheckIntervalMs } = linkWaitLimits;
    const intervalMs = this.#waiting > 0 ? checkIntervalMs : idleCheckIntervalMs;
    if (this.#outages.size > 0) this.#timer.set(clock.now() + intervalMs);
    for (const request of due.flat()) request.resume();
  }
}

function lastVerdict({ home }: HttpRoute, instance: string): Verdict {
  return home?.instance === instance ? 'reject' : 'fail-over';
}
