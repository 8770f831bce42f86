import type { Counters } from '../../../base/counters.ts';
import { sipDnsLimits } from './limits.ts';
import type { SipTransport } from '../../../proxy/sip-proxy/arrival.ts';
import type { SipDestination, SipTarget } from '../../../proxy/sip-proxy/sip-target.ts';
import type { LookUpSource } from '../../../proxy/sip-proxy/trunks/source-names.ts';
import { DnsLookups, type SipDnsLimits } from './dns-lookups.ts';
import type { DnsRecords, DnsType } from './dns-message.ts';
import { createDnsQuery, type QueryDns } from './dns-query.ts';
import { readHosts } from './hosts.ts';
import { namesToTry, ResolvConfFile, type SystemDns } from './resolv-conf.ts';
import { findTargets, needsLookup, ownAddresses, type TargetWorld } from './sip-targets.ts';
import { findSourceAddresses } from './source-addresses.ts';

export interface SipResolverOptions {
  /** The name servers as `ip:port`, or an empty list to use the system's. */
  readonly servers: readonly string[];
  /**
   * The timeout of one DNS lookup in ms. A SIP request that has waited for three such timeouts starts no further
   * lookups.
   */
  readonly timeoutMs: number;
  /** The resolver counts `sip_resolutions` (`found`, `nowhere`, `limit`) and `sip_dns_lookups`. */
  readonly counters: Counters;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** The transports that this peer can send on. */
  readonly transports: ReadonlySet<SipTransport>;
  /** The address families that this peer can send to. The default is both. */
  readonly families?: readonly (4 | 6)[];
  /** Receives an exception from a `found` callback that ran asynchronously. By default it is rethrown as uncaught. */
  readonly defect?: (error: unknown) => void;
  /** The names that resolve without DNS. The default is the machine's hosts file, read once at construction. */
  readonly hosts?: ReadonlyMap<string, readonly string[]>;
  /** The system's name servers and search domains. The default follows changes to resolv.conf. */
  readonly system?: SystemDns;
  /** Sends one DNS query. The default tries each of `servers` twice. */
  readonly query?: QueryDns;
  /** Overrides for `sipDnsLimits`. */
  readonly limits?: Partial<SipDnsLimits>;
}

interface Missing {
  readonly name: string;
  readonly type: DnsType;
}

type Answers = Map<string, readonly DnsRecords[DnsType][]>;

/**
 * Resolves the destination of an outgoing SIP request to an ordered list of targets, through NAPTR, SRV and address
 * records (RFC 3263 section 4).
 *
 * All peers must choose the same target for the messages of a transaction, so the order depends only on the records and a
 * seed (section 4.4). The sender moves on to the next target in the list when one fails.
 *
 * A lookup that fails or times out counts as having no records, so the list can be shorter or empty.
 *
 * `localhost` and the names in the hosts file resolve without DNS (RFC 6761). The system resolver (`getaddrinfo`) is
 * not used, because it reports no TTL and occupies a thread while it waits.
 */
export class SipResolver {
  readonly #options: SipResolverOptions;
  readonly #limits: SipDnsLimits;
  readonly #lookups: DnsLookups;
  readonly #hosts: ReadonlyMap<string, readonly string[]>;
  readonly #system: SystemDns;
  #waiting = 0;

