import { z } from 'zod';
import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { discoveryLimits } from './limits.ts';
import { EngineHealth, type EngineWarnings } from './engine-health.ts';
import type { EtcdError, EtcdOutcome } from './etcd-response.ts';
import type { EtcdClient } from './etcd-client.ts';
import { toBase64 } from './etcd-entry.ts';
import { backoffMs, pause } from './pause.ts';

export interface EtcdRegistrationOptions {
  readonly client: EtcdClient;
  readonly key: string;
  readonly value: string;
  /**
   * The TTL of the etcd lease, rounded up to whole seconds. This peer's registration expires this long after the last
   * renewal.
   */
  readonly ttlMs: number;
  /** Counts etcd registrations in `discovery_etcd_registrations`, with the reasons done, failed, lost and withdrawn. */
  readonly counters: Counters;
  readonly log: Log;
  readonly engineWarnings?: EngineWarnings;
}

const granted = z.object({ ID: z.string(), TTL: z.string() });
/** The response to a keep-alive. A missing TTL means that the lease has expired. */
const keepAliveReply = z.object({ result: z.object({ TTL: z.string().default('0') }) });
const leaseOfKey = z.object({
  kvs: z.array(z.object({ lease: z.string().default('0') })).default([]),
});
const anything = z.object({});

/**
 * Keeps this peer's entry in etcd under its own lease. Each renewal also checks the entry, because it may have been
 * deleted, or etcd may have been restored from an older snapshot.
 */
export class EtcdRegistration {
  readonly #options: EtcdRegistrationOptions;
  readonly #health: EngineHealth;
  readonly #stop = new AbortController();
  readonly #tried: PromiseWithResolvers<void> = Promise.withResolvers();
  #lease: string | undefined;
  #run: Promise<void> | undefined;

  constructor(options: EtcdRegistrationOptions) {
    this.#options = options;
    this.#health = new EngineHealth('etcd', 'registration', options.log, options.engineWarnings);
  }

  /** Resolves when the first registration attempt has succeeded or failed, or immediately if `start` was not called. */
  get tried(): Promise<void> {
    return this.#run === undefined ? Promise.resolve() : this.#tried.promise;
  }

  start(): void {
    this.#run ??= this.#maintain(this.#stop.signal);
  }

  /** Revokes the etcd lease, which deletes this peer's registration. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#run;
    if (this.#lease === undefined) return;
    const { client, counters, log } = this.#options;
    const deadline = AbortSignal.timeout(discoveryLimits.withdrawMs);
    const ended = await client.call('/v3/lease/revoke', { ID: this.#lease }, anything, deadline);
    this.#lease = undefined;
    counters.count('discovery_etcd_registrations', ended.ok ? 'withdrawn' : 'failed');
    if (ended.ok) return;
    const fields = { engine: 'etcd', fault: ended.fault };
    log.warn(fields, 'cannot deregister from etcd; the entry will expire with its lease');
  }

  async #maintain(signal: AbortSignal): Promise<void> {
    const { ttlMs, counters } = this.#options;
    const renewMs = ttlMs / discoveryLimits.etcdRenewalsPerTtl;
    let failedAttempts = 0;
    for (;;) {
      const outcome = await this.#ensureEntry(signal);
      this.#tried.resolve();
      if (signal.aborted) return;
      failedAttempts = outcome.ok ? 0 : failedAttempts + 1;
      if (outcome.ok) {
        this.#health.answered();
      } else {
        counters.count('discovery_etcd_registrations', 'failed');
        this.#health.failed(outcome.fault, outcome.remedy);
      }
      const wait =
        failedAttempts === 0
          ? renewMs
          : backoffMs(failedAttempts, discoveryLimits.backoffMinMs, renewMs);
      await pause(wait, signal);
    }
  }

  /**
   * Renews or obtains the etcd lease. Then writes this peer's registration, unless it already exists under that lease.
   */
  async #ensureEntry(signal: AbortSignal): Promise<EtcdOutcome<unknown>> {
    const { client, key, value, counters } = this.#options;
    const lease = await this.#livingLease(signal);
    if (!lease.ok) return lease;
    const range = { key: toBase64(key), keys_only: true };
    const found = await client.call('/v3/kv/range', range, leaseOfKey, signal);
    if (!found.ok) return found;
    if (found.value.kvs[0]?.lease === lease.value) return found;
    const put = { key: toBase64(key), value: toBase64(value), lease: lease.value };
    const outcome = await client.call('/v3/kv/put', put, anything, signal);
    if (outcome.ok) counters.count('discovery_etcd_registrations', 'done');
    return outcome;
  }

  async #livingLease(signal: AbortSignal): Promise<EtcdOutcome<string>> {
    const { client, counters, log } = this.#options;
    if (this.#lease !== undefined) {
      const renewed = await client.call(
        '/v3/lease/keepalive',
        { ID: this.#lease },
        keepAliveReply,
        signal,
      );
      if (!renewed.ok) return renewed;
      if (Number(renewed.value.result.TTL) > 0) return { ok: true, value: this.#lease };
      this.#lease = undefined;
      counters.count('discovery_etcd_registrations', 'lost');
      log.warn({ engine: 'etcd' }, 'the etcd lease expired; registering again');
    }
    return this.#grant(signal);
  }

  async #grant(signal: AbortSignal): Promise<{ ok: true; value: string } | EtcdError> {
    const { client, ttlMs } = this.#options;
    const wanted = { TTL: `${Math.ceil(ttlMs / 1_000)}` };
    const lease = await client.call('/v3/lease/grant', wanted, granted, signal);
    if (!lease.ok) return lease;
    this.#lease = lease.value.ID;
    return { ok: true, value: lease.value.ID };
  }
}
