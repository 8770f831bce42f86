import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import type { Server } from '../../../base/server.ts';
import { plainNotice, type Notice } from '../../../observability/status/notice.ts';
import { discoveryLimits } from './limits.ts';
import { serverLimits } from '../../../cluster/state/limits.ts';
import type { InstancesDnsConfig } from '../../config/index.ts';
import { ResolvConfFile } from '../dns/index.ts';
import type { DnsTimes } from './dns-lookup.ts';
import { EngineHealth, type EngineWarnings } from './engine-health.ts';
import { FoundServers, serversAt, type ServerEndpoint } from './found-servers.ts';
import { backoffMs, pause } from './pause.ts';
import type { Outcome } from './rendezvous.ts';
import { ServerLookup } from './server-lookup.ts';

export interface ServerNamesOptions {
  readonly dns: InstancesDnsConfig;
  /** The name servers as `ip:port`. If the list is empty, the system's name servers are used. */
  readonly nameServers: readonly string[];
  /** The preferred address family, so that a dual-stack server counts once. The other family is the fallback. */
  readonly family: 4 | 6;
  /** Called with all servers after each successful lookup. */
  readonly onFound: (servers: readonly Server[]) => void;
  readonly counters: Counters;
  readonly log: Log;
  /** Overrides for the timeouts in `discoveryLimits` and `serverLimits`. */
  readonly times?: Partial<DnsTimes & { readonly dnsPollMs: number }>;
}

/**
 * Polls DNS for the application servers behind one name. A failed or empty lookup leaves the list unchanged, because a
 * name server that is starting or has lost its backend can return an empty result. Health checks decide whether a
 * server is up.
 */
export class ServerNames {
  readonly #options: ServerNamesOptions;
  readonly #times: DnsTimes & { readonly dnsPollMs: number };
  readonly #found = new FoundServers();
  readonly #lookup: ServerLookup;
  readonly #warnings: EngineWarnings = new Map();
  #isPartial = false;
  readonly #stop = new AbortController();
  #run: Promise<void> | undefined;

  constructor(options: ServerNamesOptions) {
    this.#options = options;
    this.#times = { ...discoveryLimits, ...serverLimits, ...options.times };
    this.#lookup = new ServerLookup(options.dns, options.family, this.#times);
  }

  start(): void {
    this.#run ??= this.#follow(this.#stop.signal);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#run;
  }

  notices(): Notice[] {
    return Array.from(this.#warnings.values(), plainNotice);
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { dns, log, nameServers, onFound } = this.#options;
    const { dnsPollMs } = this.#times;
    const health = new EngineHealth('dns', 'finding servers', log, this.#warnings);
    const system = new ResolvConfFile();
    let failedAttempts = 0;
    for (;;) {
      const servers = nameServers.length > 0 ? nameServers : system.current.servers;
      const endpoints = await this.#lookup.endpoints(servers, signal);
      if (signal.aborted) return;
      const fault = this.#faultOf(endpoints);
      failedAttempts = fault === undefined ? 0 : failedAttempts + 1;
      if (fault === undefined && endpoints.ok) {
        health.answered();
        this.#reportPartial();
        onFound(this.#found.take(serversAt(endpoints.value, dns), performance.now()));
      } else health.failed(fault ?? '');
      const waitMs =
        failedAttempts === 0
          ? dnsPollMs
          : backoffMs(failedAttempts, discoveryLimits.backoffMinMs, dnsPollMs);
      await pause(waitMs, signal);
    }
  }

  #faultOf(endpoints: Outcome<readonly ServerEndpoint[]>): string | undefined {
    const { dns, counters } = this.#options;
    const isEmpty = endpoints.ok && endpoints.value.length === 0;
    const outcome = endpoints.ok ? (isEmpty ? 'none' : 'found') : 'failed';
    counters.count('server_lookups', outcome);
    if (!endpoints.ok) return endpoints.fault;
    return isEmpty ? `${dns.name} has no servers` : undefined;
  }

  /** Logs when the name server's responses become partial, and when they are complete again. */
  #reportPartial(): void {
    const { dns, log, counters } = this.#options;
    const { partial } = this.#lookup;
    if (partial !== undefined) counters.count('server_lookups', 'partial');
    if (this.#isPartial === (partial !== undefined)) return;
    this.#isPartial = partial !== undefined;
    if (partial === undefined) log.info({ dnsName: dns.name }, 'DNS responses are complete again');
    else log.warn({ dnsName: dns.name, ...partial }, partialWarning);
  }
}

const partialWarning =
  'the name server returns only some of the servers in each response; this peer combines repeated queries, but peers can disagree if a cache repeats a response. Allow TCP to the name server, set sip.dns.servers to bypass forwarders, and remove its record limit (Consul: set dns_config.enable_truncate and unset a_record_limit)';