  constructor(options: SipResolverOptions) {
    const { servers, timeoutMs, counters, now, hosts, query } = options;
    this.#options = options;
    this.#limits = { ...sipDnsLimits, ...options.limits };
    this.#hosts = hosts ?? readHosts();
    this.#system = options.system ?? new ResolvConfFile(now);
    const asked = (): readonly string[] =>
      servers.length > 0 ? servers : this.#system.current.servers;
    this.#lookups = new DnsLookups({
      query: query ?? retryingQuery(asked, timeoutMs),
      timeoutMs,
      counters,
      now,
      limits: this.#limits,
    });
  }

  /** The number of outgoing SIP requests that are waiting for DNS lookups. */
  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Calls `found` exactly once with the targets in the order to try, or with an empty list if there are none. The call
   * is synchronous if all needed records are cached.
   *
   * @param seed orders equally ranked targets and must be the same for all messages of a transaction
   */
  resolve(
    destination: SipDestination,
    seed: string,
    found: (targets: readonly SipTarget[]) => void,
  ): void {
    const { targets, missing } = this.#search(destination, seed, new Map());
    if (missing.length === 0) return this.#deliver(targets, found);
    if (this.#waiting >= this.#limits.requestsWaitingMax) {
      this.#options.counters.count('sip_resolutions', 'limit');
      found([]);
      return;
    }
    this.#waiting += 1;
    this.#searchOn(destination, seed, missing)
      .then((last) => {
        this.#waiting -= 1;
        this.#deliver(last, found);
      })
      .catch((error: unknown) => {
        this.#defect(error);
      });
  }

  /** Finds the addresses from which a carrier with this name may send. */
  readonly lookUpSource: LookUpSource = (name, found) => {
    const own = ownAddresses(name.replace(/\.$/u, ''), this.#hosts);
    if (own !== undefined) return found({ addresses: own });
    findSourceAddresses(this.#namesOf(name), this.#lookups)
      .then(found)
      .catch((error: unknown) => this.#defect(error));
  };

  /** Aborts all lookups. Waiting requests get the targets that can be derived from the records received so far. */
  close(): void {
    this.#lookups.close();
  }

  /**
   * Computes the targets of a SIP request from the DNS records that are cached or were already fetched for it. Also
   * returns the DNS lookups that are still needed.
   */
  #search(
    destination: SipDestination,
    seed: string,
    answers: Answers,
  ): { targets: readonly SipTarget[]; missing: readonly Missing[] } {
    const missing: Missing[] = [];
    const { transports, families = [6, 4] } = this.#options;
    const world: TargetWorld = {
      transports,
      families,
      hosts: this.#hosts,
      look: <Type extends DnsType>(name: string, type: Type) => {
        const own = answers.get(`${type} ${name}`) as readonly DnsRecords[Type][] | undefined;
        const records = own ?? this.#lookups.known(name, type);
        if (records === undefined) missing.push({ name, type });
        return records;
      },
    };
    for (const host of this.#namesOf(destination.host)) {
      const targets = findTargets({ ...destination, host }, seed, world);
      if (missing.length === 0 && targets.length === 0) continue;
      if (host === destination.host) return { targets, missing };
      // The TLS certificate must match the host in the URI, not the name with a search domain appended.
      const serverName = destination.host.toLowerCase();
      return { targets: targets.map((target) => ({ ...target, serverName })), missing };
    }
    return { targets: [], missing };
  }

  #namesOf(host: string): readonly string[] {
    return needsLookup(host, this.#hosts) ? namesToTry(host, this.#system.current) : [host];
  }

  async #searchOn(
    destination: SipDestination,
    seed: string,
    first: readonly Missing[],
  ): Promise<readonly SipTarget[]> {
    const answers: Answers = new Map();
    const { now, timeoutMs } = this.#options;
    // Search domains multiply the lookups, and each one takes the full timeout while the name servers are down.
    const latestMs = now() + 3 * timeoutMs;
    for (let missing = first; ;) {
      await Promise.all(missing.map((question) => this.#sendQuery(question, answers)));
      const next = this.#search(destination, seed, answers);
      if (next.missing.length === 0 || now() >= latestMs) return next.targets;
      missing = next.missing;
    }
  }

  /**
   * Performs one DNS lookup and stores its records in `answers`. An entry is always stored, so that the same lookup is
   * not requested again. The entry is empty once the SIP request has exceeded `lookupsPerRequestMax`.
   */
  async #sendQuery({ name, type }: Missing, answers: Answers): Promise<void> {
    const key = `${type} ${name}`;
    if (answers.has(key)) return;
    answers.set(key, []);
    if (answers.size > this.#limits.lookupsPerRequestMax) {
      this.#options.counters.count('sip_dns_lookups', 'limit');
      return;
    }
    answers.set(key, await this.#lookups.find(name, type));
  }

  #deliver(targets: readonly SipTarget[], found: (targets: readonly SipTarget[]) => void): void {
    this.#options.counters.count('sip_resolutions', targets.length > 0 ? 'found' : 'nowhere');
    found(targets);
  }

  #defect(error: unknown): void {
    const { defect } = this.#options;
    if (defect !== undefined) return defect(error);
    queueMicrotask(() => {
      throw error;
    });
  }
}

/** Creates a query function that tries each server twice within the timeout, because a datagram can be lost. */
function retryingQuery(servers: () => readonly string[], timeoutMs: number): QueryDns {
  return (name, type, signal) => {
    const once = servers();
    const query = createDnsQuery([...once, ...once], timeoutMs / (2 * once.length + 1));
    return query(name, type, signal);
  };
}
