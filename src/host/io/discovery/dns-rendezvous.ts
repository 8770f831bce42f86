import type { Resolver } from 'node:dns/promises';
import { discoveryLimits } from './limits.ts';
import type { DnsDiscoveryConfig } from '../../config/index.ts';
import { canonicalAddress, type Seed } from '../../../protocol/gossip/index.ts';
import { namesToTry, ResolvConfFile, type SystemDns } from '../dns/resolv-conf.ts';
import { queryDns, records, type DnsTimes } from './dns-lookup.ts';
import { pollSeeds, type EngineOptions } from './polling.ts';
import type { Outcome, Rendezvous } from './rendezvous.ts';

export interface DnsRendezvousOptions extends EngineOptions {
  readonly name: DnsDiscoveryConfig;
  /** The name servers as `ip:port`. If the list is empty, the system's name servers are used. */
  readonly servers: readonly string[];
  /** Overrides for the timeouts in `discoveryLimits`. */
  readonly times?: Partial<DnsTimes>;
  /** Provides the search domains. Default: the system's resolv.conf. */
  readonly system?: SystemDns;
}

/**
 * Finds peers under one DNS name: either the targets of its SRV records, or its A and AAAA records with a fixed port.
 */
export class DnsRendezvous implements Rendezvous {
  readonly #options: DnsRendezvousOptions;
  readonly #times: DnsTimes;
  readonly #system: SystemDns;

  constructor(options: DnsRendezvousOptions) {
    this.#options = options;
    this.#times = { ...discoveryLimits, ...options.times };
    this.#system = options.system ?? new ResolvConfFile();
  }

  register(): void {
    // The DNS records are managed outside Sailring, so there is nothing to register.
  }

  withdraw(): Promise<void> {
    return Promise.resolve();
  }

  discover(signal: AbortSignal): AsyncIterable<readonly Seed[]> {
    const lookup = (stop: AbortSignal) => this.#lookup(stop);
    return pollSeeds({ ...this.#options, engine: 'dns', lookup }, signal);
  }

  #lookup(signal: AbortSignal): Promise<Outcome<readonly Seed[]>> {
    const { name, servers } = this.#options;
    return queryDns({ servers, times: this.#times }, signal, async (resolver) => {
      for (const candidate of this.#candidates(name.name)) {
        const found = await (name.type === 'srv'
          ? this.#targets(resolver, candidate)
          : addressSeeds(resolver, candidate, name.port ?? 0));
        // A failed query ends the search, because a later search domain may hold the peers of another cluster.
        if (!found.ok || found.value.length > 0) return found;
      }
      return { ok: true, value: [] };
    });
  }

  /**
   * Returns the names to query, in order. A name without dots is completed with the search domains, which is how a
   * Kubernetes pod finds a Service in its own namespace. Any other name is fully qualified.
   */
  #candidates(name: string): readonly string[] {
    return name.includes('.') ? [name] : namesToTry(name, this.#system.current);
  }

  async #targets(resolver: Resolver, name: string): Promise<Outcome<readonly Seed[]>> {
    const answer = await records(resolver.resolveSrv(name));
    if (!answer.ok) return answer;
    // An empty target means that the service is not available at this domain (RFC 2782).
    const usable = answer.value.filter((target) => target.name !== '' && target.port > 0);
    this.#drop('malformed', answer.value.length - usable.length);
    const targets = usable.slice(0, discoveryLimits.seedsMax);
    this.#drop('full', usable.length - targets.length);
    const seeds: Seed[] = [];
    let fault: string | undefined;
    for (let at = 0; at < targets.length; at += discoveryLimits.dnsTargetsAtOnce) {
      const some = targets.slice(at, at + discoveryLimits.dnsTargetsAtOnce);
      const found = await Promise.all(
        some.map((target) => addressSeeds(resolver, target.name, target.port)),
      );
      for (const one of found) {
        if (one.ok) seeds.push(...one.value);
        else fault ??= one.fault;
      }
    }
    return seeds.length === 0 && fault !== undefined
      ? { ok: false, fault }
      : { ok: true, value: seeds };
  }

  #drop(reason: 'malformed' | 'full', count: number): void {
    if (count > 0) this.#options.counters.count('discovery_drops', reason, count);
  }
}

/** Resolves the A and AAAA records of a name. If one query fails, the addresses from the other are still used. */
async function addressSeeds(
  resolver: Resolver,
  name: string,
  port: number,
): Promise<Outcome<readonly Seed[]>> {
  const answers = await Promise.all([
    records(resolver.resolve4(name)),
    records(resolver.resolve6(name)),
  ]);
  const addresses = answers.flatMap((answer) => (answer.ok ? answer.value : []));
  const failed = answers.find((answer) => !answer.ok);
  if (addresses.length === 0 && failed !== undefined) return failed;
  const seeds = addresses.flatMap((text) => {
    const host = canonicalAddress(text);
    return host === undefined ? [] : [{ host, port }];
  });
  return { ok: true, value: seeds };
}
