import { TokenBucket } from './token-bucket.ts';
import { networkKey, NetworkSet, parseAddress } from './network.ts';
import { v6SourceBits } from './source-quota.ts';
import { sourceLimits } from './limits.ts';
import { BoundedCache } from './bounded-cache.ts';

/** The placeholder bucket of sources that are exempt from the rate limit. */
const free: TokenBucket = new TokenBucket(Infinity, 0, 0);

export interface SourceBucketsOptions {
  readonly requestsPerSecond: number;
  readonly burst: number;
  /** The addresses and networks that are exempt from the rate limit. */
  readonly allow: readonly string[];
}

/**
 * Keeps a token bucket for each IPv4 source address and each IPv6 /64. The cache is bounded; an evicted source starts
 * again with a full bucket, just like one that has been idle.
 */
export class SourceBuckets {
  readonly #perSecond: number;
  readonly #burst: number;
  readonly #allowed: NetworkSet;
  /** The buckets by address as the socket reports it. The addresses of one IPv6 network share a bucket. */
  readonly #byAddress: BoundedCache<TokenBucket>;
  readonly #byNetwork: BoundedCache<TokenBucket>;

  constructor(
    options: SourceBucketsOptions,
    sourcesRemembered: number = sourceLimits.sourcesRemembered,
  ) {
    this.#perSecond = options.requestsPerSecond;
    this.#burst = options.burst;
    this.#allowed = new NetworkSet(options.allow);
    this.#byAddress = new BoundedCache(sourcesRemembered);
    this.#byNetwork = new BoundedCache(sourcesRemembered);
  }

  /** Takes a token for a source address, or returns false if its bucket is empty. */
  take(address: string, nowMs: number): boolean {
    const bucket = this.#byAddress.get(address) ?? this.#meet(address, nowMs);
    return bucket === free || bucket.take(nowMs);
  }

  #meet(address: string, nowMs: number): TokenBucket {
    const bucket = this.#bucketOf(address, nowMs);
    this.#byAddress.set(address, bucket);
    return bucket;
  }

  #bucketOf(address: string, nowMs: number): TokenBucket {
    const groups = parseAddress(address);
    if (groups === undefined) return new TokenBucket(this.#burst, this.#perSecond, nowMs);
    if (this.#allowed.has(groups)) return free;
    if (groups.length === 2) return new TokenBucket(this.#burst, this.#perSecond, nowMs);
    const network = networkKey(groups, v6SourceBits);
    const shared = this.#byNetwork.get(network);
    if (shared !== undefined) return shared;
    const bucket = new TokenBucket(this.#burst, this.#perSecond, nowMs);
    this.#byNetwork.set(network, bucket);
    return bucket;
  }
}
