import { setMaxListeners } from 'node:events';
import { serverLimits } from '../../../cluster/state/limits.ts';
import type { InstancesDnsConfig } from '../../config/index.ts';
import { canonicalAddress } from '../../../protocol/gossip/index.ts';
import { NameServers, type DnsRecords, type SrvRecord } from '../dns/index.ts';
import type { DnsTimes } from './dns-lookup.ts';
import type { ServerEndpoint } from './found-servers.ts';
import { discoveryLimits, recordSetLimits } from './limits.ts';
import { RecordSet } from './record-set.ts';
import type { Outcome } from './rendezvous.ts';

/** Describes a name server that returns only some of a name's records in each response. */
export interface PartialResponses {
  readonly nameServer: string;
  readonly recordsInResponse: number;
  readonly recordsFound: number;
}

/** The name servers and the deadlines of one lookup. */
interface Run {
  readonly servers: NameServers;
  readonly signal: AbortSignal;
  /** The name is not queried again after this time, which leaves time to resolve the SRV targets. */
  readonly repeatUntilMs: number;
}

type AddressType = 'A' | 'AAAA';

/**
 * Resolves one DNS name to the endpoints of its servers. The name is queried over TCP if possible, because some name
 * servers drop records from a UDP response without setting the TC bit, even with EDNS.
 */
export class ServerLookup {
  readonly #dns: InstancesDnsConfig;
  readonly #times: DnsTimes;
  readonly #addressTypes: readonly [AddressType, AddressType];
  readonly #targets = new RecordSet<SrvRecord>(({ target, port }) => `${target} ${port}`);
  readonly #hosts = { A: new RecordSet<string>(String), AAAA: new RecordSet<string>(String) };
  /** The addresses of each SRV target at the last lookup. A target whose lookup fails keeps its previous addresses. */
  #addresses: ReadonlyMap<string, readonly string[]> = new Map();
  #partial: PartialResponses | undefined;

  /** @param family the preferred address family; the other one is the fallback */
  constructor(dns: InstancesDnsConfig, family: 4 | 6, times: DnsTimes) {
    this.#dns = dns;
    this.#times = times;
    this.#addressTypes = family === 4 ? ['A', 'AAAA'] : ['AAAA', 'A'];
  }

  /** Undefined while the name server's responses are complete. */
  get partial(): PartialResponses | undefined {
    return this.#partial;
  }

  async endpoints(
    nameServers: readonly string[],
    outer: AbortSignal,
  ): Promise<Outcome<readonly ServerEndpoint[]>> {
    const { dnsTimeoutMs, dnsTries, dnsLookMs } = this.#times;
    const stop = new AbortController();
    const abort = (): void => stop.abort();
    setMaxListeners(discoveryLimits.dnsTargetsAtOnce, stop.signal);
    const deadline = setTimeout(abort, dnsLookMs);
    outer.addEventListener('abort', abort);
    const run = {
      servers: new NameServers(nameServers, dnsTimeoutMs, dnsTries),
      signal: stop.signal,
      repeatUntilMs: performance.now() + dnsLookMs / 2,
    };
    try {
      return await (this.#dns.type === 'address' ? this.#byAddress(run) : this.#bySrv(run));
    } finally {
      clearTimeout(deadline);
      outer.removeEventListener('abort', abort);
    }
  }

  async #byAddress(run: Run): Promise<Outcome<readonly ServerEndpoint[]>> {
    const { port = 0 } = this.#dns;
    const hosts = await this.#ofEitherFamily((type) => this.#collect(type, this.#hosts[type], run));
    if (!hosts.ok) return hosts;
    return { ok: true, value: hosts.value.map((host) => ({ host, port, priority: 0, weight: 0 })) };
  }

  async #bySrv(run: Run): Promise<Outcome<readonly ServerEndpoint[]>> {
    const records = await this.#collect('SRV', this.#targets, run);
    if (!records.ok) return records;
    // An empty target means that the service is not available at this domain (RFC 2782).
    const targets = records.value
      .filter(({ target, port }) => target !== '' && port > 0)
      .slice(0, serverLimits.serversMax);
    const fault = await this.#resolveTargets(new Set(targets.map(({ target }) => target)), run);
    if (this.#addresses.size === 0 && fault !== undefined) return { ok: false, fault };
    const value = targets.flatMap(({ target, port, priority, weight }) =>
      (this.#addresses.get(target) ?? []).map((host) => ({ target, host, port, priority, weight })),
    );
    return { ok: true, value };
  }

  /** Repeats the query for the name until its records are settled, and returns all of them. */
  async #collect<Type extends AddressType | 'SRV'>(
    type: Type,
    set: RecordSet<DnsRecords[Type]>,
    { servers, signal, repeatUntilMs }: Run,
  ): Promise<Outcome<readonly DnsRecords[Type][]>> {
    set.beginLookup();
    for (let queries = 1; ; queries++) {
      const result = await servers.query(this.#dns.name, type, 'tcp', signal);
      if (!result.ok) return result;
      const { records, ttlSeconds = 0 } = result.value;
      if (records.length === 0) return { ok: true, value: [] };
      const nowMs = performance.now();
      set.add(records, ttlSeconds * 1_000, nowMs);
      if (!set.isSettled && queries < recordSetLimits.queriesMax && nowMs < repeatUntilMs) continue;
      const { items, isPartial, responseSize: recordsInResponse } = set;
      const partial = { nameServer: result.server, recordsInResponse, recordsFound: items.length };
      this.#partial = isPartial ? partial : undefined;
      return { ok: true, value: items };
    }
  }

  /** Refreshes the addresses of the SRV targets. Returns the first error, if any lookup failed. */
  async #resolveTargets(names: ReadonlySet<string>, run: Run): Promise<string | undefined> {
    const addresses = new Map<string, readonly string[]>();
    const left = [...names];
    let fault: string | undefined;
    while (left.length > 0) {
      const some = left.splice(0, discoveryLimits.dnsTargetsAtOnce);
      const found = await Promise.all(some.map((name) => this.#addressesOf(name, run)));
      for (const [at, name] of some.entries()) {
        const one = found[at]!;
        const known = one.ok ? one.value : this.#addresses.get(name);
        if (known !== undefined) addresses.set(name, known);
        if (!one.ok) fault ??= one.fault;
      }
    }
    this.#addresses = addresses;
    return fault;
  }

  #addressesOf(target: string, { servers, signal }: Run): Promise<Outcome<readonly string[]>> {
    return this.#ofEitherFamily(async (type) => {
      const result = await servers.query(target, type, 'udp', signal);
      return result.ok ? { ok: true, value: result.value.records } : result;
    });
  }

  async #ofEitherFamily(
    query: (type: AddressType) => Promise<Outcome<readonly string[]>>,
  ): Promise<Outcome<readonly string[]>> {
    const [preferred, fallback] = this.#addressTypes;
    let result = await query(preferred);
    if (result.ok && result.value.length === 0) result = await query(fallback);
    if (!result.ok) return result;
    return { ok: true, value: result.value.flatMap((text) => canonicalAddress(text) ?? []) };
  }
}
