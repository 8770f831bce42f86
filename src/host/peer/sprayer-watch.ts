import type { Counters } from '../../base/counters.ts';
import type { Config } from '../config/index.ts';
import { sprayerWatchLimits } from '../core/limits.ts';

const { failedChecks, silenceMs, memoryMs, clientsMax } = sprayerWatchLimits;
const trafficCounters = ['sip_received', 'sip_requests', 'sip_responses', 'http_requests'];

interface Checks {
  readonly lastMs: number;
  /** The number of failed checks since the last one that passed. */
  readonly failures: number;
}

/**
 * Decides whether a draining peer without an application may stop before `drainQuietMs` has passed. Such a peer waits
 * only for its sprayer and for its last requests. Silence alone proves nothing, because the sprayer of an idle site may
 * still send the next request here. Every recent client of `/readyz` must therefore have seen that check fail, too.
 */
export class SprayerWatch {
  readonly #config: Pick<Config, 'application' | 'drainQuietMs'>;
  readonly #counters: Counters;
  readonly #httpConnections: () => number;
  /** The checks of each client address, the least recent first. */
  readonly #clients = new Map<string, Checks>();
  /** The time of the last check that had no room in `#clients`. */
  #overflowMs = -Infinity;
  #traffic = 0;
  #busyAtMs: number | undefined;

  constructor(
    config: Pick<Config, 'application' | 'drainQuietMs'>,
    counters: Counters,
    httpConnections: () => number,
  ) {
    this.#config = config;
    this.#counters = counters;
    this.#httpConnections = httpConnections;
  }

  /** Records the result of a request for `/readyz`. */
  checked(client: string, isReady: boolean, nowMs: number): void {
    this.#forgetOldClients(nowMs);
    const failures = isReady ? 0 : (this.#clients.get(client)?.failures ?? 0) + 1;
    this.#clients.delete(client);
    if (this.#clients.size < clientsMax) this.#clients.set(client, { lastMs: nowMs, failures });
    else {
      this.#overflowMs = nowMs;
      this.#counters.count('readiness_checks', 'clients-full');
    }
  }

  /** Must be polled during the drain, because it measures the silence between its calls. */
  mayStop(nowMs: number): boolean {
    const { application, drainQuietMs } = this.#config;
    // An operator who has raised the quiet period knows of something slower than the health check, such as DNS.
    if (application.kind !== 'none' || drainQuietMs > memoryMs) return false;
    const traffic = this.#countTraffic();
    const isBusy = traffic !== this.#traffic || !this.#hasNoticed(nowMs) || this.#hasWork(nowMs);
    this.#traffic = traffic;
    if (isBusy || this.#busyAtMs === undefined) this.#busyAtMs = nowMs;
    return nowMs - this.#busyAtMs >= silenceMs;
  }

  #hasNoticed(nowMs: number): boolean {
    this.#forgetOldClients(nowMs);
    if (this.#clients.size === 0 || nowMs - this.#overflowMs < memoryMs) return false;
    return this.#clients.values().every(({ failures }) => failures >= failedChecks);
  }

  #hasWork(nowMs: number): boolean {
    const { requests } = this.#counters;
    const isAwaited = [requests, requests.ofTrunks].some((it) => it.isAwaited(nowMs - memoryMs));
    return isAwaited || this.#httpConnections() > 0;
  }

  #countTraffic(): number {
    const entries = this.#counters.entries();
    return trafficCounters
      .flatMap((name) => [...(entries.get(name)?.values() ?? [])])
      .reduce((sum, count) => sum + count, 0);
  }

  #forgetOldClients(nowMs: number): void {
    for (const [client, { lastMs }] of this.#clients) {
      if (nowMs - lastMs < memoryMs) return;
      this.#clients.delete(client);
    }
  }
}
