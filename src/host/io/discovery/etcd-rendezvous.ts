import { z } from 'zod';
import { discoveryLimits } from './limits.ts';
import type { EtcdDiscoveryConfig } from '../../config/index.ts';
import type { Seed } from '../../../protocol/gossip/index.ts';
import { EtcdClient } from './etcd-client.ts';
import { fromBase64, memberPrefix, parseEntry, serializeEntry, toBase64 } from './etcd-entry.ts';
import { EtcdRegistration } from './etcd-registration.ts';
import { pollSeeds, type EngineOptions } from './polling.ts';
import type { Outcome, Rendezvous } from './rendezvous.ts';

export interface EtcdRendezvousOptions extends EngineOptions {
  readonly etcd: EtcdDiscoveryConfig;
  /** The name of the cluster. The entries of other clusters are ignored. */
  readonly cluster: string;
  /** The timeout of one request. The default is `discoveryLimits.etcdRequestMs`. */
  readonly requestMs?: number;
}

const listed = z.object({
  kvs: z.array(z.object({ value: z.string().default('') })).default([]),
  /** The total number of matching keys, including those beyond the request's limit. */
  count: z.coerce.number().default(0),
});

/** Finds peers through etcd, where each peer registers its gossip address under a lease. */
export class EtcdRendezvous implements Rendezvous {
  readonly #options: EtcdRendezvousOptions;
  readonly #prefix: string;
  readonly #client: EtcdClient;
  readonly #registration: EtcdRegistration;

  constructor(options: EtcdRendezvousOptions) {
    const { etcd, cluster, self, counters, log, engineWarnings, requestMs } = options;
    this.#options = options;
    this.#prefix = memberPrefix(etcd.prefix, cluster);
    this.#client = new EtcdClient(etcd, requestMs);
    this.#registration = new EtcdRegistration({
      client: this.#client,
      key: `${this.#prefix}${self.name}`,
      value: serializeEntry(self),
      ttlMs: etcd.ttlMs,
      counters,
      log,
      ...(engineWarnings === undefined ? {} : { engineWarnings }),
    });
  }

  setPassword(password: string | undefined): void {
    this.#client.password = password;
  }

  register(): void {
    this.#registration.start();
  }

  withdraw(): Promise<void> {
    return this.#registration.stop();
  }

  async *discover(signal: AbortSignal): AsyncGenerator<readonly Seed[], void, void> {
    const lookup = (stop: AbortSignal) => this.#lookup(stop);
    // Register before listing, so that of two peers that start together at least the later one sees the other.
    await this.#registration.tried;
    yield* pollSeeds({ ...this.#options, engine: 'etcd', lookup }, signal);
  }

  async #lookup(signal: AbortSignal): Promise<Outcome<readonly Seed[]>> {
    const { counters } = this.#options;
    const range = {
      key: toBase64(this.#prefix),
      // "0" follows "/" in ASCII, so this range covers all keys that start with the prefix.
      range_end: toBase64(`${this.#prefix.slice(0, -1)}0`),
      limit: `${discoveryLimits.seedsMax}`,
      // The newest entries are the most likely to belong to running peers.
      sort_order: 'DESCEND',
      sort_target: 'MOD',
    };
    const found = await this.#client.call('/v3/kv/range', range, listed, signal);
    if (!found.ok) return found;
    const seeds = found.value.kvs.flatMap(({ value }) => parseEntry(fromBase64(value)) ?? []);
    const malformed = found.value.kvs.length - seeds.length;
    if (malformed > 0) counters.count('discovery_drops', 'malformed', malformed);
    const above = found.value.count - found.value.kvs.length;
    if (above > 0) counters.count('discovery_drops', 'full', above);
    return { ok: true, value: seeds };
  }
}
