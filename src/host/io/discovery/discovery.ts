import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import type { DiscoveryConfig } from '../../config/index.ts';
import type { Seed } from '../../../protocol/gossip/index.ts';
import { DnsRendezvous } from './dns-rendezvous.ts';
import type { EngineWarnings } from './engine-health.ts';
import { EtcdRendezvous } from './etcd-rendezvous.ts';
import { FoundSeeds } from './found-seeds.ts';
import type { Rendezvous, RendezvousPeer } from './rendezvous.ts';

export interface DiscoveryOptions {
  readonly rendezvous: readonly Rendezvous[];
  /** Called with all known seeds, at most 256, after each successful lookup. */
  readonly onSeeds: (seeds: readonly Seed[]) => void;
  readonly counters: Counters;
  readonly log: Log;
  /** The map in which the discovery engines (DNS, etcd) record their current warnings. */
  readonly engineWarnings?: EngineWarnings;
}

/**
 * Finds the addresses of other peers (seeds), so that a cluster can form without a static list.
 *
 * Each discovery engine, DNS or etcd, implements {@link Rendezvous} and is polled independently, so the failure of one
 * does not affect another. The results are merged and passed to `onSeeds`.
 *
 * Discovery only adds addresses to try. Gossip alone decides membership, so an outage or a wrong or empty result never
 * removes a member. A failing engine is retried indefinitely with backoff and is reported in `warnings`.
 */
export class Discovery {
  readonly #options: DiscoveryOptions;
  readonly #found = new FoundSeeds(Math.random);
  readonly #stop = new AbortController();
  #runs: readonly Promise<void>[] = [];

  constructor(options: DiscoveryOptions) {
    this.#options = options;
  }

  /**
   * One warning for each discovery operation, such as a DNS lookup or the etcd registration, that is currently failing.
   */
  get warnings(): readonly string[] {
    return [...(this.#options.engineWarnings?.values() ?? [])];
  }

  /** Starts registering this peer and polling for seeds. It never fails, because engines are retried indefinitely. */
  start(): void {
    this.#runs = this.#options.rendezvous.map((rendezvous) => {
      rendezvous.register();
      return this.#run(rendezvous);
    });
  }

  setEtcdPassword(password: string | undefined): void {
    for (const it of this.#options.rendezvous)
      if (it instanceof EtcdRendezvous) it.setPassword(password);
  }

  /** Stops polling and deregisters this peer. It takes little more than 1 s at most. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all([
      ...this.#runs,
      ...this.#options.rendezvous.map((rendezvous) => rendezvous.withdraw()),
    ]);
  }

  async #run(rendezvous: Rendezvous): Promise<void> {
    const { onSeeds, counters, log } = this.#options;
    try {
      for await (const seeds of rendezvous.discover(this.#stop.signal)) {
        this.#found.take(rendezvous, seeds, performance.now());
        onSeeds(this.#found.list());
      }
    } catch (error) {
      counters.count('discovery_faults', 'defect');
      log.error(
        { err: error },
        'a discovery engine stopped because of an internal error; restart the peer to resume it',
      );
    }
  }
}

export interface ConfiguredDiscoveryOptions extends Omit<DiscoveryOptions, 'rendezvous'> {
  readonly config: DiscoveryConfig;
  /** The name of the cluster. */
  readonly cluster: string;
  readonly self: RendezvousPeer;
}

/** Creates a `Discovery` with the configured engines (DNS, etcd). If no engine is configured, it finds no seeds. */
export function createDiscovery(options: ConfiguredDiscoveryOptions): Discovery {
  const { config, cluster, self, counters, log } = options;
  const { dns, dnsServers: servers, etcd, pollIntervalMs } = config;
  const engineWarnings: EngineWarnings = new Map();
  const shared = { self, pollIntervalMs, counters, log, engineWarnings };
  const rendezvous: Rendezvous[] = dns.map(
    (name) => new DnsRendezvous({ name, servers, ...shared }),
  );
  if (etcd !== undefined) rendezvous.push(new EtcdRendezvous({ etcd, cluster, ...shared }));
  return new Discovery({ ...options, rendezvous, engineWarnings });
}
