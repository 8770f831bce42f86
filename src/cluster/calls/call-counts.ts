import { callCountLimits } from './limits.ts';

/** The latest number of calls that one peer reported for an instance. */
interface Report {
  readonly calls: number;
  readonly receivedMs: number;
}

interface Count {
  /** The instance's number of calls, summed over the reports of all peers. */
  readonly calls: number;
  readonly reports: ReadonlyMap<string, Report>;
}

/**
 * The number of calls of each instance, as peers report it. Each report states the total number and not a change, so
 * the next report makes up for a lost one.
 */
export class CallCounts {
  readonly #counts = new Map<string, Count>();
  /** The calls that this peer routed to each instance since the last {@link tick}, and in the interval before that. */
  #routed = new Map<string, number>();
  #routedBefore: ReadonlyMap<string, number> = new Map();
  #ingressPeers = 1;

  /** Returns the number of calls of an instance, or undefined if no peer has reported one. */
  callsOf(instance: string): number | undefined {
    return this.#counts.get(instance)?.calls;
  }

  /**
   * Estimates the calls that are too recent to appear in reports. It assumes that every ingress peer routed as many
   * calls to the instance as this peer did.
   */
  recentOf(instance: string): number {
    const routed = (this.#routed.get(instance) ?? 0) + (this.#routedBefore.get(instance) ?? 0);
    return routed * this.#ingressPeers;
  }

  /** Records that this peer routed a new call to an instance. */
  assigned(instance: string): void {
    this.#routed.set(instance, (this.#routed.get(instance) ?? 0) + 1);
  }

  /** Replaces all reports for an instance by the count that the owner of its shard has published. */
  replace(instance: string, calls: number, nowMs: number): void {
    this.#set(instance, new Map([['', { calls, receivedMs: nowMs }]]));
  }

  /**
   * Starts a new interval and drops the reports that have expired. Call it at the interval at which peers report.
   *
   * @param ingressPeers The number of peers that route calls.
   */
  tick(ingressPeers: number, nowMs: number): void {
    this.#ingressPeers = ingressPeers;
    this.#routedBefore = this.#routed;
    this.#routed = new Map();
    for (const [instance, { reports }] of this.#counts) {
      const live = [...reports].filter(
        ([, { receivedMs }]) => nowMs - receivedMs < callCountLimits.lifeMs,
      );
      if (live.length < reports.size) this.#set(instance, new Map(live));
    }
  }

  #set(instance: string, reports: ReadonlyMap<string, Report>): void {
    const calls = [...reports.values()].reduce((sum, report) => sum + report.calls, 0);
    if (reports.size === 0) this.#counts.delete(instance);
    else this.#counts.set(instance, { calls, reports });
  }
}
