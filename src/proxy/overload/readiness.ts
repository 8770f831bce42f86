import { ownLoadLimits } from './limits.ts';

/** A process that takes traffic from the sprayer, as its gossip tags describe it. */
export interface LoadReport {
  /** The name that the worker processes of one peer share. */
  readonly peer: string;
  readonly isOverloaded: boolean;
}

/**
 * Decides whether overload makes this peer fail its readiness check, so that the sprayer prefers the other peers.
 *
 * A congested process announces overload by gossip. The announcement outlasts the congestion by a hold time, because
 * a peer that gets no traffic always looks healthy. The hold time doubles after each relapse, which damps flapping.
 *
 * If more than half of the peers announce overload, all stay ready, because removing one would only overload the rest
 * (Envoy's panic threshold). A peer is overloaded if at least half of its worker processes are, so that every worker
 * gives a probe the same response.
 */
export class OverloadReadiness {
  /** Whether this process announces overload in its gossip tags. */
  isAnnounced = false;
  isUnready = false;
  isMajorityOverloaded = false;
  readonly #peer: string;
  #holdMs: number = ownLoadLimits.holdMsMin;
  #heldUntilMs = -Infinity;
  #overloadedPeers: ReadonlySet<string> = new Set();
  /** The earliest time at which the peer may fail its readiness check. */
  #readyUntilMs = -Infinity;
  #mayAvoid = true;

  constructor(peer: string) {
    this.#peer = peer;
  }

  /** Receives the reports of all processes, including this one. */
  reportsChanged(reports: readonly LoadReport[], nowMs: number): void {
    const peers = Map.groupBy(reports, ({ peer }) => peer);
    const overloaded = [...peers].filter(
      ([, workers]) => 2 * workers.filter((it) => it.isOverloaded).length >= workers.length,
    );
    const wasOverloaded = this.#overloadedPeers.has(this.#peer);
    this.#overloadedPeers = new Set(overloaded.map(([peer]) => peer));
    this.isMajorityOverloaded = 2 * overloaded.length > peers.size;
    if (!wasOverloaded && this.#overloadedPeers.has(this.#peer))
      this.#stayReady(nowMs + ownLoadLimits.gossipMs);
  }

  /** Whether a peer should get no work that another one can do. */
  isAvoided(peer: string): boolean {
    return this.#mayAvoid && this.#overloadedPeers.has(peer);
  }

  /** Updates {@link isAnnounced} and {@link isUnready}. */
  update(isCongested: boolean, nowMs: number): void {
    const { holdMsMin, holdMsMax, relapseMs } = ownLoadLimits;
    if (isCongested && !this.isAnnounced) {
      const isRelapse = nowMs - this.#heldUntilMs < relapseMs;
      this.#holdMs = isRelapse ? Math.min(2 * this.#holdMs, holdMsMax) : holdMsMin;
    }
    if (this.isMajorityOverloaded) {
      // The announcements expire one by one after a cluster-wide overload. The last peer must not become unready then.
      this.#holdMs = holdMsMin;
      this.#heldUntilMs = Math.min(this.#heldUntilMs, nowMs + holdMsMin);
      this.#stayReady(nowMs + holdMsMin);
    }
    if (isCongested) this.#heldUntilMs = nowMs + this.#holdMs;
    this.isAnnounced = nowMs < this.#heldUntilMs;
    this.#mayAvoid = nowMs >= this.#readyUntilMs;
    this.isUnready = this.isAvoided(this.#peer);
  }

  #stayReady(untilMs: number): void {
    this.#readyUntilMs = Math.max(this.#readyUntilMs, untilMs);
  }
}
