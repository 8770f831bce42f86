import { NetworkMap, parseAddress, parseNetwork } from '../../base/network.ts';
import { SourceBuckets } from '../../base/source-buckets.ts';

/** Preflights outlast the burst of their requests, so that a script sees the first 429s and not a network error. */
const sparePreflights = 2;

/** The `access` settings of a listener or a context root. */
export interface AccessSettings {
  readonly allow?: readonly string[];
  readonly deny?: readonly string[];
  readonly requestsPerSecond?: number;
  readonly burst?: number;
  readonly bodyBytesMax?: number;
}

/** The address lists, the rate limit and the body size limit of one listener or context root. */
export class AccessRule {
  /** `Infinity` lifts the limit of an enclosing rule, and undefined leaves it in force. */
  readonly bodyBytesMax: number | undefined;
  readonly requestsPerSecond: number | undefined;
  readonly #networks = new NetworkMap<{ readonly bits: number; readonly isAllowed: boolean }>();
  readonly #hasAllowList: boolean;
  readonly #buckets: SourceBuckets | undefined;
  readonly #preflights: SourceBuckets | undefined;

  constructor({ allow, deny = [], requestsPerSecond, burst, bodyBytesMax }: AccessSettings) {
    this.bodyBytesMax = bodyBytesMax === 0 ? Infinity : bodyBytesMax;
    this.requestsPerSecond = requestsPerSecond;
    this.#hasAllowList = allow !== undefined;
    // A network keeps its first entry, so one that is in both lists is denied.
    this.#list(deny, false);
    this.#list(allow ?? [], true);
    if (requestsPerSecond === undefined || requestsPerSecond === 0) return;
    const rate = {
      requestsPerSecond,
      burst: burst ?? Math.max(1, 2 * requestsPerSecond),
      allow: [],
    };
    this.#buckets = new SourceBuckets(rate);
    this.#preflights = new SourceBuckets({ ...rate, burst: rate.burst + sparePreflights });
  }

  /** Returns whether the lists allow a client, or undefined if they leave that to the enclosing rule. */
  allows(address: string): boolean | undefined {
    const [smallest] = this.#networks
      .containing(parseAddress(address) ?? [])
      .sort((a, b) => b.bits - a.bits);
    return smallest?.isAllowed ?? (this.#hasAllowList ? false : undefined);
  }

  /** Counts a request, or returns false if its source is above the rate limit. */
  take(address: string, nowMs: number, isPreflight: boolean): boolean {
    return (isPreflight ? this.#preflights : this.#buckets)?.take(address, nowMs) ?? true;
  }

  #list(sources: readonly string[], isAllowed: boolean): void {
    for (const network of sources.flatMap((it) => (it === 'all' ? ['0.0.0.0/0', '::/0'] : it)))
      this.#networks.getOrInsert(network, { bits: parseNetwork(network).bits, isAllowed });
  }
}
