import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import type { Counters } from '../../../base/counters.ts';
import type { sipDnsLimits } from './limits.ts';
import type { DnsAnswer, DnsRecords, DnsType } from './dns-message.ts';
import { parseDnsName } from './dns-name.ts';
import type { QueryDns } from './dns-query.ts';

export type SipDnsLimits = Readonly<Record<keyof typeof sipDnsLimits, number>>;

export interface DnsLookupsOptions {
  readonly query: QueryDns;
  /** The time in ms after which a lookup counts as unanswered. */
  readonly timeoutMs: number;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** Lookups are counted in `sip_dns_lookups` as `answered`, `none`, `failed`, `timeout` or `limit`. */
  readonly counters: Counters;
  readonly limits: SipDnsLimits;
}

type Outcome = 'answered' | 'none' | 'failed' | 'timeout';

interface CachedAnswer {
  readonly records: readonly DnsRecords[DnsType][];
  readonly expiresAtMs: number;
  readonly hasFailed: boolean;
}

/**
 * Runs DNS lookups and caches their results by TTL. Concurrent requests for the same name and type share one lookup.
 */
export class DnsLookups {
  readonly #options: DnsLookupsOptions;
  readonly #cached: OldestFirstMap<string, CachedAnswer>;
  readonly #running = new Map<string, Promise<readonly DnsRecords[DnsType][]>>();
  /** The abort controllers of the running lookups. */
  readonly #stops = new Set<AbortController>();
  #isClosed = false;

  constructor(options: DnsLookupsOptions) {
    this.#options = options;
    this.#cached = new OldestFirstMap(options.limits.answersRemembered);
  }

  /** Returns the cached records of a name, which may be an empty list, or undefined on a cache miss. */
  known<Type extends DnsType>(name: string, type: Type): readonly DnsRecords[Type][] | undefined {
    const cached = this.#cached.get(keyOf(name, type));
    if (cached === undefined || this.#options.now() >= cached.expiresAtMs) return undefined;
    // The cast is safe, because the record type is part of the cache key.
    return cached.records as readonly DnsRecords[Type][];
  }

  /** Looks up a name. The promise never rejects: a failed lookup yields no records. */
  async find<Type extends DnsType>(name: string, type: Type): Promise<readonly DnsRecords[Type][]> {
    const key = keyOf(name, type);
    const { limits, counters } = this.#options;
    let running = this.#running.get(key);
    if (running === undefined) {
      if (this.#running.size >= limits.lookupsRunningMax || this.#isClosed) {
        counters.count('sip_dns_lookups', 'limit');
        return [];
      }
      running = this.#lookUp(key, name, type);
      this.#running.set(key, running);
    }
    return (await running) as readonly DnsRecords[Type][];
  }

  /** Returns the cached or fresh records of a name. Unlike {@link find}, it yields undefined for a failed lookup. */
  async certain<Type extends DnsType>(
    name: string,
    type: Type,
  ): Promise<readonly DnsRecords[Type][] | undefined> {
    if (this.known(name, type) === undefined) await this.find(name, type);
    return this.#cached.get(keyOf(name, type))?.hasFailed === true
      ? undefined
      : this.known(name, type);
  }

  /** Aborts the running lookups, which then yield no records. */
  close(): void {
    this.#isClosed = true;
    for (const stop of this.#stops) stop.abort();
  }

  async #lookUp<Type extends DnsType>(
    key: string,
    name: string,
    type: Type,
  ): Promise<readonly DnsRecords[Type][]> {
    const stop = new AbortController();
    this.#stops.add(stop);
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      stop.abort();
    }, this.#options.timeoutMs);
    const { signal } = stop;
    let answer: DnsAnswer<Type> | undefined;
    try {
      answer = await abortable(this.#follow(name, type, signal), signal);
    } catch {
      // Whatever made the DNS lookup fail, its result is an empty list of records. The failure is counted below.
      answer = undefined;
    }
    clearTimeout(timer);
    this.#stops.delete(stop);
    this.#options.counters.count('sip_dns_lookups', outcomeOf(answer, isLate));
    // A zone that a third party controls can return thousands of records.
    const records = answer?.records.slice(0, this.#options.limits.recordsMax) ?? [];
    this.#store(key, answer, records);
    this.#running.delete(key);
    return records;
  }

  /**
   * Queries a DNS name. If the response has a CNAME but no records for the CNAME's target, the target is queried next.
   */
  async #follow<Type extends DnsType>(
    name: string,
    type: Type,
    signal: AbortSignal,
  ): Promise<DnsAnswer<Type>> {
    let asked = name;
    let ttlSeconds = Number.POSITIVE_INFINITY;
    for (let step = 0; step <= this.#options.limits.aliasesMax; step += 1) {
      const answer = await this.#options.query(asked, type, signal);
      ttlSeconds = Math.min(ttlSeconds, answer.ttlSeconds ?? ttlSeconds);
      const alias = answer.alias === undefined ? undefined : parseDnsName(answer.alias);
      if (alias === undefined) return { ...answer, ttlSeconds: finite(ttlSeconds) };
      asked = alias;
    }
    return { records: [], ttlSeconds: finite(ttlSeconds), alias: undefined };
  }

  #store(
    key: string,
    answer: DnsAnswer<DnsType> | undefined,
    records: readonly DnsRecords[DnsType][],
  ): void {
    const { limits, now } = this.#options;
    this.#cached.delete(key);
    const expiresAtMs = now() + cacheSeconds(answer, limits) * 1_000;
    this.#cached.set(key, { records, expiresAtMs, hasFailed: answer === undefined });
  }
}

function keyOf(name: string, type: DnsType): string {
  return `${type} ${name}`;
}

function finite(seconds: number): number | undefined {
  return Number.isFinite(seconds) ? seconds : undefined;
}

function cacheSeconds(answer: DnsAnswer<DnsType> | undefined, limits: SipDnsLimits): number {
  if (answer === undefined) return limits.failureSeconds;
  const isNone = answer.records.length === 0;
  const least = isNone ? limits.negativeSecondsMin : limits.ttlSecondsMin;
  const most = isNone ? limits.negativeSecondsMax : limits.ttlSecondsMax;
  return Math.min(Math.max(answer.ttlSeconds ?? 0, least), most);
}

function outcomeOf(answer: DnsAnswer<DnsType> | undefined, isLate: boolean): Outcome {
  if (answer !== undefined) return answer.records.length > 0 ? 'answered' : 'none';
  return isLate ? 'timeout' : 'failed';
}

/** Rejects when the signal aborts, even if the wrapped promise ignores the signal. */
function abortable<Value>(promise: Promise<Value>, signal: AbortSignal): Promise<Value> {
  return new Promise((resolve, reject) => {
    const stopped = (): void => reject(new Error('stopped'));
    signal.addEventListener('abort', stopped, { once: true });
    promise.then(resolve, reject);
  });
}
